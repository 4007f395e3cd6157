//! Reads and parses the YAML configuration file.
//!
//! Invariant: an error names the file, and the line and column if the YAML parser reports them.

use std::fmt::Display;
use std::path::PathBuf;

use kvs_protocol::config::ServerConfig;

use super::files::{PipeCache, text_of};
use crate::error::ServerError;

/// A configuration file.
#[derive(Debug, Clone)]
pub(super) struct ConfigFile {
    pub(super) path: PathBuf,
    cache: PipeCache,
}

impl ConfigFile {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, cache: PipeCache::default() }
    }

    /// Reads and parses the file.
    pub(super) fn read(&self) -> Result<ServerConfig, ServerError> {
        let bytes = self.cache.read(&self.path).map_err(|error| self.error(error))?;
        let text = text_of(&bytes).ok_or_else(|| self.error("is not UTF-8; save it as UTF-8 text"))?;
        ServerConfig::from_yaml(text).map_err(|error| {
            let cause = error.to_string().replace('\n', " ");
            // The parser omits the position if it is the beginning of the file.
            let is_at_start = error.location().is_some_and(|place| (place.line(), place.column()) == (1, 1));
            self.error(if is_at_start { cause + " at line 1 column 1" } else { cause })
        })
    }

    /// Finds the setting `terminationLog` without parsing the whole file, so that even a syntax error can be written to
    /// that log. Recognizes only the form that the operator writes.
    pub(super) fn termination_log(&self) -> Option<PathBuf> {
        let bytes = self.cache.read(&self.path).ok()?;
        let value = text_of(&bytes)?.lines().find_map(|line| line.strip_prefix("terminationLog:"))?;
        serde_yaml::from_str::<String>(value).ok().filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    /// The error for a mistake in this file.
    pub(super) fn error(&self, cause: impl Display) -> ServerError {
        ServerError::Configuration(format!("{}: {cause}", self.path.display()))
    }
}
