//! `Script` is a compiled script with the flags of its first line, such as `#!lua flags=no-writes`.

use super::compiler;
use super::errors::one_line;
use crate::value::Failure;

/// The flags of Redis 7. Only `no-writes` has an effect here.
const FLAGS: [&str; 5] = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/// A compiled script.
pub(crate) struct Script {
    digest: String,
    source: Vec<u8>,
    bytecode: Vec<u8>,
    is_read_only: bool,
}

/// Leaves out the source, which may contain a user's data.
impl std::fmt::Debug for Script {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Script").field(&self.digest).finish()
    }
}

impl Script {
    pub(super) fn compile(digest: String, source: &[u8]) -> Result<Self, Failure> {
        compiler::check_size(source)?;
        let (is_read_only, body) = split_shebang(source)?;
        let bytecode = compiler::compile(body)?.map_err(|message| {
            let message = one_line(message.as_bytes());
            Failure::new(format!("ERR Error compiling script (new function): user_script:{message}"))
        })?;
        Ok(Self { digest, source: source.to_vec(), bytecode, is_read_only })
    }

    #[cfg(test)]
    pub(super) fn uncompiled(digest: String, source_bytes: usize) -> Self {
        Self { digest, source: vec![0; source_bytes], bytecode: Vec::new(), is_read_only: false }
    }

    /// The SHA-1 of the source, in lower case.
    pub(crate) fn digest(&self) -> &str {
        &self.digest
    }

    pub(crate) fn source(&self) -> &[u8] {
        &self.source
    }

    /// Whether the script has the flag `no-writes`.
    pub(crate) fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    pub(super) fn bytecode(&self) -> &[u8] {
        &self.bytecode
    }

    pub(super) fn bytes(&self) -> usize {
        self.source.len() + self.bytecode.len()
    }
}

/// The SHA-1 of `bytes`, in lower case.
pub(super) fn digest_of(bytes: &[u8]) -> String {
    sha1_smol::Sha1::from(bytes).digest().to_string()
}

/// Returns whether the script is read-only, and its Lua code. The code keeps the line break, and so its line numbers.
fn split_shebang(source: &[u8]) -> Result<(bool, &[u8]), Failure> {
    if !source.starts_with(b"#!") {
        return Ok((false, source));
    }
    let end =
        source.iter().position(|&byte| byte == b'\n').ok_or_else(|| Failure::new("ERR Invalid script shebang"))?;
    let line = String::from_utf8_lossy(&source[..end]);
    let mut words = line.split_ascii_whitespace();
    if let Some(engine) = words.next().filter(|&engine| engine != "#!lua") {
        return Err(Failure::new(format!("ERR Unexpected engine in script shebang: {engine}")));
    }
    let mut is_read_only = false;
    for option in words {
        let Some(flags) = option.strip_prefix("flags=") else {
            return Err(Failure::new(format!("ERR Unknown lua shebang option: {option}")));
        };
        for flag in flags.split(',').filter(|_| !flags.is_empty()) {
            if !FLAGS.contains(&flag) {
                return Err(Failure::new(format!("ERR Unexpected flag in script shebang: {flag}")));
            }
            is_read_only |= flag == "no-writes";
        }
    }
    Ok((is_read_only, &source[end..]))
}
