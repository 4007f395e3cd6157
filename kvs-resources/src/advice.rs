//! Words the advice about a volume that is in the way, for the operator and for `kubectl kvs`.
//!
//! Invariant: such a volume may have the only copy of some data, so the advice is to keep it, and never to delete it.

/// The section of the manual that frees the name of a PVC, and keeps its volume.
pub const SET_ASIDE: &str = "docs/operator.md#set-a-volume-aside";

/// The words with which a server of 0.10.0 advises to empty a data directory.
const EMPTYING: [&str; 4] = ["empty its ", "empty this ", "empty the data ", "empty those "];

/// Replaces a server's advice to empty a data directory or to move it away, which on Kubernetes would mean to delete a
/// PVC. A server separates its facts and each piece of advice with `; `.
pub fn without_emptying(message: &str) -> String {
    let is_moving = |clause: &str| clause.contains("move ") && clause.ends_with(" away");
    let is_emptying = |clause: &&str| is_moving(clause) || EMPTYING.iter().any(|words| clause.contains(words));
    let (dropped, kept): (Vec<&str>, Vec<&str>) = message.split("; ").partition(is_emptying);
    if dropped.is_empty() {
        return message.to_owned();
    }
    format!("{}; choose the data to continue with, and set the other volumes aside: see {SET_ASIDE}", kept.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_facts_stay_and_no_directory_is_to_be_emptied() {
        for (facts, advice) in [
            ("a and b have data", "empty the data directory of all members but one"),
            ("b has the data of another group", "empty its data directory"),
            ("b has the data of the member c", "move its data directory away"),
            (
                "b belongs to another group",
                "to join it, empty this member's data directory; to keep this member's data instead, as after a restore, \
                 empty those of all other members",
            ),
        ] {
            let text = without_emptying(&format!("{facts}; {advice}"));
            assert!(text.starts_with(facts) && text.ends_with(SET_ASIDE) && !text.contains("empty"), "{text}");
        }

        let other = "/data is empty; or start empty: delete the KvsStore, and apply it again";
        assert_eq!(without_emptying(other), other);
    }
}
