//! `KeyRestore`: shows the plan of a restore of some keys, asks, and imports them into the running store.
//!
//! Invariants: the store is not changed until all old keys were read and the user has agreed. Success means that each
//! key or prefix has matched an old key, that at least one key was stored or left alone, and that no key was left alone
//! or kept another value without `--keep-later-writes`.

use std::time::Duration;

use kvs_objects::archive::changes::{counted, describe_size};
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::selection::{Pattern, Selection};
use kvs_protocol::archive::Progress;
use serde_json::json;

use super::left_alone::LeftAlone;
use super::{Report, held_jobs};
use crate::arguments::KeyFlags;
use crate::connection::databases;
use crate::connection::redis::Reply;
use crate::connection::shards::{self, Router};
use crate::error::Error;
use crate::escape::{self, excerpt};
use crate::output::{self, Output, print_info};
use crate::recovery::archive::announce_restore;
use crate::transfer::collection::{Endpoint as _, StoreEndpoint, Versions};
use crate::transfer::import::{Imported, OldKeys, Survey};

/// The first restored write follows the time that undoes it by at least this pause.
const UNDO_MARGIN: Duration = Duration::from_millis(2);

/// A restore of some keys into a running store.
pub(crate) struct KeyRestore<'a> {
    pub(crate) session: Router,
    pub(crate) selection: &'a Selection,
    pub(crate) flags: &'a KeyFlags,
    pub(crate) is_confirmed: bool,
    /// The exit code if the user does not agree.
    pub(crate) declined_code: u8,
    pub(crate) output: Output,
}

/// What the plan says about later writes.
#[derive(Default)]
pub(crate) struct Undone {
    pub(super) lines: Vec<String>,
    /// `None` if they were not counted.
    pub(super) writes: Option<u64>,
    /// If later writes are spared, the keys that the archive shows to have later writes.
    pub(super) left_alone: LeftAlone,
    /// If later writes are spared, the versions that the keys had before the archive was read.
    pub(super) versions: Option<Versions>,
}

impl<'a> KeyRestore<'a> {
    /// What `--as` puts before the restored keys.
    fn prefix(&self) -> &'a [u8] {
        self.flags.new_prefix.as_deref().unwrap_or_default().as_encoded_bytes()
    }

    /// Prints the first lines of the plan. Fails if the store refuses this client, before the slow part begins.
    pub(crate) async fn begin(&mut self, source: &str, scratch: &str, flushes: Vec<String>) -> Result<(), Error> {
        let Selection { database, patterns } = self.selection;
        let names = Vec::from_iter(patterns.iter().map(|pattern| [self.prefix(), &pattern.start].concat()));
        databases::has_keys(&mut self.session, *database, &names).await?;
        self.check_right_to_write(&names).await?;

        let (keys, store) = (Vec::from_iter(patterns.iter().map(describe)).join(" and "), self.session.target_name());
        let mut lines = vec![format!("plan: restore {keys} in database {database} of {store} from {source}")];
        lines.extend(flushes);
        lines.push(format!("scratch: {scratch}"));
        self.print(&lines)
    }

    /// Renames each key to itself, which needs the right to write that very key, and changes nothing.
    async fn check_right_to_write(&self, names: &[Vec<u8>]) -> Result<(), Error> {
        let mut endpoint = StoreEndpoint::new(&self.session);
        let commands = Vec::from_iter(names.iter().map(|name| vec![b"RENAMENX".to_vec(), name.clone(), name.clone()]));
        let replies = endpoint.send(self.selection.database.into(), &commands).await?;
        let refusal = replies.iter().filter_map(Reply::error).find(|text| !text.starts_with("ERR no such key"));
        refusal.map_or(Ok(()), |text| Err(endpoint.refused(text)))
    }

    /// What the store reports about its archive, if it has one.
    pub(super) async fn archive(&mut self) -> Option<Progress> {
        let info = self.session.info(Some("replication")).await.ok()?;
        serde_json::from_value(info.get("replication", "archive")?.clone()).ok()
    }

    /// Counts the expired keys in the plan, warns of held jobs, and refuses a key or a prefix that matches no old key.
    pub(crate) fn check_old_keys(&self, old: &mut OldKeys, report: &Report) -> Result<(), Error> {
        if let Some(line) = report.expiry_line() {
            self.print(&[line])?;
        }
        if let Some(warning) = held_jobs::drop_unselected(old, self.selection)? {
            print_info(&warning);
        }
        let unmatched = old.unmatched(self.selection)?;
        let cause = match unmatched.first() {
            None => return Ok(()),
            Some(pattern) if pattern.start.contains(&b'*') => {
                format!("the old data lacks {}; `*` is not a wildcard, so use --prefix without it", describe(pattern))
            }
            Some(pattern) => format!(
                "database {} of the old data lacks {}; {}",
                self.selection.database,
                describe(pattern),
                report.explain_lack(unmatched.len() < self.selection.patterns.len())
            ),
        };
        Err(Error::Condition(format!("nothing was restored: {cause}")))
    }

    /// Prints the rest of the plan and, if the user agrees, carries it out.
    pub(crate) async fn finish(mut self, old: &OldKeys, undone: Undone) -> Result<(), Error> {
        let Undone { lines, writes, mut left_alone, versions } = undone;
        let prefix = self.prefix();
        let survey = old.survey(&mut self.session, self.selection, prefix).await?;
        if survey.existing == survey.keys && !self.flags.replace && left_alone.len() == 0 {
            return Err(Error::Condition(format!("nothing was restored: {}", self.about_kept(survey.existing))));
        }
        let can_undo = self.archive().await.is_some_and(|archive| archive.fault(time::now()).is_none());
        let has_shards = shards::status(&mut self.session).await?.is_some();
        self.print(&[self.lines(&survey, can_undo, has_shards), lines].concat())?;

        let mut object = json!({"keys": survey.keys, "existing": survey.existing, "done": false});
        if let Some(writes) = writes {
            object["undoneWrites"] = writes.into();
        }
        if self.flags.spares_later_writes() {
            object["leftAlone"] = left_alone.to_json();
        }
        if survey.keys > 0 && !self.is_confirmed && !self.output.confirms("Restore these keys?", &object)? {
            return Err(Error::Reported(self.declined_code));
        }

        let has_kept_keys = survey.existing > 0 && !self.flags.replace && !self.flags.keep_later_writes;
        let database = self.selection.database;
        let equal = if has_kept_keys { old.count_equal(&self.session, database, prefix).await? } else { 0 };
        let undo = if can_undo && self.flags.replace && survey.existing > 0 { self.present().await? } else { None };
        let mut imported = Imported::default();
        let result = old.import(&mut self.session, prefix, self.flags.replace, versions, &mut imported).await;
        let Imported { restored, kept, changed_keys } = imported;
        left_alone.0.extend(changed_keys);
        let has_result = restored > 0 || left_alone.len() > 0 && self.flags.keep_later_writes;

        if self.flags.spares_later_writes() {
            left_alone.print(self.output)?;
            object["leftAlone"] = left_alone.to_json();
            if result.is_err() || !has_result {
                self.output.done(&object)?;
            }
        }

        let notes = self.notes(kept, left_alone.len(), undo.as_deref());
        if result.is_err() {
            let done = format!("stopped after {restored} of {}", counted(survey.keys, "key"));
            print_info(&format!(
                "{done}; each key is whole, and you can repeat the command with the same exact time{notes}"
            ));
        }
        result?;
        if !has_result && left_alone.len() > 0 {
            let advice = format!("an earlier restore counts as such a write. {}", self.about_undoing());
            return Err(Error::Condition(format!("nothing was restored{notes}; {advice}")));
        }
        if !has_result {
            return Err(Error::Condition(format!("nothing was restored{notes}")));
        }

        if restored > 0 {
            // Best effort: a token for some databases is refused, and a single server records it but has no log to send.
            let _ = announce_restore(&mut self.session, restored).await;
        }
        (object["restored"], object["kept"], object["undo"], object["done"]) =
            (json!(restored), json!(kept), json!(undo), json!(true));
        self.output.report(&escape::line(&format!("restored {}{notes}", counted(restored, "key"))), &object)?;
        self.check_none_is_left_alone(&left_alone)?;
        self.check_none_differs(kept.saturating_sub(equal))
    }

    /// An existing key with another value was not restored, such as a queue that its next job has created again.
    fn check_none_differs(&self, differing: u64) -> Result<(), Error> {
        if differing == 0 || self.flags.keep_later_writes {
            return Ok(());
        }
        let advice = match self.flags.new_prefix {
            Some(_) => "repeat the command with another --as",
            None => {
                "to get the old values beside the present ones, repeat the command with --as PREFIX. In a script, \
                 --keep-later-writes gives the exit code 0 for this result"
            }
        };
        let keys = counted(differing, "existing key");
        Err(Error::Condition(format!("the restore is incomplete, because {keys} kept another value; {advice}")))
    }

    /// A key with later writes may still have the damage, so the restore is incomplete unless the user accepts that.
    fn check_none_is_left_alone(&self, left_alone: &LeftAlone) -> Result<(), Error> {
        if left_alone.len() == 0 || self.flags.keep_later_writes {
            return Ok(());
        }
        Err(Error::Condition(format!(
            "the restore is done and needs no second run, but it left alone {} with later writes, which may still be \
             damaged; check the listed keys. In a script, --keep-later-writes gives the exit code 0 for this result. {}",
            counted(left_alone.len(), "key"),
            self.about_undoing()
        )))
    }

    const fn about_undoing(&self) -> &'static str {
        if self.flags.replace {
            "To get the old values beside the present ones, add --as PREFIX. Only if the later writes are wrong too, \
             overwrite them with --undo-later-writes"
        } else {
            "To get the old values under other names, add --as PREFIX. Only if the later removals are wrong too, bring \
             those keys back with --undo-later-writes"
        }
    }

    /// The end of the last line.
    fn notes(&self, kept: u64, left_alone: u64, undo: Option<&str>) -> String {
        let mut notes = String::new();
        if kept > 0 {
            notes += &format!("; {}", self.about_kept(kept));
        }
        if left_alone > 0 {
            notes += &format!("; left alone {} with later writes", counted(left_alone, "key"));
        }
        if let Some(time) = undo {
            notes += &format!("; --until {time} has the replaced values");
        }
        notes
    }

    fn about_kept(&self, count: u64) -> String {
        let flag = if self.flags.new_prefix.is_some() { "another --as" } else { "--as PREFIX" };
        let keys = counted(count, "existing key");
        format!("{keys} stayed unchanged ({flag} restores beside existing keys, and --replace replaces them)")
    }

    fn lines(
        &self,
        Survey { keys, existing, examples, changes_slots, .. }: &Survey,
        can_undo: bool,
        has_shards: bool,
    ) -> Vec<String> {
        let fate = if self.flags.replace { "to replace" } else { "existing, which stay" };
        let mut lines = vec![format!("keys: {} to create, {existing} {fate}; no key is removed", keys - existing)];
        let if_existing = if self.flags.replace { ": replaces the present value" } else { ": the present value stays" };
        lines.extend(examples.iter().map(|((key, kind, size), exists)| {
            format!(
                "  {} ({}){}",
                excerpt(key),
                describe_size(kind, *size as u64),
                if *exists { if_existing } else { "" }
            )
        }));
        if let more @ 1.. = keys - examples.len() as u64 {
            lines.push(format!("  and {more} more"));
        }
        lines.extend((self.flags.replace && *existing > 0).then(|| match can_undo {
            true => "undo: the archive keeps the present values".to_owned(),
            false => "undo: the store has no current archive; to keep the present values, back up first".to_owned(),
        }));
        if has_shards && *changes_slots {
            lines.push("note: --as puts keys into other slots, so LMOVE and RENAME to their old names fail".to_owned());
        }
        lines
    }

    /// The time of the store, as `--until` takes it.
    async fn present(&self) -> Result<Option<String>, Error> {
        let now = StoreEndpoint::new(&self.session).time_ms().await?;
        tokio::time::sleep(UNDO_MARGIN).await;
        Ok(now.map(|now| Zone::local().exact(now)))
    }

    fn print(&self, lines: &[String]) -> Result<(), Error> {
        if self.output == Output::Json {
            return Ok(());
        }
        // A closed pipe would otherwise end the command with exit code 0.
        let printed = output::write(&[escape::join(lines).as_bytes(), b"\n"]);
        printed.map_err(|error| Error::Data(format!("nothing was restored: {error}")))
    }
}

fn describe(Pattern { start, is_prefix }: &Pattern) -> String {
    match (is_prefix, start.is_empty()) {
        (false, _) => format!("the key '{}'", excerpt(start)),
        (true, false) => format!("keys with the prefix '{}'", excerpt(start)),
        (true, true) => "all keys".to_owned(),
    }
}
