//! A server that runs inside the test process. Its engine panics on one key, to simulate a bug.

use std::path::Path;

use kvs_engine::Operation;
use kvs_protocol::config::ServerConfig;
use kvs_protocol::names::EngineName;
use kvs_server::{Settings, Stop};

use crate::support::Server;
use kvs_testing::BeforeEach;

/// A guard that stops the server on drop.
struct Ends(Stop);

impl Drop for Ends {
    fn drop(&mut self) {
        self.0.request();
    }
}

/// Starts the server and waits until it serves requests.
pub fn server(name: &'static str) -> Server {
    let free = Some(([127, 0, 0, 1], 0).into());
    let config = ServerConfig { addr: free, admin_addr: free, threads: Some(1), ..ServerConfig::default() };
    let server =
        kvs_server::Server::bind(Settings::from_config(config).unwrap(), EngineName::Kvs, Path::new("none")).unwrap();
    let (addr, admin_addr, stop) = (server.addr(), server.admin_addr().unwrap(), Stop::default());
    let asked = stop.clone();
    let engine = BeforeEach::engine(|operation| {
        let is_meant = matches!(operation, Operation::Set { key, .. } if key == b"panic");
        assert!(!is_meant, "a deliberate panic");
    });
    std::thread::spawn(move || server.serve(engine, &asked));
    Server::of_thread(name, addr, admin_addr, Box::new(Ends(stop)))
}
