//! Reads and parses the YAML configuration file.
//!
//! Invariant: an error names the file, and the line and column if the YAML parser reports them. It quotes no text
//! that could not be parsed, because a user may have named a file with secrets.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;

use kvs_protocol::config::ServerConfig;
use kvs_protocol::secrets::{file_name, without_input};
use kvs_protocol::yaml;

use super::files::{is_pipe, read_again, read_bounded, text_of};
use super::protections;
use crate::error::ServerError;

/// A configuration file.
#[derive(Debug, Clone)]
pub(super) struct ConfigFile {
    pub(super) path: PathBuf,
    /// The cached content of a file that can be read only once, such as a pipe; `None` for other files. Errors are
    /// cached too. Otherwise, after a "too long" error, a second read would mistake the rest of the pipe for the whole
    /// file.
    piped: OnceLock<Option<Result<String, String>>>,
}

impl ConfigFile {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, piped: OnceLock::new() }
    }

    /// Reads and parses the file. `is_overridden` says whether a flag or a variable replaces the setting with a path.
    pub(super) fn read(&self, is_overridden: impl Fn(&str) -> bool) -> Result<ServerConfig, ServerError> {
        let text = self.text().map_err(|cause| self.error(cause))?;
        let config = ServerConfig::from_yaml(&text).map_err(|error| {
            let cause = without_input(&error).replace('\n', " ");
            // The parser's message omits the position if the error is at the beginning of the file.
            let is_at_start = error.location().is_some_and(|place| (place.line(), place.column()) == (1, 1));
            let place = if is_at_start { " at line 1 column 1" } else { "" };
            self.error(format!("{cause}{place}{}", yaml::advice(&text)))
        })?;
        protections::check_file(&text, is_overridden).map(|()| config).map_err(|cause| self.error(cause))
    }

    /// Finds the setting `terminationLog` without parsing the YAML, so that even a syntax error can be written to the
    /// termination log. Recognizes only an unindented line `terminationLog: PATH`, as the operator writes it.
    pub(super) fn termination_log(&self) -> Option<PathBuf> {
        let text = self.text().ok()?;
        let value = text.lines().find_map(|line| line.strip_prefix("terminationLog:"))?;
        serde_yaml::from_str::<String>(value).ok().filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    /// The content of the file, or the reason why it can't be read.
    fn text(&self) -> Result<String, String> {
        let piped = self.piped.get_or_init(|| is_pipe(&self.path).then(|| to_text(read_bounded(&self.path))));
        piped.clone().unwrap_or_else(|| to_text(read_again(&self.path)))
    }

    /// The error for a mistake in this file.
    pub(super) fn error(&self, cause: impl Display) -> ServerError {
        ServerError::Configuration(format!("{}: {cause}", file_name(&self.path)))
    }
}

fn to_text(bytes: io::Result<impl AsRef<[u8]>>) -> Result<String, String> {
    let text = text_of(bytes.map_err(|error| error.to_string())?.as_ref())?;
    yaml::check_limits(&text)?;
    Ok(text.as_str().to_owned())
}
