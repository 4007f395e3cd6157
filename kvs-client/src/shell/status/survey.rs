//! Defines `Survey`, the state of one server and of its group, with everything that they lack.

use std::collections::BTreeMap;

use kvs_protocol::Info;
use serde_json::Value;

use super::format::plain;
use crate::connection::session::Session;
use crate::error::Error;

/// The section of `info` with the state of a member.
const REPLICATION: &str = "replication";
/// The fields that are 0, false or missing in a healthy store, each with its section and its warning.
const WARNINGS: [(&str, &str, &str); 5] = [
    ("store", "readOnly", "the volume is full, so writes that add data are refused"),
    (
        "store",
        "evictionBlockedBy",
        "the cache can't shrink, because its keys without an expiry stay; give them an expiry, or set cache.onlyExpiring to false",
    ),
    ("store", "damagedSegments", "data files are damaged; see the server's log"),
    ("store", "missingFiles", "data files are missing; back up the store now, because the next start would fail"),
    ("server", "reloadFailed", "changed settings, certificates or tokens were refused; see the server's log"),
];

pub(crate) struct Survey {
    pub(super) info: Info,
    /// Why requests fail; empty if they are served.
    pub(super) outages: Vec<String>,
    /// The problems that need attention although requests are served.
    pub(crate) warnings: Vec<String>,
}

impl Survey {
    pub(super) async fn of(session: &mut Session) -> Result<Self, Error> {
        let (mut info, mut replication) = (session.info(None).await?, replication(session).await?);
        let mut take = |field: &str| match replication.remove(field) {
            Some(Value::Array(texts)) => texts.iter().map(plain).collect(),
            text => Vec::from_iter(text.as_ref().map(plain)),
        };
        let (mut outages, mut warnings) = ([take("notReady"), take("causes")].concat(), take("warnings"));
        outages.extend(take("sealedFor").iter().map(|to| format!("it was handed over to {to}")));
        for (section, field, warning) in WARNINGS {
            if info.get(section, field).is_some_and(|it| it == true || it.is_string() || it.as_u64() > Some(0)) {
                warnings.push(warning.to_owned());
            }
        }
        warnings.retain(|warning| !outages.contains(warning));
        if let Some(Value::Object(archive)) = replication.remove("archive") {
            info.sections.insert("archive".to_owned(), archive.into_iter().collect());
        }
        if !replication.is_empty() {
            info.sections.insert(REPLICATION.to_owned(), replication);
        }
        Ok(Self { info, outages, warnings })
    }
}

/// The replication state of a member; empty if the server is not replicated.
async fn replication(session: &mut Session) -> Result<BTreeMap<String, Value>, Error> {
    Ok(session.info(Some(REPLICATION)).await?.sections.remove(REPLICATION).unwrap_or_default())
}
