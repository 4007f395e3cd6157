//! Reads the input of commands: a value from its argument, from a file (`@FILE`) or from standard input (`-`), and
//! lines of text (see `lines`).
//!
//! Invariants: the bytes of a value are not changed, and a final newline is kept. Reading never blocks the runtime's
//! thread. If a value exceeds the largest size that a server can accept, the client stops reading and refuses the
//! value. A notice reports each value that is not its argument, because a script may have meant `-` or `@name` as text.

mod decode;
mod lines;

use std::ffi::{OsStr, OsString};
use std::io::IsTerminal as _;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::Path;

use kvs_protocol::limits::HIGHEST_MAX_VALUE_BYTES;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::error::{Error, cannot_read};
use crate::output::print_info;

pub(crate) use decode::{decoded, is_rdb};
pub(crate) use lines::{Lines, MAX_LINE_BYTES, Position};

/// Whether a command can read standard input.
pub(crate) enum Input {
    Available,
    /// The command has already read the input for an earlier `-` argument.
    Consumed,
    /// The prompt reads its commands from the input.
    Prompt,
}

impl Input {
    /// Opens standard input, at most once.
    fn take(&mut self) -> Result<File, Error> {
        let conflict = match std::mem::replace(self, Self::Consumed) {
            Self::Available => return standard_input(),
            Self::Consumed => "batch: only one value can be `-`, standard input",
            Self::Prompt => "the commands come from standard input; name a file or a value instead",
        };
        Err(Error::Usage(conflict.into()))
    }

    /// Reads standard input line by line.
    pub(crate) async fn lines(mut self) -> Result<Lines, Error> {
        Ok(Lines::new(self.take()?.into_std().await, INPUT_NAME.to_owned()))
    }
}

/// Reads the value that an argument names. With `literal`, the argument is always the value itself.
pub(crate) async fn value(argument: OsString, literal: bool, input: &mut Input) -> Result<Vec<u8>, Error> {
    let (file, name) = match argument.as_bytes() {
        b"-" if !literal => {
            let file = input.take()?;
            if std::io::stdin().is_terminal() {
                print_info("type the value, then Ctrl-D");
            }
            (file, INPUT_NAME.into())
        }
        [b'@', path @ ..] if !literal => {
            let path = OsStr::from_bytes(path);
            let name = path.to_string_lossy();
            // The user may have meant `@name` as literal text, so the error mentions `--literal`.
            let hint = "@FILE reads the value from a file, so add --literal to store the text itself";
            let file = File::open(path).await.map_err(|error| format!("cannot read '{name}': {error}; {hint}"));
            (file.map_err(Error::Data)?, name)
        }
        _ => return Ok(argument.into_vec()),
    };
    let value = read_bounded(file, &name).await?;
    let (bytes, argument) = (value.len(), argument.display());
    print_info(&format!("read the value from {name} ({bytes} bytes); --literal stores '{argument}' itself"));
    Ok(value)
}

/// The name that error messages use for standard input.
const INPUT_NAME: &str = "standard input";

/// Standard input as a separate file handle, which is read on a blocking thread.
fn standard_input() -> Result<File, Error> {
    let duplicate = std::io::stdin().as_fd().try_clone_to_owned();
    let duplicate = duplicate.map_err(|error| cannot_read(INPUT_NAME, &error))?;
    Ok(File::from_std(std::fs::File::from(duplicate)))
}

/// Opens a file, or standard input if the name is `-`. Also returns a name for use in error messages.
pub(crate) async fn open(path: &Path) -> Result<(File, String), Error> {
    if path == Path::new("-") {
        return Ok((standard_input()?, INPUT_NAME.to_owned()));
    }
    let name = path.display().to_string();
    let file = File::open(path).await.map_err(|error| cannot_read(&name, &error))?;
    Ok((file, name))
}

async fn read_bounded(input: impl AsyncRead + Unpin, name: &str) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(HIGHEST_MAX_VALUE_BYTES).expect("a length fits 64 bits") + 1;
    input.take(limit).read_to_end(&mut bytes).await.map_err(|error| cannot_read(name, &error))?;
    if bytes.len() > HIGHEST_MAX_VALUE_BYTES {
        return Err(Error::Data(format!(
            "{name} is larger than {HIGHEST_MAX_VALUE_BYTES} bytes, the largest value that any server takes; split it"
        )));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_character_selects_the_source() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "contents").unwrap();
        let name = format!("@{}", file.path().display());
        let read = async |text: &str, literal| value(text.into(), literal, &mut Input::Prompt).await;
        for (text, literal) in [("v", false), ("-1", false), (name.as_str(), true), ("-", true)] {
            assert_eq!(read(text, literal).await.unwrap(), text.as_bytes());
        }
        assert_eq!(read(&name, false).await.unwrap(), b"contents");
        assert!(matches!(read("-", false).await, Err(Error::Usage(_))));
    }

    #[tokio::test]
    async fn a_missing_value_file_error_mentions_literal() {
        for argument in ["@nobody-has-this-file", "@"] {
            let error = value(argument.into(), false, &mut Input::Prompt).await.unwrap_err().to_string();
            assert!(error.contains(&format!("'{}'", &argument[1..])) && error.contains("--literal"), "{error}");
        }
    }
}
