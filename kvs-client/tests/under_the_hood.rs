//! Runs the commands of docs/under-the-hood.md word for word, except for the addresses.

use kvs_testing::free_address;

use crate::support::shell::{Shell, steps};

const GUIDE: &str = include_str!("../../docs/under-the-hood.md");

#[test]
#[ignore = "needs curl"]
fn the_guide_shows_a_record_a_crash_a_compaction_and_another_engine() {
    let [client, admin] = [(); 2].map(|()| free_address().to_string());
    let guide = GUIDE.replace("127.0.0.1:4100", &client).replace("127.0.0.1:4101", &admin);
    let (mut shell, steps) = (Shell::new(0), steps(&guide));
    assert!(steps.len() > 5, "{steps:?}");
    for [commands, lines, _] in steps {
        shell.assert_prints(commands, lines);
    }
}
