//! Lists the subcommands of commands such as CLIENT, and builds the `HELP` reply and the errors from these lists.
//!
//! Invariants: every accepted subcommand is listed here. Otherwise a subcommand with wrong arguments would be reported
//! as unknown.

use super::decoded::{DecodeResult, Decoded, What, invalid, local, quoted};
use super::reply::Reply;
use super::unsupported::{self, Missing};
use crate::resp::frame::Words;
use crate::resp::write::{write_list, write_word};

/// The subcommands of one command.
pub(super) struct Subcommands {
    /// The command, in lower case.
    command: &'static str,
    /// Each subcommand with its arguments. The name comes first, in upper case.
    forms: &'static [&'static str],
}

pub(super) const CLIENT: Subcommands = Subcommands {
    command: "client",
    forms: &[
        "GETNAME",
        "HELP",
        "ID",
        "INFO",
        "LIST",
        "NO-EVICT ON|OFF",
        "NO-TOUCH ON|OFF",
        "SETINFO LIB-NAME|LIB-VER value",
        "SETNAME name",
    ],
};
pub(super) const COMMAND: Subcommands =
    Subcommands { command: "command", forms: &["COUNT", "DOCS [name ...]", "HELP", "INFO [name ...]", "LIST"] };
pub(super) const CONFIG: Subcommands =
    Subcommands { command: "config", forms: &["GET parameter [parameter ...]", "HELP"] };

pub(super) const OBJECT: Subcommands = Subcommands { command: "object", forms: &["ENCODING key", "HELP"] };
pub(super) const MEMORY: Subcommands = Subcommands { command: "memory", forms: &["HELP", "USAGE key [SAMPLES count]"] };
pub(super) const SCRIPT: Subcommands =
    Subcommands { command: "script", forms: &["EXISTS sha1 [sha1 ...]", "FLUSH [ASYNC|SYNC]", "HELP", "LOAD script"] };

impl Subcommands {
    /// Handles a subcommand that the calling parser did not match. `HELP` lists all subcommands. Any other subcommand
    /// gets Redis's error for a wrong number of arguments or for an unknown name.
    pub(super) fn help_or_refuse(&self, subcommand: &[u8], arguments: &Words<'_>) -> DecodeResult {
        if subcommand.eq_ignore_ascii_case(b"help") && arguments.left() == 0 {
            let mut raw = Vec::new();
            write_list(&mut raw, self.forms, |raw, form| write_word(raw, form));
            return local(Reply::Raw(raw));
        }
        // These errors must abort an open transaction. `Decoded::Plain` does that, and `Err` does not.
        Ok(Decoded::Plain(self.refuse(subcommand)))
    }

    fn refuse(&self, subcommand: &[u8]) -> What {
        let command = self.command;
        let mut names = self.forms.iter().filter_map(|form| form.split(' ').next());
        if let Some(name) = names.find(|name| subcommand.eq_ignore_ascii_case(name.as_bytes())) {
            let name = name.to_ascii_lowercase();
            return What::Refuse(invalid(format!("wrong number of arguments for '{command}|{name}' command")));
        }
        let error = format!("unknown subcommand '{}'. Try {} HELP.", quoted(subcommand), command.to_ascii_uppercase());
        match unsupported::find_subcommand(&format!("{command} {}", quoted(subcommand))) {
            Some((name, advice)) => What::Unsupported(Missing::command(name), invalid(format!("{error} {advice}"))),
            None => What::Refuse(invalid(error)),
        }
    }
}
