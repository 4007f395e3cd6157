//! Defines the forms in which members exchange a vote request and the response to an append, and converts them to and
//! from the types of openraft. Those types have other fields, which members of earlier versions would ignore or refuse.

use openraft::raft::{AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};

use crate::storage::types::{LogId, Types, Vote};

/// A request for a vote or a pre-vote.
#[derive(Serialize, Deserialize)]
pub(crate) struct Candidacy {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    /// Whether the leader of the previous term has asked the candidate to take over.
    #[serde(default)]
    pub(crate) leadership_transfer: bool,
}

impl From<VoteRequest<Types>> for Candidacy {
    fn from(VoteRequest { vote, last_log_id, leadership_transfer_from }: VoteRequest<Types>) -> Self {
        Self { vote, last_log_id, leadership_transfer: leadership_transfer_from.is_some() }
    }
}

impl Candidacy {
    /// The request for a receiver whose vote is `own`. A transfer overrides the receiver's lease only if it names the
    /// receiver's leader. A term has one leader, so the term of the candidate identifies the leader that asked it.
    pub(crate) fn into_request(self, own: Option<Vote>) -> VoteRequest<Types> {
        let Self { vote, last_log_id, leadership_transfer } = self;
        let has_asked =
            |own: &Vote| leadership_transfer && own.is_committed() && own.leader_id().term + 1 == vote.leader_id().term;
        VoteRequest { vote, last_log_id, leadership_transfer_from: own.filter(has_asked) }
    }
}

/// The response to an append.
#[derive(Serialize, Deserialize)]
pub(crate) enum Appended {
    Success,
    /// The receiver lacks the entry before those of the request.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for Appended {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl Appended {
    /// The result of a request whose entries follow `before` and end with `last`. Returns `None` for a conflict at the
    /// start of the log, which a correct member never reports.
    pub(super) fn into_result(self, before: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::Conflict => Err(AppendError::Conflict { log_id: before?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_previous_leader() {
        let asked_by = |leadership_transfer, own| {
            let candidacy = Candidacy { vote: Vote::new(5, 2), last_log_id: None, leadership_transfer };
            candidacy.into_request(Some(own)).leadership_transfer_from
        };
        let leader = Vote::new_committed(4, 1);
        assert_eq!(asked_by(true, leader), Some(leader));
        assert_eq!(asked_by(false, leader), None);
        for own in [Vote::new(4, 3), Vote::new_committed(3, 1), Vote::new_committed(5, 3)] {
            assert_eq!(asked_by(true, own), None);
        }
    }

    #[test]
    fn a_higher_vote_keeps_its_form() {
        let text = serde_json::to_string(&Appended::HigherVote(Vote::new(2, 7))).unwrap();
        assert_eq!(text, r#"{"HigherVote":{"leader_id":{"term":2,"voted_for":7},"committed":false}}"#);
    }
}
