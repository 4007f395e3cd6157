//! Compares HyperLogLog counters with those of Redis, and passes their bytes between both servers.

use kvs_testing::Random;

use super::connection::Command;
use super::pair::Pair;

#[test]
#[ignore = "needs Redis"]
fn counters_have_the_estimates_of_redis_and_each_server_reads_those_of_the_other() {
    let (mut pair, mut random) = (Pair::start("kvs"), Random::new(super::seed_or(0)));
    let mut connections = pair.connect();
    // The counters grow from the sparse encoding into the dense one.
    for round in 0..300 {
        let [key, other] = [(); 2].map(|()| format!("counter:{}", random.below(6)));
        let elements: Vec<_> = (0..random.below(round + 2)).map(|_| random.below(200_000).to_string()).collect();
        pair.compare(&elements.iter().fold(Command::of("PFADD").and(&key), Command::and));
        pair.compare(&Command::of(&format!("PFCOUNT {key} {other}")));
        if round % 50 == 49 {
            pair.compare(&Command::of(&format!("PFMERGE {key} {other} missing")));
        }
        let bytes = connections[usize::from(round % 2 == 0)].ask(&Command::of("GET").and(&key)).payload;
        pair.compare(&Command::of("SET copy").and(bytes));
        for line in ["PFCOUNT copy", "PFADD copy 1 2 3", "PFCOUNT copy"] {
            pair.compare(&Command::of(line));
        }
    }
    pair.finish();
}
