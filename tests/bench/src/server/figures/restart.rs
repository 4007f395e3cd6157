//! Measures the restart of a server that was killed during writes: the time from its start to its first response to a
//! get.

use std::time::Duration;

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};
use kvs_load::{Group, Load};

use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, mebibytes, metrics, names};
use crate::running::Options;

const KEYS: u64 = 1_000_000;
/// How long the server receives writes before it is killed.
const WRITING: Duration = Duration::from_secs(1);

pub struct Restart;

impl Figure for Restart {
    fn name(&self) -> String {
        "restart-killed".to_owned()
    }

    fn contestants(&self) -> Vec<&'static str> {
        names(&Contestant::DURABLE)
    }

    fn rounds(&self) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, contestant: &str, _round: usize) -> Result<Metrics> {
        bench.forget_loaded()?;
        let (keys, programs) = (bench.scale.count(KEYS), bench.programs.clone());
        let mut server = bench.fresh(Contestant::of(contestant)?, "restart", Options::default())?;
        server.load(0, keys)?;
        server.wait_until_idle()?;
        let load = Load::new(server.addr, server.wire(), WRITING, vec![Group::sets(8, 1, keys)]);
        let took = std::thread::scope(|scope| -> Result<Duration> {
            // This load is expected to fail, because the server is killed.
            let writer = scope.spawn(move || load.run().map(|outcomes| outcomes[0].done));
            std::thread::sleep(WRITING / 2);
            let took = server.kill_and_restart(&programs);
            let written = writer.join().map_err(|_| "the writer panicked")??;
            if written == 0 { Err("nothing was written before the kill".into()) } else { took }
        })?;
        let processor = server.watched().cpu_time()?;
        let resident = mebibytes(server.watched().resident_bytes()?);
        // The whole restart counts as one operation.
        Ok(metrics([
            ("restart_ms", took.as_secs_f64() * 1e3),
            ("cpu_us", processor.as_secs_f64() * 1e6),
            ("resident_mib", resident),
        ]))
    }

    fn rows(&self) -> Vec<Row> {
        vec![Row::new("restart-killed", "ms", "restart_ms", Better::Lower)]
    }
}
