//! Handles SIGINT (Ctrl-C), SIGTERM and SIGHUP (a closed terminal). Each ends the program at once, with exit code 130,
//! 143 or 129. Only at the prompt on a terminal, SIGINT cancels the current line instead. A command that must clean up
//! can defer the first signal with [`DeferredSignals`].
//!
//! Invariants: the signals have a handler, because the kernel ignores a signal without one for process 1 of a
//! container. A separate thread waits for them, so they work while the command is blocked, for example on a full pipe.
//! After a signal, the server may still apply a request that was already sent. Under `nohup`, SIGHUP stays ignored.

use std::io::{self, IsTerminal as _};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, SetOnce};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::error::Error;
use crate::output::{self, Output};

/// The exit code after SIGTERM, as a shell reports it for a process without a handler.
pub(crate) const TERMINATED: u8 = 143;
/// The exit code after SIGHUP.
const HUNG_UP: u8 = 129;
/// The exit code after SIGINT.
const INTERRUPTED: u8 = 130;
/// The time limit for the last output, which can block.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);
/// Turns off the bracketed paste mode of the line editor, and ends the line.
const LEAVE_EDITOR: &[u8] = b"\x1b[?2004l\n";

/// The mode of the terminal before the prompt opened; unset if there is no prompt on a terminal.
static PROMPT_TERMINAL: OnceLock<Termios> = OnceLock::new();
/// Announces Ctrl-C to the prompt.
static CANCELLED: Notify = Notify::const_new();
/// Whether a [`DeferredSignals`] exists.
static DEFERS: AtomicBool = AtomicBool::new(false);
/// The exit code of the signal that was deferred.
static DEFERRED: SetOnce<u8> = SetOnce::const_new();

/// Installs the handlers. `format` is the format of the message after SIGINT.
pub(crate) fn handle_signals(format: Output) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let context = runtime.enter();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = if is_hangup_ignored() { None } else { Some(signal(SignalKind::hangup())?) };
    drop(context);
    let wait = async move {
        let code = loop {
            let code = tokio::select! {
                _ = terminate.recv() => TERMINATED,
                _ = interrupt.recv() => INTERRUPTED,
                Some(()) = async { hangup.as_mut()?.recv().await } => HUNG_UP,
            };
            if code == INTERRUPTED && PROMPT_TERMINAL.get().is_some() {
                CANCELLED.notify_waiters();
            } else if !DEFERS.load(Ordering::SeqCst) {
                break code;
            } else if DEFERRED.set(code).is_err() && code != HUNG_UP {
                // Only a user's second signal ends the clean-up. A closed terminal and its shell each send SIGHUP.
                break code;
            }
        };
        let _ = timeout(LAST_OUTPUT_TIMEOUT, spawn_blocking(move || finish_output(code, format))).await;
        std::process::exit(code.into())
    };
    std::thread::Builder::new().name("signals".into()).spawn(move || runtime.block_on(wait)).map(drop)
}

/// Whether the program was started with SIGHUP ignored, as by `nohup`. Without `/proc`, only a terminal on standard
/// error rules that out.
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.map_or_else(|| !io::stderr().is_terminal(), |mask| mask & 1 == 1)
}

/// Reports an interruption, and leaves the terminal usable for the shell.
fn finish_output(code: u8, format: Output) {
    output::clear_redrawn();
    if let Some(mode) = PROMPT_TERMINAL.get() {
        // The program is about to exit, so a failure can't be handled.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, mode);
        let _ = output::is_redrawable(&io::stdout()).then(|| output::write(&[LEAVE_EDITOR]));
    } else if code == INTERRUPTED {
        output::print_error(&Error::Interrupted, format);
    }
}

/// Declares that the prompt uses the terminal from now on, so Ctrl-C only cancels [`interruptible`] work.
pub(crate) fn enter_prompt() -> io::Result<()> {
    let mode = tcgetattr(io::stdin())?;
    PROMPT_TERMINAL.get_or_init(|| mode);
    Ok(())
}

/// Runs `work` until it completes or the user presses Ctrl-C at the prompt.
pub(crate) async fn interruptible<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::select! {
        result = work => result,
        () = CANCELLED.notified() => Err(Error::Interrupted),
    }
}

/// While this value exists, the first signal only cancels [`Self::interruptible`] work, so that the command can delete
/// what it created. A second SIGINT or SIGTERM ends the program at once.
pub(crate) struct DeferredSignals(&'static SetOnce<u8>);

impl DeferredSignals {
    pub(crate) fn begin() -> Self {
        DEFERS.store(true, Ordering::SeqCst);
        Self(&DEFERRED)
    }

    pub(crate) fn has_arrived(&self) -> bool {
        self.0.initialized()
    }

    /// Waits for the first signal.
    pub(crate) async fn arrival(&self) {
        self.0.wait().await;
    }

    /// Runs `work` until it completes or a signal arrives. After an earlier signal, `work` does not start.
    pub(crate) async fn interruptible<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        tokio::select! {
            biased;
            code = self.0.wait() => match *code {
                INTERRUPTED => Err(Error::Interrupted),
                code => Err(Error::Reported(code)),
            },
            result = work => result,
        }
    }
}

impl Drop for DeferredSignals {
    fn drop(&mut self) {
        DEFERS.store(false, Ordering::SeqCst);
    }
}
