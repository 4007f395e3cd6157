//! Adapts requests to a leader that can't run programs, and that would store a key of another database as an ordinary
//! key.

use kvs_engine::{Action, Conversion, Error, Kind, Limits, Mutation, Operation, Work};

use crate::base::keys::check_operation;
use crate::base::level::Feature;

const OLD_MEMBER: Error = Feature::Databases.old_member();

/// The operation to send in place of `work`, and the conversion of its result; `None` if `work` can be sent unchanged.
pub(crate) fn adapt(work: &Work, limits: Limits) -> Option<(Operation, Conversion)> {
    let program = match work {
        Work::Operation(operation) => return may_put(operation).then(|| refuse(OLD_MEMBER, Box::new(|result| result))),
        Work::Program(program) => program,
    };
    let ((operation, convert), is_read_only) = (program.to_operation(), program.is_read_only());
    let convert: Conversion = Box::new(move |result| match result {
        // The leader treats only a plain get as safe to retry.
        Err(Error::OutcomeUnknown) if is_read_only => convert(Err(Error::NoLeader)),
        result => convert(result),
    });
    Some(match check_operation(&operation, limits) {
        Err(error) => refuse(error, convert),
        Ok(()) if may_put(&operation) => refuse(OLD_MEMBER, convert),
        Ok(()) => (operation, convert),
    })
}

/// An operation without effect keeps the place of a refused request in its batch.
fn refuse(error: Error, convert: Conversion) -> (Operation, Conversion) {
    (Operation::Batch(Vec::new()), Box::new(|_| convert(Err(error))))
}

/// Whether an operation may create a key outside of database 0.
fn may_put(operation: &Operation) -> bool {
    let needs_put = |key: &[u8]| Feature::of(key, Kind::String).is_some();
    match operation {
        Operation::Get { .. }
        | Operation::Remove { .. }
        | Operation::Take { .. }
        | Operation::Update { action: Action::Remove | Action::Expire { .. } | Action::ReadExpiry, .. } => false,
        Operation::Set { key, .. } | Operation::SetIf { key, .. } | Operation::Update { key, .. } => needs_put(key),
        Operation::Batch(all) => all.iter().any(|one| matches!(one, Mutation::Set { key, .. } if needs_put(key))),
        Operation::Transaction { operations, .. } => operations.iter().any(may_put),
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::database::stored_key;
    use kvs_engine::{Expected, Outcome};

    use super::*;

    #[test]
    fn an_increment_is_sent_only_in_database_0() {
        let adapted = |database| {
            let (key, action) = (stored_key(database, b"n").into_owned(), Action::Add { by: 1 });
            adapt(&Work::Operation(Operation::Update { key, condition: Expected::Anything, action }), Limits::default())
        };
        assert!(adapted(0).is_none());
        let (sent, convert) = adapted(1).unwrap();
        assert_eq!(sent, Operation::Batch(Vec::new()));
        assert_eq!(convert(Ok(Outcome::Done)).unwrap_err().to_string(), OLD_MEMBER.to_string());
    }
}
