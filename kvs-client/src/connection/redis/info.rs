//! `Info`: the reply of a Redis server to `INFO`. It has no fields if the server refuses that command.

use super::connection::Reply;

#[derive(Default, Clone)]
pub(crate) struct Info(String);

impl Info {
    /// Joins the replies for several sections.
    pub(crate) fn of(replies: &[Reply]) -> Self {
        Self(replies.iter().filter_map(Reply::bytes).map(String::from_utf8_lossy).collect::<Vec<_>>().join("\n"))
    }

    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    /// The number in a field; 0 if the field is missing.
    pub(crate) fn number(&self, name: &str) -> u64 {
        self.field(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// A number in the line of a database, such as `keys`; 0 if it is missing.
    pub(crate) fn of_database(&self, database: u32, name: &str) -> u64 {
        let mut pairs = self.field(&format!("db{database}")).unwrap_or_default().split(',');
        pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok()).unwrap_or(0)
    }

    /// The number of hashes in a database that have a field that expires. Redis and Valkey use different names.
    pub(crate) fn hashes_with_times(&self, database: u32) -> u64 {
        self.of_database(database, "subexpiry") + self.of_database(database, "keys_with_volatile_items")
    }

    /// The number of fields that have expired since the start.
    pub(crate) fn expired_fields(&self) -> u64 {
        self.number("expired_subkeys") + self.number("expired_fields")
    }

    /// The databases that have keys.
    pub(crate) fn databases(&self) -> Vec<u32> {
        self.0.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse().ok()).collect()
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.field("role") == Some("slave")
    }

    pub(super) fn is_sentinel(&self) -> bool {
        self.field("redis_mode").or(self.field("server_mode")) == Some("sentinel")
    }

    /// The memory that is left below `maxmemory`, in bytes; `None` without that limit.
    pub(super) fn room(&self) -> Option<usize> {
        let limit = Some(self.number("maxmemory")).filter(|limit| *limit > 0)?;
        usize::try_from(limit.saturating_sub(self.number("used_memory"))).ok()
    }

    /// The number of writes since the last snapshot. It counts writes of all kinds, but no expiry or eviction.
    pub(crate) fn writes(&self) -> Option<&str> {
        self.field("rdb_changes_since_last_save")
    }

    /// Whether Redis has had a write since an earlier reply; `None` if the count is missing, or a snapshot has reset it.
    pub(crate) fn has_writes_since(&self, earlier: &Self) -> Option<bool> {
        let is_comparable =
            ["rdb_last_save_time", "rdb_saves"].iter().all(|name| self.field(name) == earlier.field(name));
        is_comparable.then_some(self.writes()? != earlier.writes()?)
    }
}
