//! Defines `Report`, in which `kvs-server restore` says which keys of the old data a client can't see.

use kvs_objects::archive::changes::counted;
use kvs_objects::selection::Absent;
use serde::Deserialize;

/// The report of one shard, or the sum of several.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    /// `None` if the restore had no selection, or its report is missing.
    absent: Option<Absent>,
}

impl Report {
    /// Adds the report of another shard.
    pub(crate) fn add(&mut self, other: Self) {
        if let Some(other) = other.absent {
            let absent = self.absent.get_or_insert_default();
            absent.expired_keys += other.expired_keys;
            absent.other_databases.extend(other.other_databases);
        }
    }

    /// Why the old data lacks a key or a prefix, as far as the data shows it. If it `has_others` of the selection, the
    /// database is the right one.
    pub(super) fn explain_lack(&self, has_others: bool) -> String {
        let search = "`history` shows when it existed";
        let Some(Absent { expired_keys, other_databases }) = &self.absent else {
            return format!("{search}, and whether it has expired");
        };
        if *expired_keys > 0 {
            return format!(
                "{} of the selection expired since, and can't be restored; {search}, and when its expiry was set",
                counted(*expired_keys, "key")
            );
        }
        match Vec::from_iter(other_databases.iter().map(u8::to_string)).join(" or ") {
            // The other databases were not searched then.
            _ if has_others => search.to_owned(),
            numbers if numbers.is_empty() => format!("no other database had it at that time; {search}"),
            numbers => format!("another database has selected keys; try --db {numbers}"),
        }
    }

    /// The line of the plan about expired keys, if there are any.
    pub(super) fn expiry_line(&self) -> Option<String> {
        let count = self.absent.as_ref()?.expired_keys;
        (count > 0).then(|| format!("expired since, and not restored: {} of the selection", counted(count, "key")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_database_is_suggested_only_if_this_one_has_none_of_the_selection() {
        let absent = Some(Absent { expired_keys: 0, other_databases: [3].into() });
        let report = Report { absent };
        assert!(report.explain_lack(false).contains("--db 3"));
        assert!(!report.explain_lack(true).contains("--db"));
        assert!(!Report { absent: Some(Absent::default()) }.explain_lack(true).contains("no other database"));
    }
}
