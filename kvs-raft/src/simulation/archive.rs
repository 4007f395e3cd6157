//! Archives a group under random faults, and compares a restore to each index with a model.

pub(super) mod model;

use std::cell::Cell;
use std::sync::atomic::Ordering;

use futures::future::join3;
use kvs_engine::backup::restore;
use kvs_testing::sized;
use tempfile::TempDir;

use super::History;
use super::bank::Script;
use super::chance::{random_below, wait_up_to};
use super::seeds::Seeds;
use super::servers::{MACHINES, Servers};
use crate::archive::page;
use crate::archive::replay::Replay;
use crate::base::platform::simulate;
use crate::node::Node;
use model::{Content, STEP_MS};

/// After this many responses without the next entry, the archive has a gap.
const MAX_PURGED_ANSWERS: u32 = 20;

/// A restored base, and the entries that were archived since.
struct Restored {
    replay: Replay,
    step: u64,
    purged_answers: u32,
    _directory: TempDir,
}

impl Restored {
    /// Restores a backup of a member.
    fn new(node: &Node) -> Self {
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let [base, data] = ["base", "data"].map(|name| directory.path().join(name));
        node.frontend.store.get().backup(&base, &[]).unwrap();
        restore(&base, &data).unwrap();
        let replay = Replay::open(&data, None).unwrap();
        let step = Content::of(&replay.store).unwrap().step;
        Self { replay, step, purged_answers: 0, _directory: directory }
    }

    /// Applies the next entries of a member, and checks the store after each. Returns their number.
    fn follow(&mut self, node: &Node) -> u64 {
        let mut lines = Vec::new();
        let mut collect = |bytes: &[u8]| std::io::Write::write_all(&mut lines, bytes);
        let Ok(page) = page::read(&node.frontend, Some(&self.replay.last()), &mut collect) else { return 0 };
        self.purged_answers = if page.entries > 0 { 0 } else { self.purged_answers + u32::from(page.is_purged) };
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            assert!(self.replay.apply(line, u64::MAX).unwrap());
            let content = Content::of(&self.replay.store).unwrap();
            assert!((self.step..=self.step + 1).contains(&content.step), "step {} follows {}", content.step, self.step);
            assert_eq!(content, Content::after(content.step), "at {:?}", self.replay.last());
            self.step = content.step;
        }
        page.entries
    }
}

/// Does one step after the other on random members.
async fn write(servers: &Servers, history: &History, acknowledged: &Cell<u64>) {
    while !history.is_over.get() {
        let step = acknowledged.get() + 1;
        for time in &servers.times {
            time.fetch_max(step * STEP_MS, Ordering::Relaxed);
        }
        if let Some(Ok(_)) = servers.run(random_below(servers.listed.get()), Script::Step(step)).await {
            acknowledged.set(step);
        }
        wait_up_to(200).await;
    }
}

/// Follows random members until the faults are over and it has the last acknowledged step. Returns the number of
/// entries that it has checked.
async fn archive(servers: &Servers, history: &History, acknowledged: &Cell<u64>) -> u64 {
    let (mut restored, mut entries, mut late_polls) = (None::<Restored>, 0, 0);
    while !history.is_over.get() || restored.as_ref().is_none_or(|restored| restored.step < acknowledged.get()) {
        wait_up_to(300).await;
        late_polls += u32::from(history.is_over.get());
        assert!(late_polls < 500, "the archive lacks an acknowledged step");
        let Some(node) = servers.node(random_below(servers.listed.get())) else { continue };
        // Now and then, a new base replaces a sound one, as it does once a day.
        match restored.as_mut().filter(|it| it.purged_answers < MAX_PURGED_ANSWERS && random_below(100) > 0) {
            Some(restored) => entries += restored.follow(&node),
            None if page::read(&node.frontend, None, &mut |_| Ok(())).is_ok() => restored = Some(Restored::new(&node)),
            None => {}
        }
    }
    entries
}

#[test]
fn a_restore_to_each_index_equals_the_model() {
    let mut entries = 0;
    for seed in Seeds::up_to(sized(2, 10, 200)) {
        simulate(seed.0, async {
            let (servers, history, acknowledged) =
                (Servers::new([1, 3, 3, 5][random_below(4)]), History::default(), Cell::new(0));
            let (writes, archives) =
                (write(&servers, &history, &acknowledged), archive(&servers, &history, &acknowledged));
            entries += join3(archives, writes, history.inject_faults(&servers)).await.0;
            for machine in 0..MACHINES {
                servers.kill(machine).await;
            }
        });
    }
    eprintln!("{entries} indexes were restored");
    assert!(entries > 30);
}
