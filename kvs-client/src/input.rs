//! Reads the input of commands: a value from its argument, from a file (`--file`) or from standard input (`-`), and
//! lines of text (see `lines`).
//!
//! Invariants: the bytes of a value are not changed, and a final newline is kept. Reading never blocks the runtime's
//! thread. If a value exceeds the largest size that a server can accept, the client stops reading and refuses the
//! value. A notice reports a value from `-`, because a script may have meant it as text.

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

pub(crate) use decode::is_rdb;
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

/// A word of `set` or `batch`.
#[derive(Debug)]
pub(crate) enum Argument {
    Text(OsString),
    /// The file that `--file` names in place of a value.
    File(OsString),
}

/// Reads the value that an argument names. With `literal`, a text is always the value itself.
pub(crate) async fn value(argument: Argument, literal: bool, input: &mut Input) -> Result<Vec<u8>, Error> {
    match argument {
        Argument::File(path) if path == "-" => value_of_input(input).await,
        Argument::File(path) => {
            let (file, name) = open(Path::new(&path)).await?;
            read_bounded(file, &name).await
        }
        Argument::Text(text) if literal => Ok(text.into_vec()),
        Argument::Text(text) if text == "-" => {
            let value = value_of_input(input).await?;
            print_info(&format!(
                "read the value from {INPUT_NAME} ({} bytes); --literal stores '-' itself",
                value.len()
            ));
            Ok(value)
        }
        Argument::Text(text) => match file_after_at_sign(&text) {
            Some(file) => Err(Error::Usage(format!(
                "the value '@{0}' names a file; write --file '{0}' in its place to store the content, or add --literal \
                 to store the text",
                file.display()
            ))),
            None => Ok(text.into_vec()),
        },
    }
}

/// The existing file that a text such as `@photo.jpg` names. A script may mean its content, as with curl.
pub(crate) fn file_after_at_sign(text: &OsStr) -> Option<&Path> {
    let path = Path::new(OsStr::from_bytes(text.as_bytes().strip_prefix(b"@")?));
    path.metadata().is_ok_and(|found| !found.is_dir()).then_some(path)
}

async fn value_of_input(input: &mut Input) -> Result<Vec<u8>, Error> {
    let file = input.take()?;
    if std::io::stdin().is_terminal() {
        print_info("type the value, then Ctrl-D");
    }
    read_bounded(file, INPUT_NAME).await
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
