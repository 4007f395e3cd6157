//! Asks a member for a page of its Raft log.

use kvs_protocol::archive::{ENTRIES_FILE, LogRequest, Page};
use kvs_protocol::maintenance::Maintenance;
use kvs_protocol::{BackupPart, ErrorCode, WireError};

use crate::connection::session::Session;
use crate::error::Error;
use crate::transfer::backup::stream;

/// Passes the bytes of the entries to `write`, and returns their description.
pub(super) async fn fetch(
    session: &mut Session,
    request: LogRequest,
    mut write: impl FnMut(&[u8]),
) -> Result<Page, Error> {
    let (mut is_entries, mut page, mut crc32c) = (false, Vec::new(), 0);
    let receive = |part| {
        match part {
            BackupPart::File(name) => is_entries = name == ENTRIES_FILE,
            BackupPart::Data(bytes) => {
                crc32c = crc32c::crc32c_append(crc32c, &bytes);
                if is_entries { write(&bytes) } else { page.extend(bytes) }
            }
            BackupPart::End(_) => {}
        }
        Ok(())
    };
    let end =
        stream::receive_parts(session, Some(&Maintenance::Log(Box::new(request))), receive).await.map_err(explain)?;
    let page = serde_json::from_slice(&page).ok().filter(|_| crc32c == end.crc32c);
    page.ok_or_else(|| Error::Data(format!("the log of {} arrived damaged", session.place())))
}

fn explain(error: Error) -> Error {
    match error {
        Error::Refused { place, error } if error.code == ErrorCode::UnknownVerb => Error::Refused {
            place,
            error: WireError::new(error.code, "this server is too old for an archive; upgrade it"),
        },
        error => error,
    }
}
