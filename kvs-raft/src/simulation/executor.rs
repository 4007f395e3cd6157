//! Runs the tasks of a simulation on one thread, with a virtual clock.
//!
//! Invariant: the order of events depends only on the tasks. They run in the order in which they were woken. When no
//! task can run, the clock jumps to the next timer. Timers with the same deadline expire in the order of creation.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::future::BoxFuture;

/// The clock starts here, so that a member can subtract a timeout from the time.
const START: Instant = Instant(Duration::from_secs(1_000_000));
/// The id of the future that [`block_on`] runs.
const MAIN: u64 = 0;

/// The ids of the tasks that can run.
type Runnable = Arc<Mutex<VecDeque<u64>>>;

thread_local! {
    static NOW: Cell<Instant> = const { Cell::new(START) };
    /// The last id of a task or a timer.
    static LAST_ID: Cell<u64> = const { Cell::new(MAIN) };
    static RUNNABLE: RefCell<Runnable> = RefCell::default();
    static TASKS: RefCell<BTreeMap<u64, (BoxFuture<'static, ()>, Waker)>> = RefCell::default();
    static TIMERS: RefCell<BTreeMap<(Instant, u64), Waker>> = RefCell::default();
}

fn next_id() -> u64 {
    LAST_ID.replace(LAST_ID.get() + 1) + 1
}

struct TaskWaker {
    id: u64,
    runnable: Runnable,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let mut runnable = self.runnable.lock().unwrap();
        if !runnable.contains(&self.id) {
            runnable.push_back(self.id);
        }
    }
}

/// Queues a task for its first poll, and returns its waker.
fn schedule(id: u64) -> Waker {
    let waker = Waker::from(Arc::new(TaskWaker { id, runnable: RUNNABLE.with_borrow(Arc::clone) }));
    waker.wake_by_ref();
    waker
}

pub(super) fn spawn(work: impl Future<Output = ()> + Send + 'static) {
    let id = next_id();
    TASKS.with_borrow_mut(|tasks| tasks.insert(id, (Box::pin(work), schedule(id))));
}

/// Runs `main` and the tasks that it spawns. Drops the remaining tasks when `main` ends.
pub(super) fn block_on<T>(main: impl Future<Output = T>) -> T {
    let (_tasks, runnable) = (DropTasks, Runnable::default());
    NOW.set(START);
    RUNNABLE.set(Arc::clone(&runnable));
    let (mut main, main_waker) = (pin!(main), schedule(MAIN));
    loop {
        let next = runnable.lock().unwrap().pop_front();
        match next {
            Some(MAIN) => {
                if let Poll::Ready(result) = main.as_mut().poll(&mut Context::from_waker(&main_waker)) {
                    return result;
                }
            }
            Some(id) => poll_task(id),
            None => advance_clock(),
        }
    }
}

fn poll_task(id: u64) {
    // The task is outside of the map while it runs, because it may spawn other tasks.
    if let Some((mut work, waker)) = TASKS.with_borrow_mut(|tasks| tasks.remove(&id))
        && work.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()
    {
        TASKS.with_borrow_mut(|tasks| tasks.insert(id, (work, waker)));
    }
}

fn advance_clock() {
    TIMERS.with_borrow_mut(|timers| {
        let (&(deadline, _), _) = timers.first_key_value().expect("deadlock: all tasks wait, and none for a timer");
        NOW.set(deadline);
        while let Some(timer) = timers.first_entry().filter(|timer| timer.key().0 == deadline) {
            timer.remove().wake();
        }
    });
}

/// Drops all tasks, also if the test panics.
struct DropTasks;

impl Drop for DropTasks {
    fn drop(&mut self) {
        while let Some(task) = TASKS.with_borrow_mut(BTreeMap::pop_first) {
            drop(task);
        }
        TIMERS.take();
    }
}

/// A timer, which consists of its deadline and its id.
pub(crate) struct Sleep((Instant, u64));

pub(super) fn sleep(duration: Duration) -> Sleep {
    sleep_until(NOW.get() + duration)
}

pub(super) fn sleep_until(deadline: Instant) -> Sleep {
    Sleep((deadline, next_id()))
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.0.0 <= NOW.get() {
            return Poll::Ready(());
        }
        TIMERS.with_borrow_mut(|timers| timers.insert(self.0, context.waker().clone()));
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        TIMERS.with_borrow_mut(|timers| timers.remove(&self.0));
    }
}

/// Work with a deadline. Work that is ready succeeds, even after the deadline.
pub(crate) struct Timeout<F> {
    work: Pin<Box<F>>,
    timer: Sleep,
}

pub(super) fn timeout<F>(timer: Sleep, work: F) -> Timeout<F> {
    Timeout { work: Box::pin(work), timer }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.work.as_mut().poll(context) {
            Poll::Ready(result) => Poll::Ready(Ok(result)),
            Poll::Pending => Pin::new(&mut self.timer).poll(context).map(|()| Err("timed out")),
        }
    }
}

/// A time of the virtual clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(Duration);

impl openraft::Instant for Instant {
    fn now() -> Self {
        NOW.get()
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}
