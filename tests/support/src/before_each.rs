//! A memory engine that calls a hook before each operation.

use std::sync::Arc;

use kvs_engine::{Completion, Error, KvsEngine, MemoryEngine, Operation, Page, Result, Scan, Stats};

/// Called with each operation before it is applied. May block or panic.
type Hook = dyn Fn(&Operation) + Send + Sync;

/// A memory engine with a hook before each operation.
#[derive(Clone)]
pub struct BeforeEach {
    inner: MemoryEngine,
    hook: Arc<Hook>,
}

impl BeforeEach {
    pub fn new(hook: impl Fn(&Operation) + Send + Sync + 'static) -> Self {
        Self { inner: MemoryEngine::default(), hook: Arc::new(hook) }
    }
}

impl KvsEngine for BeforeEach {
    const NAME: &'static str = "before-each";

    fn submit(&self, operation: Operation, completion: Completion) {
        (self.hook)(&operation);
        self.inner.submit(operation, completion);
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        self.inner.scan(scan)
    }

    fn stats(&self) -> Stats {
        self.inner.stats()
    }

    fn flush(&self) -> Result<()> {
        Ok(())
    }

    fn close(&self) -> Result<()> {
        self.inner.close()
    }

    fn fatal(&self) -> Option<Error> {
        None
    }
}
