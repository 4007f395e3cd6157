//! Measures the p99 of a client that sends one `GET` or `SET` at a time, while 4 other clients send deep pipelines.

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};
use kvs_load::Group;

use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, drive, load_of, metrics, names};

const PIPELINES: usize = 4;
const DEPTH: usize = 2_000;
const SECONDS: f64 = 3.0;

pub struct BesidePipelines;

impl Figure for BesidePipelines {
    fn name(&self) -> String {
        "beside-pipelines".to_owned()
    }

    fn contestants(&self) -> Vec<&'static str> {
        names(&Contestant::DURABLE)
    }

    fn rounds(&self) -> usize {
        5
    }

    fn round(&self, bench: &mut Bench, contestant: &str, _round: usize) -> Result<Metrics> {
        let (seconds, keys) = (bench.scale.seconds(SECONDS), bench.keys());
        let server = bench.loaded(Contestant::of(contestant)?)?;
        let measure = |lone| drive(&load_of(server, seconds, vec![lone, Group::gets(PIPELINES, DEPTH, keys)]));
        let (gets, sets) = (measure(Group::gets(1, 1, keys))?, measure(Group::sets(1, 1, keys))?);
        Ok(metrics([
            ("get_p99_us", gets[0].latency_us(0.99)),
            ("set_p99_us", sets[0].latency_us(0.99)),
            ("rate", gets[1].rate()),
        ]))
    }

    fn rows(&self) -> Vec<Row> {
        let name = self.name();
        vec![
            Row::new(&name, "gets/s", "rate", Better::Higher),
            Row::new(&format!("{name}-get-p99"), "us", "get_p99_us", Better::Lower),
            Row::new(&format!("{name}-set-p99"), "us", "set_p99_us", Better::Lower),
        ]
    }
}
