//! Runs the example of kvs-engine, which checks its own results.

#[path = "../../../kvs-engine/examples/compact_and_reopen.rs"]
mod compact_and_reopen;

#[test]
fn the_example_writes_compacts_and_reopens() {
    compact_and_reopen::main().unwrap();
}
