//! Reads and parses the YAML configuration file.
//!
//! Invariant: an error names the file, and the line and column if the YAML parser reports them.

use std::path::{Path, PathBuf};

use kvs_protocol::config::ServerConfig;

use super::Settings;
use super::files::{PipeCache, text_of};
use crate::error::ServerError;

/// A parsed configuration file.
#[derive(Debug, Default)]
pub(crate) struct ConfigFile {
    path: PathBuf,
    pub(crate) config: ServerConfig,
}

impl ConfigFile {
    /// Reads a file. `cache` keeps the content if the file can be read only once.
    ///
    /// # Errors
    /// [`ServerError::Configuration`] names the file, what is wrong and where.
    pub(crate) fn read(path: &Path, cache: &PipeCache) -> Result<Self, ServerError> {
        let wrong = |cause: &str| ServerError::Configuration(format!("{}: {cause}", path.display()));
        let bytes = cache.read(path).map_err(|error| wrong(&error.to_string()))?;
        let text = text_of(&bytes).ok_or_else(|| wrong("is not UTF-8; save it as UTF-8 text"))?;
        let config = ServerConfig::from_yaml(text).map_err(|error| {
            let cause = error.to_string().replace('\n', " ");
            // The parser omits the position if it is the beginning of the file.
            match error.location().filter(|_| !cause.contains(" at line ")) {
                Some(place) => wrong(&format!("{cause} at line {} column {}", place.line(), place.column())),
                None => wrong(&cause),
            }
        })?;
        Ok(Self { path: path.to_owned(), config })
    }

    /// Finds the setting `terminationLog` without parsing the whole file, so that even a syntax error can be written to
    /// that log. Recognizes only the form that the operator writes.
    pub(crate) fn termination_log(path: &Path, cache: &PipeCache) -> Option<PathBuf> {
        let bytes = cache.read(path).ok()?;
        let value = text_of(&bytes)?.lines().find_map(|line| line.strip_prefix("terminationLog:"))?;
        serde_yaml::from_str::<String>(value).ok().filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    /// Adds the file name to an error, if the mistake is in the file.
    pub(crate) fn with_file_name(&self, error: ServerError) -> ServerError {
        let cause = error.to_string();
        let is_in_file = Settings::from_config(self.config.clone()).is_err_and(|found| found.to_string() == cause);
        if !is_in_file || self.path.as_os_str().is_empty() {
            return error;
        }
        ServerError::Configuration(format!("{}: {cause}", self.path.display()))
    }
}
