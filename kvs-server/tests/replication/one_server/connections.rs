//! `CLIENT LIST`, `KILL` and `UNBLOCK` reach the connections to all members that respond.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{Client, Reply, is_error, ok};

use crate::replication::group::{MEMBERS, Members};
use crate::support::until;

const ADMIN: &str = "token-of-the-administrator";
/// The token for database 1.
const SHOP: &str = "token-of-the-web-shop";

fn start() -> Members {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    let tokens = format!(
        "tokens:\n- {{name: admin, role: write, token: {ADMIN}}}\n\
         - {{name: shop, role: write, token: {SHOP}, databases: [1]}}\n"
    );
    std::fs::write(members.directory.path().join("tokens"), tokens).unwrap();
    members.arguments = vec!["--auth-tokens", "tokens"];
    members.start_all();
    members.wait_until_connected();
    members
}

fn connect(members: &Members, member: usize, token: &str, database: u8) -> Client {
    let mut client = Client::connect(members.addrs[member]);
    assert_eq!(client.ask(&["AUTH", token]), ok());
    assert_eq!(client.run(&format!("SELECT {database}")), ok());
    client
}

/// A connection with the name `worker-MEMBER`, and its id.
fn worker(members: &Members, member: usize, database: u8) -> (Client, i64) {
    let mut client = connect(members, member, ADMIN, database);
    assert_eq!(client.run(&format!("CLIENT SETNAME worker-{member}")), ok());
    let Reply::Number(id) = client.run("CLIENT ID") else { panic!("CLIENT ID returns a number") };
    (client, id)
}

fn text_of(list: Reply) -> String {
    let Reply::Bulk(text) = list else { panic!("not a list of clients: {list:?}") };
    String::from_utf8(text).unwrap()
}

/// The member of each worker in a list of clients, in ascending order.
fn workers_in(list: Reply) -> Vec<usize> {
    let list = text_of(list);
    let names = list.split(' ').filter_map(|field| field.strip_prefix("name=worker-"));
    let mut members: Vec<usize> = names.map(|member| member.parse().unwrap()).collect();
    members.sort_unstable();
    members
}

/// On a busy machine, a member may respond too late for one list.
fn wait_for_workers(client: &mut Client, command: &str, expected: &[usize]) {
    let what = format!("{command} shows the workers of the members {expected:?}");
    until(&what, || (workers_in(client.run(command)) == expected).then_some(()));
}

fn block(worker: &mut Client, id: i64, observer: &mut Client) {
    worker.send("BLPOP jobs 0\r\n");
    let list = format!("CLIENT LIST ID {id}");
    until("the worker is blocked", || text_of(observer.run(&list)).contains(" flags=b ").then_some(()));
}

fn assert_each_member_lists_all_workers(members: &Members) {
    let _workers = [0, 1, 2].map(|member| worker(members, member, 0));
    for member in 0..MEMBERS {
        let mut admin = connect(members, member, ADMIN, 0);
        wait_for_workers(&mut admin, "CLIENT LIST", &[0, 1, 2]);
        wait_for_workers(&mut admin, "CLIENT LIST NAME worker-1", &[1]);
        // A transaction can't wait for other members.
        admin.run("MULTI");
        admin.run("CLIENT LIST");
        let Reply::Array(mut replies) = admin.run("EXEC") else { panic!("EXEC returns an array") };
        assert_eq!(workers_in(replies.remove(0)), [member]);
    }
}

/// Unblocks and kills a worker on the member `target`, through the member `asked`.
fn assert_unblocks_and_kills(members: &Members, asked: usize, target: usize) {
    let mut admin = connect(members, asked, ADMIN, 0);
    let (mut worker, id) = worker(members, target, 0);
    assert_eq!(admin.run(&format!("CLIENT UNBLOCK {id}")), Reply::Number(0));
    block(&mut worker, id, &mut admin);
    assert_eq!(admin.run(&format!("CLIENT UNBLOCK {id} ERROR")), Reply::Number(1));
    assert!(is_error(&worker.reply().unwrap(), "UNBLOCKED"));
    assert_eq!(admin.run(&format!("CLIENT KILL ID {id}")), Reply::Number(1));
    assert_eq!(worker.reply(), None);
}

/// `SKIPME` spares only the caller, and the count is the sum of all members.
fn assert_one_kill_reaches_all_members(members: &Members) {
    let mut workers = [0, 1, 2].map(|member| worker(members, member, 2).0);
    let mut admin = connect(members, 0, ADMIN, 2);
    assert_eq!(admin.run("CLIENT KILL DB 2"), Reply::Number(3));
    assert_eq!(workers.each_mut().map(Client::reply), [None, None, None]);

    let (mut worker, _) = worker(members, 1, 0);
    assert_eq!(admin.run(&format!("CLIENT KILL {}", worker.stream.local_addr().unwrap())), ok());
    assert_eq!(worker.reply(), None);
}

fn assert_a_limited_token_unblocks_only_in_its_databases(members: &Members, asked: usize, target: usize) {
    let mut admin = connect(members, asked, ADMIN, 0);
    let mut shop = connect(members, asked, SHOP, 1);
    for (database, reached) in [(0, 0), (1, 1)] {
        let (mut worker, id) = worker(members, target, database);
        block(&mut worker, id, &mut admin);
        let unblock = format!("CLIENT UNBLOCK {id}");
        assert_eq!(shop.run(&unblock), Reply::Number(reached), "a worker in database {database}");
        if reached == 0 {
            assert_eq!(admin.run(&unblock), Reply::Number(1), "the worker is still blocked");
        }
        assert_eq!(worker.reply(), Some(Reply::Nil));
    }
}

fn assert_a_frozen_member_kills_nothing_later(members: &Members, asked: usize, frozen: usize) {
    let mut admin = connect(members, asked, ADMIN, 0);
    let (mut worker, id) = worker(members, frozen, 0);
    assert_eq!(members.while_frozen(frozen, || admin.run(&format!("CLIENT KILL ID {id}"))), Reply::Number(0));
    wait_for_workers(&mut admin, &format!("CLIENT LIST ID {id}"), &[frozen]);
    assert_eq!(worker.run("SELECT 0"), ok());
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn client_list_kill_and_unblock_cover_the_members_that_respond() {
    let members = start();
    assert_each_member_lists_all_workers(&members);
    assert_one_kill_reaches_all_members(&members);
    let [leader, follower, frozen] = members.by_role();
    for (asked, target) in [(leader, follower), (follower, leader), (follower, frozen)] {
        assert_unblocks_and_kills(&members, asked, target);
        assert_a_limited_token_unblocks_only_in_its_databases(&members, asked, target);
    }
    assert_a_frozen_member_kills_nothing_later(&members, follower, frozen);

    let workers = [0, 1, 2].map(|member| worker(&members, member, 0));
    let mut admin = connect(&members, follower, ADMIN, 0);
    members.while_frozen(frozen, || {
        wait_for_workers(&mut admin, "CLIENT LIST", &[leader.min(follower), leader.max(follower)]);
        assert_unblocks_and_kills(&members, follower, leader);
    });
    // After a long pause, a member closes its connections. So the resumed member gets a new worker.
    drop(workers);
    members.wait_until_connected();
    assert_each_member_lists_all_workers(&members);
}
