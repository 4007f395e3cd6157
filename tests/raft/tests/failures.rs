//! Tests that a member stops when it can't go on: after a panic, and when a newer member sends what it does not know. A
//! panic in the code of a program is the exception.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::Program;
use kvs_engine::{Backend as _, Completion, KvsEngine as _, Observer, Operation, Options};
use kvs_protocol::forwarded::ClientContext;
use kvs_raft::{Attached, Group, Programs, ReplicatedStore};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::group::{Members, retry, wait_for};

/// Opens the only member of a group, without a secret.
fn open(members: &Members, options: Options) -> ReplicatedStore {
    let own = members.addresses[0].clone();
    let group =
        Group { members: vec![own.clone()], own, secrets: Vec::new(), checks_clients: false, reset_steps: Vec::new() };
    let round_trip = Duration::from_millis(50);
    let store = ReplicatedStore::open_shard(
        &members.data(0),
        options,
        group,
        round_trip,
        None,
        Arc::new(Panicking),
        Default::default(),
    )
    .unwrap();
    wait_for("the member is ready", || store.is_ready());
    store
}

/// Sends a request as a member of a later release would.
fn call(members: &Members, request: &Value) -> Value {
    let mut stream = TcpStream::connect(&members.addresses[0]).unwrap();
    let hello = json!({"hello": {"version": 1, "level": u32::MAX}});
    writeln!(stream, "{hello}\n{request}").unwrap();
    serde_json::from_str(&BufReader::new(stream).lines().nth(1).unwrap().unwrap()).unwrap()
}

struct Panicking;

impl Programs for Panicking {
    fn encode(&self, _: &dyn Program, _: &mut dyn FnMut(&str, &[u8])) -> (Box<RawValue>, ClientContext) {
        unreachable!("the only member forwards nothing")
    }

    fn decode(&self, _: &RawValue, _: ClientContext, _: Attached) -> Result<Box<dyn Program>, String> {
        panic!("a planted bug")
    }

    fn counts_subscribers(&self, _: &dyn Program) -> bool {
        false
    }
}

#[test]
fn a_panic_in_a_task_of_openraft_is_fatal() {
    /// openraft's task that applies entries calls this observer.
    struct Panicking;
    impl Observer for Panicking {
        fn replicated(&self, _: Duration) {
            panic!("a planted bug");
        }
    }
    let members = Members::new(1);
    let store = open(&members, Options { observer: Arc::new(Panicking), ..Options::default() });
    store.submit(Operation::Set { key: b"key".into(), value: b"value".into() }, Completion::call(drop));
    wait_for("the member fails", || store.fatal().is_some());
    assert!(store.fatal().unwrap().to_string().contains("a panic at"), "{:?}", store.fatal());
    assert!(!store.is_ready());
}

#[test]
fn a_panic_in_a_forwarded_program_fails_only_that_request() {
    let members = Members::new(1);
    let store = open(&members, Options::default());
    retry(|| store.set("key", "value"));
    let response = call(&members, &json!({"submit": [{"program": []}, {"get": {"key": "key"}}]}));
    assert!(response["submit"][0]["failed"].as_str().unwrap().contains("panicked"), "{response}");
    assert_eq!((&response["submit"][1], store.fatal()), (&json!({"value": "value"}), None));
    store.close().unwrap();
}

#[test]
fn unknown_operations_and_fields_never_reach_the_log() {
    let members = Members::new(1);
    let unknown = [json!({"publish": {"key": "key"}}), json!({"set": {"key": "key", "value": "other", "database": 1}})];
    for operation in unknown {
        let store = open(&members, Options::default());
        retry(|| store.set("key", "value"));
        assert!(call(&members, &json!({"submit": [operation]}))["refused"].is_string());
        assert_eq!(store.fatal(), None);

        let (term, index) = store.status().last_entry.unwrap();
        let (last, next) =
            (json!({"leader_id": term, "index": index}), json!({"leader_id": term + 1, "index": index + 1}));
        let payload = json!({"Normal": {"at": 0, "maxValueBytes": 100, "operations": [operation]}});
        let append = json!({
            "vote": {"leader_id": {"term": term + 1, "voted_for": 7}, "committed": true},
            "prev_log_id": last,
            "entries": [{"log_id": next, "payload": payload}],
            "leader_commit": next,
        });
        assert!(call(&members, &json!({"append": append}))["refused"].is_string());
        assert!(store.fatal().unwrap().to_string().contains("upgrade this server"));
        store.close().unwrap();
    }
    let store = open(&members, Options::default());
    assert_eq!(retry(|| store.get("key")), Some(b"value".to_vec()));
    store.close().unwrap();
}
