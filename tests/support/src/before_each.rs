//! A memory engine that calls a hook before each operation.

use std::sync::Arc;

use kvs_engine::{Backend, Completion, KvsEngine as _, MemoryEngine, Operation};

use crate::double::{Double, Doubled};

/// Called with each operation before it is applied. May block or panic.
type Hook = dyn Fn(&Operation) + Send + Sync;

/// A memory engine with a hook before each operation.
#[derive(Clone)]
pub struct BeforeEach {
    inner: MemoryEngine,
    hook: Arc<Hook>,
}

impl BeforeEach {
    pub fn engine(hook: impl Fn(&Operation) + Send + Sync + 'static) -> Doubled<Self> {
        Doubled(Self { inner: MemoryEngine::default(), hook: Arc::new(hook) })
    }
}

impl Double for BeforeEach {
    fn inner(&self) -> &dyn Backend {
        &self.inner
    }

    fn submit(&self, operation: Operation, completion: Completion) {
        (self.hook)(&operation);
        self.inner.submit(operation, completion);
    }
}
