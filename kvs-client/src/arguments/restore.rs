//! Defines the flags with which `kvs-client restore` and `kubectl kvs restore` bring some keys back.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use clap::builder::{BoolishValueParser, OsStringValueParser, TypedValueParser};
use kvs_objects::archive::{Until, time};
use kvs_objects::selection::{Pattern, Selection};

use crate::error::Error;

/// Which keys return, and what happens to those that exist.
#[derive(Debug, Clone, Args)]
pub(crate) struct KeyFlags {
    /// Restore this key of the database --db into the running store; can be repeated
    #[arg(long, value_name = "KEY", env = "KVS_RESTORE_KEY")]
    key: Vec<OsString>,
    /// Restore the keys with this prefix; can be repeated. --db NUMBER alone restores all keys of a database
    #[arg(long, value_name = "PREFIX", env = "KVS_RESTORE_PREFIX", value_parser = prefix())]
    prefix: Vec<OsString>,
    /// Restore only those of the keys that changed between --until and this time, as during a bad deploy
    #[arg(long, value_name = "TIME", env = "KVS_RESTORE_CHANGED_UNTIL", value_parser = time::parse, requires = "until")]
    pub(crate) changed_until: Option<u64>,
    /// Exit with 0 although keys keep their later writes: existing keys without --replace, or keys written after --changed-until
    #[arg(long, env = "KVS_RESTORE_KEEP_LATER_WRITES", value_parser = BoolishValueParser::new())]
    pub(crate) keep_later_writes: bool,
    /// With --changed-until, also restore the keys that were written or removed after that time
    #[arg(long, env = "KVS_RESTORE_UNDO_LATER_WRITES", value_parser = BoolishValueParser::new())]
    undo_later_writes: bool,
    /// Put this prefix before each restored key, so that it lies beside the present one
    #[arg(long = "as", value_name = "PREFIX", env = "KVS_RESTORE_AS", value_parser = prefix())]
    pub(crate) new_prefix: Option<OsString>,
    /// Replace the keys that exist; by default they stay
    #[arg(long, env = "KVS_RESTORE_REPLACE", value_parser = BoolishValueParser::new())]
    pub(crate) replace: bool,
}

/// An unset variable of a shell must not select or replace all keys.
fn prefix() -> impl TypedValueParser<Value = OsString> {
    OsStringValueParser::new().try_map(|prefix| if prefix.is_empty() { Err("the prefix is empty") } else { Ok(prefix) })
}

impl KeyFlags {
    /// Whether any of these flags is given.
    pub(crate) const fn is_used(&self) -> bool {
        !self.key.is_empty()
            || !self.prefix.is_empty()
            || self.new_prefix.is_some()
            || self.replace
            || self.changed_until.is_some()
            || self.keep_later_writes
            || self.undo_later_writes
    }

    /// Whether the old keys replace the present keys of the same names.
    pub(crate) const fn overwrites(&self) -> bool {
        self.replace && self.new_prefix.is_none()
    }

    /// Whether the keys that were written after `--changed-until` are left alone.
    pub(crate) const fn spares_later_writes(&self) -> bool {
        self.new_prefix.is_none() && self.changed_until.is_some() && !self.undo_later_writes
    }

    /// The keys to restore. Only the flag `--db` selects a whole database; `KVS_DB` and a URL don't.
    pub(crate) fn selection(&self, database: u8, has_db_flag: bool) -> Result<Selection, Error> {
        self.check_later_writes_flags()?;

        let pattern = |is_prefix| move |word: &OsString| Pattern { start: word.as_encoded_bytes().into(), is_prefix };
        let mut patterns =
            Vec::from_iter(self.key.iter().map(pattern(false)).chain(self.prefix.iter().map(pattern(true))));
        if patterns.is_empty() && !has_db_flag {
            return Err(Error::Usage("name the keys to restore with --key KEY, --prefix PREFIX or --db NUMBER".into()));
        }
        patterns.extend(patterns.is_empty().then_some(Pattern { start: Vec::new(), is_prefix: true }));
        Ok(Selection { database, patterns })
    }

    fn check_later_writes_flags(&self) -> Result<(), Error> {
        let flag = match (self.keep_later_writes, self.undo_later_writes) {
            (false, false) => return Ok(()),
            (true, false) if !self.replace && self.new_prefix.is_none() => return Ok(()),
            (true, false) => "--keep-later-writes",
            (false, true) => "--undo-later-writes",
            (true, true) => {
                return Err(Error::Usage("give --keep-later-writes or --undo-later-writes, not both".into()));
            }
        };
        if self.new_prefix.is_none() && self.changed_until.is_some() {
            return Ok(());
        }
        Err(Error::Usage(format!("{flag} needs --changed-until, and doesn't go with --as")))
    }
}

/// The arguments of `kvs-client restore`.
#[derive(Debug, Args)]
pub(crate) struct LocalRestoreFlags {
    /// The directory of a backup or, with --until, of an archive; or a URL such as s3://BUCKET/PATH
    #[arg(long, value_name = "DIR", env = "KVS_RESTORE_FROM")]
    pub(crate) from: PathBuf,
    /// Restore this time from the archive: such as 14:02, '2026-03-01 14:02:30 UTC' or '10m ago'; or before-flush
    #[arg(long, value_name = "TIME", env = "KVS_RESTORE_UNTIL")]
    pub(crate) until: Option<Until>,
    /// With --until, the store, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_RESTORE_FROM_STORE", requires = "until")]
    pub(crate) from_store: Option<String>,
    #[command(flatten)]
    pub(crate) keys: KeyFlags,
    /// Don't ask
    #[arg(long, env = "KVS_RESTORE_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// Where the old data lies meanwhile; it needs room for three times the selected keys [default: $TMPDIR, else /tmp]
    #[arg(long, value_name = "DIR", env = "KVS_RESTORE_SCRATCH_DIR")]
    pub(crate) scratch_dir: Option<PathBuf>,
}
