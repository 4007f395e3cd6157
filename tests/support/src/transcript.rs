//! Reads the files of `kvs-commands/transcripts`, and prints replies in their notation.
//! `kvs-commands/src/tests/transcripts.rs` describes the format.

use std::fs;
use std::path::PathBuf;

use crate::resp::Frame;

/// The name and the prompt of each connection.
pub const CONNECTIONS: [(&str, &str); 2] = [("first", "> "), ("other", "other> ")];

/// A part of a transcript that begins with an empty store and new connections.
pub struct Section {
    /// The name of the file, and the title.
    pub name: String,
    /// The lines after the title.
    pub text: String,
}

impl Section {
    /// Each command, with the index of its connection.
    pub fn commands(&self) -> impl Iterator<Item = (usize, &str)> {
        self.text.lines().filter_map(command_of)
    }

    /// Whether real members must give these replies too.
    pub fn runs_on_members(&self) -> bool {
        !self.text.lines().any(|line| line.starts_with('@') || line.starts_with("# Not on members: "))
    }
}

/// The path and the text of each transcript, in the order of their names.
pub fn files() -> impl Iterator<Item = (PathBuf, String)> {
    let directory = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../kvs-commands/transcripts")).unwrap();
    let mut paths: Vec<_> = directory.map(|file| file.unwrap().path().canonicalize().unwrap()).collect();
    paths.sort();
    paths.into_iter().map(|path| (path.clone(), fs::read_to_string(path).unwrap()))
}

/// The sections of all [`files`], in their order.
pub fn sections() -> Vec<Section> {
    let mut sections = Vec::new();
    for (path, text) in files() {
        for section in text.split("\n## ").skip(1) {
            let (title, text) = section.split_once('\n').unwrap();
            let name = format!("{}: {title}", path.file_name().unwrap().display());
            sections.push(Section { name, text: text.to_owned() });
        }
    }
    sections
}

/// The index of the connection, and its command.
pub fn command_of(line: &str) -> Option<(usize, &str)> {
    CONNECTIONS.iter().enumerate().find_map(|(index, (_, prompt))| Some((index, line.strip_prefix(prompt)?)))
}

/// Whether a line is a reply or a message.
pub fn is_reply(line: &str) -> bool {
    !line.is_empty() && !line.starts_with(['#', '@']) && command_of(line).is_none()
}

/// A reply as a line that shows its type.
pub fn line_of(frame: &Frame) -> String {
    let text = String::from_utf8_lossy(&frame.head[1..]);
    let items: Vec<_> = frame.items.iter().map(line_of).collect();
    match (frame.head[0], &*text) {
        (b'$', "-1") => "(nil)".to_owned(),
        (b'*', "-1") => "(nil array)".to_owned(),
        (b'_', _) => "(null)".to_owned(),
        (b'+' | b':', _) => text.to_string(),
        (b'-', _) => format!("(error) {text}"),
        (b',', _) => format!("(double) {text}"),
        (b'#', _) => format!("(boolean) {text}"),
        (b'$', _) => format!("\"{}\"", frame.payload.escape_ascii()),
        (b'=', _) => format!("(verbatim) \"{}\"", frame.payload.escape_ascii()),
        (b'*', _) => format!("[{}]", items.join(", ")),
        (b'~', _) => format!("(set) [{}]", items.join(", ")),
        (b'>', _) => format!("(push) [{}]", items.join(", ")),
        (b'%', _) => format!("{{{}}}", items.chunks(2).map(|pair| pair.join(": ")).collect::<Vec<_>>().join(", ")),
        _ => panic!("unknown type of reply: {frame}"),
    }
}

/// Whether a reply matches an expected line, in which `[..]` stands for any text.
pub fn fits(expected: &str, reply: &str) -> bool {
    let Some((start, later)) = expected.split_once("[..]") else { return expected == reply };
    let Some(rest) = reply.strip_prefix(start) else { return false };
    (0..=rest.len()).filter_map(|at| rest.get(at..)).any(|rest| fits(later, rest))
}
