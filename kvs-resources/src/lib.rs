//! The custom resources of Aryavarth KVS, and everything else that both the operator and `kubectl kvs` depend on: the
//! names of objects, the reasons of conditions, the pods that work beside a store, and the view of a group.
//!
//! Invariant: this crate performs no I/O.

#![forbid(unsafe_code)]

pub mod advice;
pub mod crd;
pub mod group;
pub mod image;
pub mod names;
pub mod pod_layout;
pub mod pods;
pub mod quantity;
pub mod reasons;
