//! Rewrites the termination message of a server for the owner of a KvsStore. The server advises its own flags and
//! commands, which a KvsStore can't give. This module is pure.
//!
//! Invariant: the facts at the start of a message are kept. Servers of all versions append their advice after `; `.

use kvs_protocol::termination::{TerminationCause, TerminationMessage};
use kvs_resources::advice::{SET_ASIDE, without_emptying};

/// The start of the advice that a member gives if it can't trust its data.
const RECOVER: &str = "run `kvs-server recover`";

/// The text of `message`, with advice for a KvsStore in place of advice for a command line.
pub(super) fn for_store(message: &TerminationMessage) -> String {
    let text = &message.text;
    if let Some((facts, _)) = text.split_once(RECOVER) {
        return format!(
            "{facts}bind each volume to the PVC of its own member if they were mixed up, set \
             spec.storage.movedFromNamespace if they come from another namespace, or restore a backup"
        );
    }
    let text = without_emptying(text);
    let mut clauses = text.split("; ");
    let facts = clauses.next().unwrap_or_default();
    let has_flag_of_server = |clause: &&str| clause.contains(" --") && !clause.contains("kubectl ");
    let (dropped, kept): (Vec<&str>, Vec<&str>) = clauses.partition(has_flag_of_server);
    let advice = (!dropped.is_empty()).then(|| advice(message));
    [facts].into_iter().chain(kept).chain(advice.as_deref()).collect::<Vec<_>>().join("; ")
}

fn advice(TerminationMessage { cause, text }: &TerminationMessage) -> String {
    let value_of = |flag: &str| text.split([' ', ',']).skip_while(|word| *word != flag).nth(1);
    if *cause == TerminationCause::ForeignVolume
        && let Some((namespace, name)) = value_of("--store").and_then(|store| store.split_once('/'))
    {
        return format!(
            "if the volume was moved on purpose, set spec.storage.movedFromNamespace: {namespace} in a store named {name}; \
             otherwise give this store another name, or set that volume aside: see {SET_ASIDE}"
        );
    }
    if let Some(engine) = value_of("--engine") {
        return format!(
            "with spec.storage.retentionPolicy.whenDeleted: Retain, create the store again with spec.engine: {engine}, or \
             under another name"
        );
    }
    let advice = if text.contains("repair --") {
        "restore a backup with spec.bootstrap, or hibernate the store and run kubectl kvs repair"
    } else if text.contains("--replication-members") {
        "set spec.replicas to 3, or to 5 if the store had five members; you can lower it when the store is ready"
    } else if text.starts_with("cannot listen") {
        "check the sidecars and hostNetwork in spec.podTemplate"
    } else {
        "check spec.image, spec.podTemplate and the store's PVCs"
    };
    advice.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_replaced_by_fields_and_the_facts_stay() {
        for (line, fact, field) in [
            (
                "foreignVolume: /d belongs to the store a/orders, not to b/orders; give this store a volume of its own, or start \
                 with --store a/orders",
                "not to b/orders",
                "spec.storage.movedFromNamespace: a in a store named orders",
            ),
            (
                "wrongEngine: /d holds data of the sled engine, not of kvs; start with --engine sled, or choose another --data-dir",
                "not of kvs",
                "spec.engine: sled,",
            ),
            (
                "corruption: 1.log: corruption at byte 9 (sequence 1): bad; restore a backup of this directory, or see what \
                 `repair --dry-run` can save; do not delete the file",
                "bad; do not delete the file",
                "kubectl kvs repair",
            ),
            (
                "failure: cannot listen on 0.0.0.0:4000: in use; stop the program that uses this address, or choose another --addr",
                "0.0.0.0:4000",
                "spec.podTemplate",
            ),
            (
                "failure: /d: `recover` has replaced its group; empty this directory to join the group of a",
                "has replaced its group",
                SET_ASIDE,
            ),
            (
                "failure: /d is in use by another process; stop it or choose another --data-dir",
                "another process",
                "PVCs",
            ),
        ] {
            let text = for_store(&TerminationMessage::parse(line).unwrap());
            assert!(text.contains(fact) && text.contains(field) && !text.contains("--"), "{text}");
        }
        let plain = TerminationMessage::parse("poisoned: fsync failed; check the disk").unwrap();
        assert_eq!(for_store(&plain), plain.text);
    }

    #[test]
    fn a_command_of_kubectl_stays_with_its_flags() {
        let line = "failure: /d is empty; run kubectl kvs restore --in-place; or start empty";
        let message = TerminationMessage::parse(line).unwrap();
        assert_eq!(for_store(&message), message.text);
    }
}
