//! Encodes the engine's own [programs](Program), which a member that has just lost the leadership forwards to its
//! successor: evictions, and the removal of expired fields, flushed keys, journals and trash.

use std::any::Any;

use serde_json::value::RawValue;

use crate::collection::{Retire, Sweep, Trim};
use crate::execution::cache::{Evict, Unexpiring};
use crate::execution::flush_step::FlushStep;
use crate::execution::program::Program;

/// `None` for a program of another crate.
#[must_use]
pub fn to_json(program: &dyn Program) -> Option<Box<RawValue>> {
    let program: &dyn Any = program;
    None.or_else(|| program.downcast_ref().map(Evict::to_json))
        .or_else(|| program.downcast_ref().map(Trim::to_json))
        .or_else(|| program.downcast_ref().map(FlushStep::to_json))
        .or_else(|| program.downcast_ref().map(Retire::to_json))
        .or_else(|| program.downcast_ref().map(Sweep::to_json))
}

/// The inverse of [`to_json`].
#[must_use]
pub fn from_json(json: &RawValue, unexpiring: &Unexpiring) -> Option<Box<dyn Program>> {
    fn boxed(program: impl Program) -> Box<dyn Program> {
        Box::new(program)
    }
    None.or_else(|| Evict::from_json(json, unexpiring).map(boxed))
        .or_else(|| Trim::from_json(json).map(boxed))
        .or_else(|| FlushStep::from_json(json).map(boxed))
        .or_else(|| Retire::from_json(json).map(boxed))
        .or_else(|| Sweep::from_json(json).map(boxed))
}
