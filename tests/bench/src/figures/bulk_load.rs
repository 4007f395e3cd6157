//! Measures a bulk load, with the code in `load.rs` that also loads the stores of the other figures.

use crate::Result;
use crate::data::Kind;
use crate::figure::{Bench, Figure};
use crate::measure::Metrics;
use crate::peers::Name;
use crate::row::{Better, Row};

pub struct BulkLoad {
    /// The kind of data.
    pub kind: Kind,
}

impl Figure for BulkLoad {
    fn name(&self) -> &'static str {
        match self.kind {
            Kind::Text => "bulk-load",
            Kind::Binary => "bulk-load-binary",
        }
    }

    fn takes(&self, peer: Name) -> bool {
        self.kind == Kind::Text || peer.is_binary()
    }

    fn rounds(&self, peer: Name) -> usize {
        // sled takes ten times as long as the others.
        if self.kind == Kind::Text && peer.as_str() != "sled" { 3 } else { 1 }
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        // The following figures reuse the store of the last round.
        bench.load(peer, self.kind).map(|(_, metrics)| metrics)
    }

    fn rows(&self) -> Vec<Row> {
        let name = self.name();
        let row = Row::new(name, "s", "seconds", Better::Lower);
        vec![row, Row::new(&format!("{name}-disk"), "disk/user bytes", "disk_by_user", Better::Lower)]
    }
}
