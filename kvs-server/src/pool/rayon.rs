//! Runs jobs on rayon's work-stealing pool, and adds a limit on waiting jobs, which rayon lacks.

use std::sync::Arc;

use rayon::ThreadBuilder;

use super::running::Running;
use super::{Busy, Pool, PoolError, PoolFigures, PoolOptions};

/// A separate rayon pool, not the global one.
pub struct RayonPool {
    pool: rayon::ThreadPool,
    running: Arc<Running>,
}

impl Pool for RayonPool {
    fn with_options(options: PoolOptions) -> Result<Self, PoolError> {
        let builder = rayon::ThreadPoolBuilder::new().num_threads(options.threads as usize);
        let running = Running::new(options, usize::MAX)?;
        let start =
            |worker: ThreadBuilder| running.start_thread(format!("kvs-rayon-{}", worker.index()), |_| worker.run());
        Ok(Self { pool: builder.spawn_handler(start).build()?, running })
    }

    fn spawn<F: FnOnce() + Send + 'static>(&self, job: F) -> Result<(), Busy> {
        let admitted = self.running.admit()?;
        let running = Arc::clone(&self.running);
        self.pool.spawn_fifo(move || running.run(admitted, job));
        Ok(())
    }

    fn figures(&self) -> PoolFigures {
        self.running.figures(Some(self.pool.current_num_threads()))
    }

    fn shutdown(&self) {
        self.running.shutdown();
    }
}

impl Drop for RayonPool {
    /// Waits for the accepted jobs. Dropping the inner rayon pool then stops its idle threads.
    fn drop(&mut self) {
        self.shutdown();
    }
}
