//! Tells the kernel that a thread can wait for its turn on the CPU.
//!
//! Invariant: this affects only speed, so a refusal of the kernel is ignored.

use std::cell::Cell;

thread_local! {
    static IS_PATIENT: Cell<bool> = const { Cell::new(false) };
}

/// From now on, waking this thread does not interrupt a running one. The thread keeps its share of the CPU.
///
/// Call it on threads that wait for the disk and hold no locks. Otherwise, the thread that serves the clients queues
/// behind all of them, and a request for a cached key waits for milliseconds.
pub fn make_thread_patient() {
    if !IS_PATIENT.replace(true) {
        #[expect(unsafe_code, reason = "no dependency wraps this call")]
        // SAFETY: the parameters are plain numbers, for which zero is valid. The call only reads them.
        unsafe {
            libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_BATCH, &std::mem::zeroed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nice value and the scheduling policy of this thread, which are the fields 19 and 41 of its status.
    fn policy() -> [i32; 2] {
        let status = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        [19, 41].map(|field| status.rsplit_once(") ").unwrap().1.split(' ').nth(field - 3).unwrap().parse().unwrap())
    }

    #[test]
    fn only_the_calling_thread_becomes_patient_and_it_keeps_its_priority() {
        let before = policy();
        let patient = std::thread::spawn(|| {
            make_thread_patient();
            policy()
        });
        assert_eq!((patient.join().unwrap(), policy()), ([before[0], libc::SCHED_BATCH], before));
    }
}
