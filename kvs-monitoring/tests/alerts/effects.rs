//! The building blocks of faults: threads that send requests, suspend a process or fill a volume.
//!
//! Invariant: dropping an effect stops its background work.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use kvs_load::Group;
use kvs_load::load::Pace;
use rustix::process::{Pid, Signal, kill_process};

use crate::support::Server;

/// A load of `rate` sets per second.
pub fn paced_sets(rate: f64) -> Group {
    Group::sets(2, 1, 100).at(Pace::PerSecond(rate))
}

/// Overwrites 50 keys repeatedly. Writes `times * 2.5` MB in total. The keys of a pipeline differ, because a member
/// stores only the last of several writes to one key that arrive together.
pub fn overwrite(server: &Server, times: usize) {
    let value = "v".repeat(50_000);
    let lines: String =
        (0..50).map(|key| format!("{{\"set\":{{\"key\":\"{key}\",\"value\":\"{value}\"}}}}\n")).collect();
    for _ in 0..times {
        server.ask(&lines).unwrap();
    }
}

/// Simulates another program that fills a server's volume, so that only the store's ballast file can still be freed.
/// Filling the volume through the store would also make the disk slow, which is a different fault.
pub fn fill_volume(server: &Server) {
    let mut file = fs::File::create(server.data().join("../elsewhere")).unwrap();
    while file.write_all(&[1; 100_000]).is_ok() {}
}

/// A client that repeatedly connects, sends the same line and disconnects. Dropping this value stops the client.
pub struct Insisting(Arc<AtomicBool>);

impl Insisting {
    pub fn start(addr: std::net::SocketAddr, line: &'static str, clients: usize, rest: Duration) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        for _ in 0..clients {
            let stopped = Arc::clone(&stop);
            std::thread::spawn(move || {
                while !stopped.load(Ordering::SeqCst) {
                    if let Ok(mut stream) = TcpStream::connect(addr) {
                        let _ = stream.write_all(line.as_bytes());
                        let _ = std::io::copy(&mut std::io::Read::take(&mut stream, 10), &mut std::io::sink());
                    }
                    std::thread::sleep(rest);
                }
            });
        }
        Self(stop)
    }
}

impl Drop for Insisting {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Repeatedly suspends and resumes a process with signals, until this value is dropped.
pub struct Hiccups {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Hiccups {
    pub fn start(pid: Pid, still: Duration, goes_on: Duration) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                for (signal, time) in [(Signal::STOP, still), (Signal::CONT, goes_on)] {
                    kill_process(pid, signal).unwrap();
                    std::thread::sleep(time);
                }
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for Hiccups {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        // Join the thread. Its last signal resumes the process, so the process does not stay suspended.
        self.thread.take().map(JoinHandle::join);
    }
}

/// Grows a file until this value is dropped: first by `first_mb` MB at once, then by `bytes_per_second`.
pub struct Filling(Arc<AtomicBool>);

impl Filling {
    pub fn start(path: PathBuf, first_mb: usize, bytes_per_second: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        std::thread::spawn(move || {
            let mut file = fs::File::create(path).unwrap();
            let part = vec![1; 1_000_000];
            (0..first_mb).for_each(|_| file.write_all(&part).unwrap());
            // The loop also ends when the volume is full.
            while !stopped.load(Ordering::SeqCst) && file.write_all(&part[..bytes_per_second / 4]).is_ok() {
                let _ = file.sync_data();
                std::thread::sleep(Duration::from_millis(250));
            }
        });
        Self(stop)
    }
}

impl Drop for Filling {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}
