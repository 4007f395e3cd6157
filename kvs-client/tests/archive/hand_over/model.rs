//! Gives right and wrong commands in a seeded order. After each, exactly one store serves, and it has every
//! acknowledged write. `KVS_SEED` runs one order.

use kvs_testing::resp::{Client, Reply};
use kvs_testing::{Running, sized, try_http_get};

use super::{Standby, archive, is_sealed, race, timeline_to_force};
use crate::archive::Scene;
use crate::support::Server;

#[derive(Debug, Clone, Copy)]
enum Attempt {
    WrongName,
    DeadStandby,
    DeadArchiver,
    NoRoom,
    Planned,
    TwoUsers,
    Forced,
}

struct World {
    server: Server,
    archiver: Option<Running>,
    scene: Scene,
    /// The number of hand-overs that have succeeded.
    moves: u32,
    counter: i64,
}

impl World {
    fn new() -> Self {
        let scene = Scene::new(None);
        let server = scene.member("first");
        Self { archiver: Some(archive(&scene, &server)), server, scene, moves: 0, counter: 0 }
    }

    fn directory(&self, name: &str) -> String {
        format!("{name}-{}", self.moves)
    }

    fn standby(&self, name: &str) -> Standby {
        let standby = Standby::start(&self.scene, name, &self.directory(name));
        standby.reaches(0);
        standby
    }

    fn planned(&self) -> String {
        format!("kvs-client --addr {} hand-over", self.server.addr)
    }

    fn forced(&self) -> String {
        format!("kvs-client hand-over --force TARGET --timeline {}", timeline_to_force(&self.scene))
    }

    /// No wait is long enough for these commands, so a short one does.
    fn is_refused(&self, command: &str, name: &str) {
        let outcome = self.scene.run(&format!("{command} --to {name} --wait 300ms"));
        assert!(outcome.code != Some(0) && outcome.errors.contains("nothing was changed"), "{}", outcome.errors);
    }

    fn both_forms_are_refused(&self, name: &str) {
        self.is_refused(&self.planned(), name);
        self.is_refused(&self.forced(), name);
    }

    fn make(&mut self, attempt: Attempt) {
        match attempt {
            Attempt::WrongName => {
                let _standby = self.standby("west");
                self.both_forms_are_refused("wset");
            }
            Attempt::DeadStandby => {
                drop(self.standby("west"));
                self.both_forms_are_refused("west");
            }
            Attempt::DeadArchiver => {
                let _standby = self.standby("west");
                self.archiver = None;
                self.is_refused(&self.planned(), "west");
                self.archiver = Some(archive(&self.scene, &self.server));
            }
            Attempt::NoRoom => {
                let standby = Standby::start(&self.scene, "west", "pod --store west/orders");
                standby.reaches(0);
                try_http_get(standby.admin, "/status?room=no").unwrap();
                try_http_get(standby.admin, "/other?room=yes").unwrap();
                assert!(try_http_get(standby.admin, "/status").unwrap().1.contains(r#""lacksRoom":true"#));
                self.both_forms_are_refused("west");
            }
            Attempt::Planned => self.hand_over(&self.planned()),
            Attempt::Forced => {
                self.scene.wait_until_archived();
                self.hand_over(&self.forced());
            }
            Attempt::TwoUsers => {
                let west = self.standby("west");
                let north = self.standby("north");
                let [winner, _] = race(&self.scene, &self.planned());
                self.move_to(winner, if winner == "west" { west } else { north });
            }
        }
    }

    /// Runs a command, and repeats it on both stores.
    fn hand_over(&mut self, command: &str) {
        let standby = self.standby("west");
        let line = format!("{command} --to west");
        self.scene.succeed(&line);
        let _former = self.move_to("west", standby);
        self.scene.succeed(&line);
        self.both_forms_are_refused("west");
    }

    /// Starts the store of a standby. Returns the sealed one.
    fn move_to(&mut self, name: &str, standby: Standby) -> Server {
        standby.finishes();
        is_sealed(&self.server);
        let server = self.scene.member(&self.directory(name));
        self.archiver = Some(archive(&self.scene, &server));
        self.moves += 1;
        std::mem::replace(&mut self.server, server)
    }

    fn write(&mut self) {
        self.counter += 1;
        assert_eq!(Client::connect(self.server.addr).run("INCR counter"), Reply::Number(self.counter));
    }
}

#[test]
fn exactly_one_store_serves_after_each_command() {
    use Attempt::{DeadArchiver, DeadStandby, Forced, NoRoom, Planned, TwoUsers, WrongName};
    let only = std::env::var("KVS_SEED").ok().map(|seed| seed.parse().unwrap());
    for seed in only.map_or(0..sized(1, 5, 30), |seed| seed..seed + 1) {
        let mut attempts = [WrongName, DeadStandby, DeadArchiver, NoRoom, Planned, TwoUsers, Forced];
        fastrand::Rng::with_seed(seed).shuffle(&mut attempts);
        let mut world = World::new();
        world.write();
        for attempt in attempts {
            eprintln!("seed {seed}: {attempt:?}");
            world.make(attempt);
            world.write();
        }
    }
}
