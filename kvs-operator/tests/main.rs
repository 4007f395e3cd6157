//! The crate's integration tests, with one module for each subject. The modules form a single test binary, so that the
//! linker runs only once.

mod access;
mod apply;
mod backup;
mod bad_changes;
mod cases;
mod crd_document;
mod defaults;
mod fitting_in;
mod going_back;
mod golden;
mod group;
mod lost_parts;
mod old_release;
mod old_template;
mod pods;
mod previous;
mod reconcile;
mod reconcile_backups;
mod requests;
mod restore;
mod secrecy;
mod shards;
mod status;
mod support;
mod volumes;
