//! Manages the group: its founding, its membership, its elections, and the repair of a member. Also reports its state.

pub(crate) mod clocks;
pub(crate) mod copied;
pub(crate) mod damage;
pub(crate) mod election;
pub(crate) mod founding;
pub(crate) mod hand_over;
pub(crate) mod health;
pub(crate) mod log_compaction;
pub(crate) mod log_erasure;
pub(crate) mod membership;
pub(crate) mod missing_files;
pub(crate) mod rebuild;
pub(crate) mod recover;
pub(crate) mod repair;
pub(crate) mod status;
pub(crate) mod subscribers;
pub(crate) mod view;
