//! Distributes independent tasks to a few threads. Each call starts its own threads and joins them before it returns.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, Builder, available_parallelism};

/// The maximum number of threads. With more threads, memory access becomes the bottleneck.
const MAX_THREADS: usize = 4;

/// How many threads work in parallel on this machine.
pub(crate) fn threads() -> usize {
    // The concurrency model tests use one thread here, because more threads would multiply the schedules to explore.
    if cfg!(shuttle) { 1 } else { available_parallelism().map_or(1, |count| count.get().min(MAX_THREADS)) }
}

/// Distributes the task numbers `0..count` to `threads` threads, including the calling thread. Each thread calls `work`
/// once, with an iterator over that thread's task numbers. If one thread fails, the others get no more numbers. If some
/// threads can't be started, the remaining threads do all the work.
///
/// # Errors
/// The error of a failed thread. If several threads fail, the calling thread's error takes priority.
pub(crate) fn share<E: Send>(
    count: usize,
    threads: usize,
    work: impl Fn(&mut dyn Iterator<Item = usize>) -> Result<(), E> + Sync,
) -> Result<(), E> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut numbers =
            std::iter::from_fn(|| Some(next.fetch_add(1, Ordering::Relaxed)).filter(|next| *next < count));
        work(&mut numbers).inspect_err(|_| next.store(count, Ordering::Relaxed))
    };
    thread::scope(|scope| {
        let others: Vec<_> =
            (1..threads.min(count)).filter_map(|_| Builder::new().spawn_scoped(scope, work).ok()).collect();
        others
            .into_iter()
            .fold(work(), |done, other| done.and(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn each_task_runs_exactly_once() {
        for threads in [1, 3] {
            for count in [0, 1, 100] {
                let done = Mutex::new(BTreeSet::new());
                let work = |numbers: &mut dyn Iterator<Item = usize>| {
                    for number in numbers {
                        assert!(done.lock().unwrap().insert(number), "{number} was returned twice");
                    }
                    Ok::<(), ()>(())
                };
                share(count, threads, work).unwrap();
                assert!(done.into_inner().unwrap().into_iter().eq(0..count), "{threads} threads, {count} tasks");
            }
        }
    }

    #[test]
    fn an_error_stops_all_threads() {
        let result = share(usize::MAX / 2, 3, |numbers| {
            for number in numbers {
                if number == 7 {
                    return Err(number);
                }
            }
            Ok(())
        });
        assert_eq!(result, Err(7));
    }
}
