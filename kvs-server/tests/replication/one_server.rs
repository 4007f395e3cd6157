//! Clients on different members get what they would get from one server: turns at a queue, exact counts of subscribers,
//! and one list of connections. `costs.rs` counts what reads and `WATCH` add to the log.

mod all_keys;
mod connections;
mod monitors;
mod pipelined_sets;
mod pipelined_subscriptions;
mod reads;
mod subscribers;
mod transactions;
mod turns;
