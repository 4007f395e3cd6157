//! Wraps the watch channel of tokio, which wakes its receivers in a random order. The wrapper wakes them in the order
//! in which they began to wait, so that a seed reproduces its history.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use futures::FutureExt as _;
use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use tokio::sync::watch;

pub(crate) struct OrderedWatch;

type Waiting = Arc<Mutex<Vec<Waker>>>;

pub(crate) struct Sender<T>(watch::Sender<T>, Waiting);
pub(crate) struct Receiver<T>(watch::Receiver<T>, Waiting);

impl Watch for OrderedWatch {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;
    type Ref<'a, T: Send + 'a> = watch::Ref<'a, T>;

    fn channel<T: Send + Sync>(value: T) -> (Sender<T>, Receiver<T>) {
        let ((sender, receiver), waiting) = (watch::channel(value), Waiting::default());
        (Sender(sender, Arc::clone(&waiting)), Receiver(receiver, waiting))
    }
}

impl<T> Sender<T> {
    /// The receivers run only after the current task, so the call may precede the change.
    fn wake_receivers(&self) {
        let waiting = std::mem::take(&mut *self.1.lock().unwrap());
        waiting.into_iter().for_each(Waker::wake);
    }
}

impl<T: Send + Sync> WatchSender<OrderedWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.wake_receivers();
        self.0.send(value).map_err(|error| SendError(error.0))
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.0.send_if_modified(modify);
        if is_modified {
            self.wake_receivers();
        }
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.0.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver(self.0.subscribe(), Arc::clone(&self.1))
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), Arc::clone(&self.1))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.wake_receivers();
    }
}

impl<T: Send + Sync> WatchReceiver<OrderedWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        poll_fn(|context| {
            if let Some(changed) = self.0.changed().now_or_never() {
                return Poll::Ready(changed.map_err(|_| RecvError(())));
            }
            let mut waiting = self.1.lock().unwrap();
            if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.0.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.0.borrow_and_update()
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), Arc::clone(&self.1))
    }
}
