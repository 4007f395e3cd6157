//! Damages the files of a store.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::waiting::until;

/// Flips one bit of `text` in a segment in `directory`, or in the store that the member there has received. Waits until
/// such a file has the text, and returns that file.
pub fn flip_a_bit(directory: &Path, text: &str) -> PathBuf {
    let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    until("a segment has the text", || {
        let stores = list(directory.join("raft")).filter(|path| !path.ends_with("log")).chain([directory.to_owned()]);
        stores.flat_map(list).filter(|path| path.extension().is_some_and(|end| end == "log")).find_map(|path| {
            let offset = String::from_utf8_lossy(&fs::read(&path).ok()?).find(text)?;
            let file = OpenOptions::new().write(true).open(&path).unwrap();
            file.write_all_at(&[text.as_bytes()[0] ^ 1], offset as u64).unwrap();
            Some(path)
        })
    })
}
