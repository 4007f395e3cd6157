//! Defines what the operator and `kubectl kvs` share.

pub mod in_place;
pub mod layout;
