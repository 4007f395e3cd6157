//! Tests the rules of tokens without a server. `kvs-server/tests/replication/teams.rs` tests them on members.

use std::time::{Duration, Instant};

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_engine::database::is_internal;
use kvs_engine::{Limits, Program as _};
use kvs_protocol::resp::{Splitter, Version, Words};
use kvs_protocol::rules::RuleFields;
use kvs_testing::transcript::{Section, sections};

use crate::command::Command;
use crate::row::Row;
use crate::{Batch, CommandId, JobKeys, Rights, Scope, read_rules, rows, table};

fn fields(json: &str) -> RuleFields {
    let mut fields = serde_json::json!({"commands": []});
    fields.as_object_mut().unwrap().extend(serde_json::from_str::<serde_json::Map<_, _>>(json).unwrap());
    serde_json::from_value(fields).unwrap()
}

fn rights(json: &str) -> Rights {
    Rights { rules: Some(read_rules(fields(json)).unwrap().into()), ..Rights::of(Scope::ALL) }
}

/// The command in an inline request, in the form that runs in a transaction; `None` if it is invalid.
fn command(line: &str) -> Option<Command> {
    let read = |words: Option<Words>| {
        let words = Vec::from_iter(words?);
        let row = table::find(&words).ok()?;
        Some(Command::new(table::listing::atomic_form(row).unwrap_or(row), 0, &words))
    };
    Splitter::default().next(format!("{line}\n").as_bytes(), usize::MAX, read).unwrap().unwrap().1
}

fn batch(line: &str, rights: &Rights) -> Batch {
    Batch::of_command(command(line).unwrap(), Version::Two, Arc::default()).within(rights.clone())
}

/// The keys of clients that a batch reads or changes in an empty store.
fn reached_keys(batch: &Batch) -> Vec<String> {
    let mut reached = Vec::new();
    let mut read = |key: &[u8], _| {
        reached.push(key.to_vec());
        Ok(None::<kvs_engine::Held>)
    };
    let mut draft = kvs_engine::Draft::new(&mut read, Limits::default(), 0);
    let (_, changed) = draft.listing_changes(|draft| batch.run(draft)).unwrap();
    drop(draft);

    reached.extend(changed.into_iter().map(|changed| changed.key));
    reached.iter().filter(|key| !is_internal(key)).map(|key| key.escape_ascii().to_string()).collect()
}

/// The transcripts have each command of the table, with the options that make it reach further keys.
#[test]
fn no_command_of_the_table_reaches_a_forbidden_key() {
    let rights = rights(r#"{"keys": ["own:*"]}"#);
    let has_keys = |row: &&Row| row.keys.first > 0 || row.movable.is_some();
    let all_rows = rows().flat_map(|row| row.subcommands.iter().chain([row]));
    let mut never_refused = BTreeSet::from_iter(all_rows.filter(has_keys).map(|row| row.name));

    let sections = sections();
    for (_, line) in sections.iter().flat_map(Section::commands) {
        let Some(command) = command(line) else { continue };
        let is_refused = command.check_rules(&rights).is_err();
        if is_refused {
            never_refused.remove(command.row.name);
        }
        // A shard channel is looked up like a key, to find its shard.
        if !command.needs_draft() || command.row.shard_channels.is_some() {
            continue;
        }

        let batch = batch(line, &rights);
        assert_eq!(reached_keys(&batch), [""; 0], "the draft alone must stop {line}");
        if !is_refused {
            let forwarded = Batch::from_json(&batch.to_json(), Arc::default()).unwrap();
            assert_eq!(reached_keys(&forwarded), [""; 0], "the leader must stop {line}");
        }
    }
    assert_eq!(never_refused, BTreeSet::new());
    assert_ne!(reached_keys(&batch("SET own:cart 1", &rights)), [""; 0]);
}

/// Members of different versions exchange this text.
#[test]
fn the_leader_gets_the_rules_only_for_a_command_that_finds_its_keys_later() {
    let rights = rights(r#"{"keys": ["own:*"], "commands": ["-keys"]}"#);
    let rules = r#"["RULES","{\"keys\":[\"own:*\"],\"channels\":null,\"commands\":[\"-keys\"]}"]"#;
    for line in ["EVAL return 0", "SORT own:list BY *", "KEYS *", "RANDOMKEY", "PUBSUB CHANNELS"] {
        assert!(batch(line, &rights).to_json().get().contains(rules), "{line}");
    }
    assert!(!batch("HSET own:cart a 1", &rights).to_json().get().contains("RULES"));
}

#[test]
fn a_key_has_the_rights_of_a_queue_only_if_the_store_keeps_jobs_there() {
    let (job_keys, now) = (Arc::<JobKeys>::default(), Instant::now());
    job_keys.set_queues(|database, key| database == 0 && matches!(key, b"mail" | b"video"));
    job_keys.set_used([(0, b"{maps}:held".to_vec())].into_iter(), now);
    let rights = rights(r#"{"keys": ["ma*", "{cart}:*", "kvs:*"]}"#);
    let rights = Rights { job_keys: Some(job_keys.clone()), ..rights };

    for key in ["mail", "{mail}:held", "{mail}:abandoned", "{maps}:held", "{cart}:abandoned", "kvs:other"] {
        assert!(rights.permit_key(0, key.as_bytes()), "{key}");
    }
    for key in ["{video}:held", "{maps}:abandoned", "{market}:held", "kvs:redeliver"] {
        assert!(!rights.permit_key(0, key.as_bytes()), "{key}");
    }
    assert!(!rights.permit_key(1, b"{mail}:held") && !rights.permit_key(1, b"{maps}:held"));

    job_keys.set_used(std::iter::empty(), now + Duration::from_secs(60));
    assert!(!rights.permit_key(0, b"{maps}:held"));
}

#[test]
fn a_pattern_must_lie_within_a_permitted_prefix() {
    let rights = rights(r#"{"channels": ["shop:*", "news"]}"#);
    for pattern in ["shop:*", "shop:cart:?", "shop:[ab]*", "news"] {
        assert!(rights.permit_pattern(pattern.as_bytes()), "{pattern}");
    }
    for pattern in ["*", "shop*", "sho?:*", "[s]hop*", "news*", "new?", ""] {
        assert!(!rights.permit_pattern(pattern.as_bytes()), "{pattern}");
    }
}

/// Redisson derives such names from the name of a lock.
#[test]
fn a_rule_with_wildcards_permits_what_it_matches() {
    let rights = rights(r#"{"keys": ["*{shop:*", "cart:?:[ab]"], "channels": ["*{shop:*", "news:?"]}"#);
    for key in ["redisson_unlock_latch:{shop:report}:1", "{shop:", "cart:1:a"] {
        assert!(rights.permit_key(0, key.as_bytes()), "{key}");
    }
    for key in ["redisson_unlock_latch:{bank:report}:1", "shop:report", "cart:1:c", "cart:1:ab", "cart:?:[ab]"] {
        assert!(!rights.permit_key(0, key.as_bytes()), "{key}");
    }
    assert!(rights.permit_key_prefix(b"lock:{shop:") && !rights.permit_key_prefix(b"cart:1:a"));
    assert!(rights.check_some_key_with(b"lock:").is_ok());

    for pattern in ["*{shop:*", "lock:{shop:*", "news:?", "news:1"] {
        assert!(rights.permit_pattern(pattern.as_bytes()), "{pattern}");
    }
    for pattern in ["*", "*{shop*", "news:*", "news:1*"] {
        assert!(!rights.permit_pattern(pattern.as_bytes()), "{pattern}");
    }
}

#[test]
fn an_item_takes_away_its_commands_and_no_others() {
    for (item, denied, permitted) in [
        ("-KEYS", "keys", "scan"),
        ("-@scripting", "eval evalsha_ro fcall script|load function|list", "get"),
        ("-@read", "get hgetall keys xread sort_ro", "set eval_ro ping"),
        ("-@write", "set lpop flushdb sort", "get publish"),
        ("-@pubsub", "publish subscribe pubsub|channels", "xadd"),
        ("-@sortedset", "zadd bzpopmin sort", "sadd"),
        ("-config", "config|get config|set", "info"),
        ("-client|list", "client|list", "client|setname"),
    ] {
        let rights = rights(&format!(r#"{{"commands": ["{item}"]}}"#));
        for (names, expected) in [(denied, false), (permitted, true)] {
            for name in names.split(' ') {
                assert_eq!(rights.permit_command(CommandId::of(name)), expected, "{item}: {name}");
            }
        }
    }
}

#[test]
fn an_item_that_would_not_limit_what_it_seems_to_is_refused() {
    let commands = ["keys", "+get", "-kyes", "-@dangerous", "-@all", "-", "-select", "-client|lsit"];
    let names = ["", "~shop:*", "%R~shop:*", &"?".repeat(129)];
    for (field, items) in [("commands", &commands[..]), ("keys", &names), ("channels", &names)] {
        for item in items {
            let error = read_rules(fields(&format!(r#"{{"{field}": ["{item}"]}}"#))).unwrap_err();
            assert!(error.starts_with(&format!("item 1 of `{field}` ")), "{item}: {error}");
        }
    }
}
