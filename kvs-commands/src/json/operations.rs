//! Converts requests about keys to operations of the engine.
//!
//! Invariant: relative expiry times become absolute here, so the engine stores only absolute times.

use kvs_engine::{Clock, Condition, ExpiryCondition, Mutation, Operation};
use kvs_protocol::{Action, Change, Expected, Expiry, Update, Verb};

/// The operation for a request; `None` for requests without specific keys, such as `scan`.
#[inline]
#[must_use]
pub fn operation_of(verb: Verb) -> Option<Operation> {
    Some(match verb {
        Verb::Get { key } => Operation::Get { key },
        Verb::Exists { key } | Verb::Length { key } => {
            Operation::Update { key, condition: kvs_engine::Expected::Anything, action: kvs_engine::Action::ReadLength }
        }
        Verb::Set { key, value } => Operation::Set { key, value },
        Verb::SetIf { key, value, condition, old } => {
            Operation::SetIf { key, value, condition: condition_of(condition), old }
        }
        Verb::Take { key } => Operation::Take { key },
        Verb::Remove { key } => Operation::Remove { key },
        Verb::Batch(changes) => batch(changes),
        Verb::Update(change) => update(*change),
        _ => return None,
    })
}

/// Builds the operation for a batch. If any change has a condition or an expiry, the operation is a transaction.
#[must_use]
pub fn batch(changes: Vec<Change>) -> Operation {
    if !changes.iter().any(|change| matches!(change, Change::Update(_))) {
        return Operation::Batch(changes.into_iter().filter_map(mutation).collect());
    }
    let mut conditions = Vec::new();
    let mut step = |change| match change {
        Change::Set { key, value } => Operation::Set { key, value },
        // In a batch, removing a missing key succeeds, whereas `Operation::Remove` would fail.
        Change::Remove { key } => update(Update { key, condition: Expected::Anything, action: Action::Remove }),
        Change::Update(mut change) => {
            let condition = std::mem::replace(&mut change.condition, Expected::Anything);
            if condition != Expected::Anything {
                conditions.push((change.key.clone(), expected(condition)));
            }
            update(*change)
        }
    };
    let operations = changes.into_iter().map(&mut step).collect();
    Operation::Transaction { conditions, operations, stops_at_error: false }
}

fn mutation(change: Change) -> Option<Mutation> {
    match change {
        Change::Set { key, value } => Some(Mutation::Set { key, value }),
        Change::Remove { key } => Some(Mutation::Remove { key }),
        Change::Update(_) => None,
    }
}

fn update(Update { key, condition, action }: Update) -> Operation {
    let action = match action {
        Action::Set { value, expiry } => kvs_engine::Action::Set { value, expiry: expiry_of(expiry) },
        Action::Remove => kvs_engine::Action::Remove,
        Action::Add { by } => kvs_engine::Action::Add { by },
        Action::Expire { expiry } => {
            kvs_engine::Action::Expire { expiry: expiry_of(expiry), condition: ExpiryCondition::Always }
        }
        Action::ReadExpiry => kvs_engine::Action::ReadExpiry,
    };
    Operation::Update { key, condition: expected(condition), action }
}

fn expected(condition: Expected) -> kvs_engine::Expected {
    match condition {
        Expected::Anything => kvs_engine::Expected::Anything,
        Expected::Missing => kvs_engine::Expected::Missing,
        Expected::Present => kvs_engine::Expected::Present,
        Expected::Value(value) => kvs_engine::Expected::Value(value),
    }
}

fn expiry_of(expiry: Expiry) -> kvs_engine::Expiry {
    match expiry {
        Expiry::Never => kvs_engine::Expiry::Never,
        Expiry::At(time) => kvs_engine::Expiry::At(time.saturating_add(Clock::default().lead_ms())),
        Expiry::After(time) => kvs_engine::Expiry::At(Clock::default().now().saturating_add(time)),
    }
}

const fn condition_of(condition: kvs_protocol::Condition) -> Condition {
    match condition {
        kvs_protocol::Condition::Always => Condition::Always,
        kvs_protocol::Condition::Missing => Condition::Missing,
        kvs_protocol::Condition::Present => Condition::Present,
    }
}
