//! Names the oldest release of the server that this release's client and operator work with.

/// The version of a release, such as `1.2.3`. Versions compare as numbers.
pub use semver::Version as Release;

/// The previous release. Programs refuse an older server before they change anything.
pub const OLDEST_RELEASE: Release = Release::new(0, 10, 0);
