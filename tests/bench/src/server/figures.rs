//! The figures (benchmarks), one per file, in the order of a full run. Figures that need the loaded servers run before
//! figures that stop those servers.

pub mod beside_pipelines;
pub mod bullmq;
pub mod cold;
pub mod commands;
pub mod common;
pub mod json_by_resp;
pub mod memory;
pub mod open_loop;
pub mod readers_beside_writers;
pub mod restart;
pub mod rewrite;
pub mod scrapes;
pub mod sessions;
pub mod strategies;
pub mod volumes;

use self::commands::Commands;
use crate::common::workloads;
use crate::deployment::Deployment;
use crate::figure::Figure;
use crate::slow_disk::FileSystem;

/// All figures of a full run.
pub fn all() -> Vec<Box<dyn Figure>> {
    let boxed = |figures: Vec<Commands>| figures.into_iter().map(|figure| Box::new(figure) as Box<dyn Figure>);
    let mut all: Vec<_> = boxed(Commands::of_strings()).collect();
    all.push(Box::new(json_by_resp::JsonByResp));
    all.push(Box::new(open_loop::OpenLoop));
    all.push(Box::new(readers_beside_writers::ReadersBesideWriters { slow_disk: false }));
    all.push(Box::new(beside_pipelines::BesidePipelines));
    all.push(Box::new(scrapes::Scrapes));
    all.extend(boxed(Commands::of_other_keys()));
    for workload in workloads::ALL {
        all.push(Box::new(common::Common::new(*workload)));
    }
    for kilobytes in [2, 10, 50] {
        all.push(Box::new(sessions::Sessions { kilobytes }));
    }
    for is_replicated in [false, true] {
        all.extend(queues(Deployment { is_replicated, volumes: None }));
    }
    all.push(Box::new(restart::Restart));
    all.push(Box::new(readers_beside_writers::ReadersBesideWriters { slow_disk: true }));
    all.push(Box::new(rewrite::Rewrite));
    all.push(Box::new(memory::Memory));
    for has_hashes in [false, true] {
        all.push(Box::new(cold::Cold::new(false, has_hashes)));
        all.push(Box::new(cold::Cold::new(true, has_hashes)));
    }
    all.push(Box::new(strategies::Strategies::new()));
    for file_system in [FileSystem::Ext4, FileSystem::Xfs] {
        for is_replicated in [false, true] {
            let deployment = Deployment { is_replicated, volumes: Some(file_system) };
            all.push(Box::new(volumes::Volumes::new(deployment)));
            all.extend(queues(deployment));
        }
    }
    all
}

/// BullMQ without a backlog, and with one.
fn queues(deployment: Deployment) -> [Box<dyn Figure>; 2] {
    [Box::new(bullmq::BullMq::new(deployment, false)), Box::new(bullmq::BullMq::new(deployment, true))]
}
