//! Ends the program on SIGTERM and SIGINT if it is the first process of a container. The kernel ignores signals for
//! that process unless it has a handler. Other processes keep the default action, so that shells see the signal.
//!
//! Invariant: no signal is lost when the server takes over, because it listens before the thread of this module ends.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

/// Shells report an exit by a signal as the number of the signal plus this number.
const SIGNAL_EXIT_BASE: i32 = 128;

/// The thread that waits for a signal, and the sender whose drop ends that thread.
static WAITING: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>> = Mutex::new(None);

/// If this process has the id 1, makes SIGTERM and SIGINT end it at once, as they end any other process.
///
/// # Errors
/// Fails if the thread or the handlers can't be created.
pub fn exit_on_signals() -> io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let (mut terminate, mut interrupt) = {
        let _inside = runtime.enter();
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?)
    };
    let (sender, handed_over) = oneshot::channel();
    let wait = async move {
        let kind = tokio::select! {
            biased;
            _ = terminate.recv() => SignalKind::terminate(),
            _ = interrupt.recv() => SignalKind::interrupt(),
            _ = handed_over => return,
        };
        std::process::exit(SIGNAL_EXIT_BASE + kind.as_raw_value())
    };
    let thread = thread::Builder::new().name("kvs-signals".to_owned()).spawn(move || runtime.block_on(wait))?;
    *WAITING.lock().unwrap_or_else(PoisonError::into_inner) = Some((sender, thread));
    Ok(())
}

/// Ends the effect of [`exit_on_signals`]. The caller must already listen to both signals.
pub(super) fn hand_over() {
    let waiting = WAITING.lock().unwrap_or_else(PoisonError::into_inner).take();
    if let Some((sender, thread)) = waiting {
        drop(sender);
        // The thread returns no result.
        let _ = thread.join();
    }
}
