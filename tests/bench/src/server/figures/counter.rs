//! Measures durable increments per second on one key, with eight redis-benchmark clients.

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Goal, Row};

use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, metrics, names, with_cost};
use crate::redis_benchmark::{Shape, rate, run_for};

const SECONDS: f64 = 3.0;
const SHAPE: Shape = Shape { test: "incr", clients: 8, pipeline: 1 };

pub struct Counter;

impl Figure for Counter {
    fn name(&self) -> String {
        "durable-increments-8".to_owned()
    }

    fn contestants(&self) -> Vec<&'static str> {
        names(&Contestant::ALL)
    }

    fn rounds(&self) -> usize {
        5
    }

    fn round(&self, bench: &mut Bench, contestant: &str, _round: usize) -> Result<Metrics> {
        let (seconds, program) = (bench.scale.seconds(SECONDS), bench.programs.redis_benchmark.clone());
        let server = bench.loaded(Contestant::of(contestant)?)?;
        let rate = rate(&program, server.addr, SHAPE, 1)?;
        let mut cost = Metrics::new();
        let summary = with_cost(server, "", &mut cost, || {
            let summary = run_for(&program, server.addr, SHAPE, 1, seconds, rate)?;
            Ok((summary, summary.requests))
        })?;
        cost.extend(metrics([("rate", summary.per_second)]));
        Ok(cost)
    }

    fn rows(&self) -> Vec<Row> {
        let redis = |factor| vec![Goal::Times("redis", factor)];
        vec![Row::new(&self.name(), "increments/s", "rate", Better::Higher).goals(redis(1.0), redis(1.5))]
    }
}
