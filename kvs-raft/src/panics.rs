//! Makes a panic on the Raft thread the fatal error of its member, so that the process exits.
//!
//! openraft runs several tasks, and the runtime only drops a task that panics. The member would then stay up without
//! replicating. A panic hook is the one place that sees the panics of all tasks.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Mutex, Once, Weak};
use std::thread::{self, ThreadId};

use kvs_engine::{Error, Result};

use crate::base::lock::Lock as _;
use crate::storage::local_state::LocalState;

/// The member of each Raft thread of this process.
static MEMBERS: Mutex<Vec<(ThreadId, Weak<LocalState>)>> = Mutex::new(Vec::new());

thread_local! {
    /// Whether this thread is inside of [`catch`].
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
}

/// Calls the code of a program. A panic in that code fails only its request, even on the Raft thread.
pub(crate) fn catch<T>(call: impl FnOnce() -> T) -> Result<T> {
    let was_catching = IS_CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(call));
    IS_CATCHING.set(was_catching);
    result.map_err(|_| Error::io("running a command", std::io::Error::other("it has panicked; report this bug")))
}

/// Fails `local` if the current thread panics. The existing panic hook still runs.
pub(crate) fn fail_on_panic(local: &Arc<LocalState>) {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let existing = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            existing(panic);
            if IS_CATCHING.get() {
                return;
            }
            let members = MEMBERS.locked();
            let own = members.iter().find(|(thread, _)| *thread == thread::current().id());
            if let Some(local) = own.and_then(|(_, local)| local.upgrade()) {
                // The message of a panic may quote data, so only the location goes into the error.
                let location = panic.location().map(ToString::to_string).unwrap_or_default();
                let cause = format!("a panic at {location}; restart the server, and report this bug");
                local.fail(Error::io("the replication has stopped", std::io::Error::other(cause)));
            }
        }));
    });
    let mut members = MEMBERS.locked();
    members.retain(|(_, local)| local.strong_count() > 0);
    members.push((thread::current().id(), Arc::downgrade(local)));
}
