//! Faults that have another effect on a group than on a single server. In a run with groups, each of them replaces the
//! fault of the same name.

use std::time::Duration;

use kvs_testing::flip_a_bit;

use super::effects::{Insisting, fill_volume, overwrite};
use super::faults::{Fault, heal, named, plain};
use crate::support::until;

const SET: &str = "{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n";

/// The form of `fault` for a group.
pub fn on_group(fault: &'static Fault) -> &'static Fault {
    MEMBERS.iter().find(|own| own.name == fault.name).unwrap_or(fault)
}

const MEMBERS: &[Fault] = &[
    Fault {
        name: "hung-disk",
        // A member fails a request after a few seconds. So with the production times, only the error budget alerts fire.
        alerts: &["KvsRequestsHang", "KvsErrorBudgetBurn", "KvsErrorBudgetSlowBurn"],
        end: heal,
        server: |scene| plain(scene, "hung-disk", &[]),
        begin: |server| {
            server.fault_of_all("hang");
            // The pauses differ, so that requests fail at different times.
            let client = |number: u64| Insisting::start(server.addr, SET, 1, Duration::from_millis(100 * number));
            Box::new((0..8).map(client).collect::<Vec<_>>())
        },
    },
    Fault {
        name: "damaged",
        // The member exits at the first damaged record, and gets a copy of the store after its restart.
        alerts: &["KvsStoreFailed"],
        end: |_| false,
        server: |scene| plain(scene, "damaged", &[]),
        begin: |server| {
            server.ask("{\"set\":{\"key\":\"k\",\"value\":\"a value that gets damaged\"}}\n").unwrap();
            // Later writes move the value from the write buffer to the file.
            overwrite(server, 1);
            flip_a_bit(server.data(), "gets damaged");
            let response = server.ask("{\"get\":{\"key\":\"k\"}}\n").unwrap_or_default();
            assert!(!response.contains("\"ok\""), "{response}");
            server.wait();
            server.run();
            Box::new(())
        },
    },
    Fault {
        name: "full-disk",
        // Another member becomes the leader, so requests do not keep failing.
        alerts: &["KvsReadOnly"],
        end: |server| (named("full-disk").end)(server),
        server: |scene| (named("full-disk").server)(scene),
        begin: |server| {
            fill_volume(server);
            let (value, mut number) = ("v".repeat(500_000), 0);
            until("the member has used up its preallocated space", || {
                number += 1;
                server.ask(&format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"{value}\"}}}}\n")).unwrap();
                (server.metric("kvs_engine_read_only ") == 1.0).then_some(())
            });
            Box::new(())
        },
    },
];
