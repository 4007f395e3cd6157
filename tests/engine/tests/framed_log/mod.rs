//! Tests of the standalone log: appending, reading, truncating, purging, and a crash at every point.

mod appending;
mod crashes;
mod fixture;
mod model;
mod reading;
mod truncating;
