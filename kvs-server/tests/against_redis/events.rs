//! Compares the keyspace notifications of random commands with those of Redis.

use std::collections::BTreeSet;

use super::connection::{Command, Connection};
use super::generator::{Generator, Subject};
use super::pair::Pair;

/// The channel on which a message marks the end of a step.
const END: &str = "end";

/// The channel and the key of each event up to the end of the step.
fn events(subscriber: &mut Connection) -> Vec<String> {
    let messages = std::iter::from_fn(|| subscriber.read()).take_while(|message| message.items.len() == 4);
    let mut events: Vec<_> = messages.map(|message| format!("{} {}", message.items[2], message.items[3])).collect();
    // Redis 7.0 creates a consumer only when it gets an entry. Later versions do so at once, as the server does.
    events.retain(|event| !event.contains("consumer"));
    events
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_cause_the_events_of_redis() {
    let mut pair = Pair::start("kvs");
    pair.prepare("CONFIG SET notify-keyspace-events EA");
    let mut subscribers = pair.connect();
    for subscriber in &mut subscribers {
        subscriber.ask(&Command::of("PSUBSCRIBE *:*"));
        subscriber.ask(&Command::of("SUBSCRIBE").and(END));
    }
    let mut differences = Vec::new();
    for subject in [Subject::Strings, Subject::Collections, Subject::Groups] {
        let mut generator = Generator::new(subject, super::seed_or(0));
        for _ in 0..1_000 {
            let step = generator.step();
            pair.compare_step(&step);
            pair.prepare(&format!("PUBLISH {END} now"));
            let [redis, ours] = subscribers.each_mut().map(events);
            // If MSET names a key twice, Redis reports it twice.
            let has_mset = step.iter().any(|command| command.called().starts_with("MSET"));
            if redis != ours && !(has_mset && BTreeSet::from_iter(&redis) == BTreeSet::from_iter(&ours)) {
                let step: Vec<_> = step.iter().map(ToString::to_string).collect();
                differences.push(format!("{}\n  Redis: {redis:?}\n  here:  {ours:?}", step.join("; ")));
            }
        }
        pair.prepare("FLUSHALL");
    }
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
    pair.finish();
}
