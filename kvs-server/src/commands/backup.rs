//! Implements `kvs-server backup`, which copies a store that no server has open into a backup directory. The command
//! only reads the store.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use kvs_engine::{KvStore, KvsEngine as _, Options};

use super::data_dir::{DataDirArguments, local_directory, require_kvs, suggest_client};
use super::result::{Verdict, succeed, to_json};
use crate::data_dir::identity::IDENTITY_NAME;
use crate::error::ServerError;

/// See [`Command::Backup`](super::Command::Backup).
#[derive(Debug, Args)]
pub struct Backup {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// The directory of the backup, which must be empty or missing. On file systems with reflinks, the backup shares
    /// its blocks with the store
    #[arg(long, value_name = "DIR", value_parser = local_directory())]
    to: PathBuf,

    /// Create hard links instead of copies, if the backup is on the same file system. Changing a linked file of the
    /// backup also changes the store
    #[arg(long)]
    link: bool,

    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

impl Backup {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let data_dir = require_kvs(self.data_dir.choose_store()?, "backup")?;
        let opened = KvStore::open_to_read(&data_dir, Options::default());
        let store = opened.map_err(|error| suggest_client(error.into(), Some("backup")))?;
        let make = if self.link { KvStore::backup_linked } else { KvStore::backup };
        let backup = make(&store, &self.to, &[IDENTITY_NAME])?;
        store.close()?;
        let kvs_engine::backup::Backup { last_sequence, files, bytes, linked_files, records } = backup;
        let text = format!(
            "backed up to {}: {records} records up to sequence {last_sequence}, {files} files of {bytes} bytes, {linked_files} of them linked",
            self.to.display()
        );
        succeed(out, &if self.json { to_json(&backup) } else { text })
    }
}
