//! Checks that each command has a transcript, and that it declares what it [covers](Coverage) in a group.

use std::collections::BTreeSet;

use kvs_protocol::resp::{Splitter, Words};
use kvs_testing::transcript::{Section, sections};

use crate::row::{Coverage, Row, Run};
use crate::{rows, table};

fn all_rows() -> impl Iterator<Item = &'static Row> {
    rows().flat_map(|row| row.subcommands.iter().chain([row]))
}

fn covering(coverage: Coverage) -> impl Iterator<Item = &'static Row> {
    all_rows().filter(move |row| row.coverage == Some(coverage))
}

/// The names of the wanted rows that none of these sections runs.
fn missing(wanted: impl Iterator<Item = &'static Row>, sections: &[Section]) -> BTreeSet<&'static str> {
    let mut missing: BTreeSet<_> = wanted.map(|row| row.name).collect();
    for (_, command) in sections.iter().flat_map(Section::commands) {
        let find = |words: Option<Words>| table::find(&words?.collect::<Vec<_>>()).ok();
        let found = Splitter::default().next(format!("{command}\n").as_bytes(), usize::MAX, find);
        if let Some(row) = found.unwrap().unwrap().1 {
            missing.remove(row.name);
        }
    }
    missing
}

#[test]
fn every_command_and_subcommand_is_in_a_transcript() {
    assert_eq!(missing(all_rows(), &sections()), BTreeSet::new());
}

#[test]
fn every_command_outside_of_a_round_declares_what_it_covers() {
    let undeclared = all_rows().filter(|row| row.coverage.is_none() && !matches!(row.run, Run::Draft(_) | Run::Help));
    assert_eq!(undeclared.map(|row| row.name).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_command_for_the_group_is_in_a_transcript_that_members_replay() {
    let mut replayed = sections();
    replayed.retain(Section::runs_on_members);
    assert_eq!(missing(covering(Coverage::Group), &replayed), BTreeSet::new());
}

#[test]
fn the_manual_names_every_command_for_one_member() {
    let manual = include_str!("../../../docs/high-availability.md");
    let (_, rest) = manual.split_once("only the member that receives them:\n\n").unwrap();
    let (table, _) = rest.split_once("\n\n").unwrap();
    for row in covering(Coverage::Member) {
        let name = format!("`{}`", row.name.to_uppercase().replace('|', " "));
        assert!(table.contains(&name), "the table lacks {name}");
    }
}
