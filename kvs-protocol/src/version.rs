//! Provides the version of a program and the commit from which it was built.
//!
//! Invariant: the commit id is compiled only into each program's `main`, so a new id does not recompile the libraries.

use std::sync::{LazyLock, OnceLock};

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Records the commit id of this build. Call this first in `main`, with `option_env!("KVS_COMMIT")`. An empty value
/// counts as unset.
pub fn set_commit(commit: Option<&'static str>) {
    if let Some(commit) = commit.filter(|commit| !commit.is_empty()) {
        COMMIT.get_or_init(|| commit);
    }
}

/// The commit from which the program was built; `None` if the build did not name one.
#[must_use]
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// The version for `--version`, with the commit: `0.3.0 (1a2b3c4d5)`.
#[must_use]
pub fn long_version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| {
        let commit = commit().map(|commit| format!(" ({commit})")).unwrap_or_default();
        format!("{}{commit}", env!("CARGO_PKG_VERSION"))
    });
    &VERSION
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_follows_the_version() {
        set_commit(None);
        set_commit(Some(""));
        assert_eq!(commit(), None);
        set_commit(Some("1a2b3c4d5"));
        assert_eq!(commit(), Some("1a2b3c4d5"));
        assert_eq!(long_version(), concat!(env!("CARGO_PKG_VERSION"), " (1a2b3c4d5)"));
    }
}
