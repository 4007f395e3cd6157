//! `Cache` holds compiled scripts by their digest. When it is full, it drops the least recently used ones. A client
//! that asks for such a script receives `NOSCRIPT`, and sends the source again.

use std::collections::HashMap;
use std::sync::Arc;

use kvs_memory::caps;

use super::script::Script;

/// Applications have at most hundreds of scripts, unless they write their arguments into the source.
const MAX_SCRIPTS: usize = 5000;

#[derive(Default)]
pub(super) struct Cache {
    entries: HashMap<String, Entry>,
    bytes: usize,
    /// Counts the uses of all scripts.
    uses: u64,
}

struct Entry {
    script: Arc<Script>,
    last_use: u64,
}

impl Cache {
    pub(super) fn get(&mut self, digest: &str) -> Option<Arc<Script>> {
        let entry = self.entries.get_mut(digest)?;
        self.uses += 1;
        entry.last_use = self.uses;
        Some(Arc::clone(&entry.script))
    }

    pub(super) fn insert(&mut self, script: Arc<Script>) {
        self.remove(script.digest());
        self.uses += 1;
        self.bytes += script.bytes();
        self.entries.insert(script.digest().to_owned(), Entry { script, last_use: self.uses });
        while (self.entries.len() > MAX_SCRIPTS || self.bytes > caps::SCRIPTS.bytes())
            && self.entries.len() > 1
            && let Some(oldest) = self.entries.values().min_by_key(|entry| entry.last_use)
        {
            let oldest = Arc::clone(&oldest.script);
            self.remove(oldest.digest());
        }
    }

    /// The number of scripts, and their bytes.
    pub(super) fn size(&self) -> (usize, usize) {
        (self.entries.len(), self.bytes)
    }

    fn remove(&mut self, digest: &str) {
        self.bytes -= self.entries.remove(digest).map_or(0, |entry| entry.script.bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(name: usize, source_bytes: usize) -> Arc<Script> {
        Arc::new(Script::uncompiled(name.to_string(), source_bytes))
    }

    #[test]
    fn a_full_cache_drops_the_least_recently_used_script() {
        let mut cache = Cache::default();
        (0..MAX_SCRIPTS).for_each(|name| cache.insert(script(name, 1)));
        assert!(cache.get("0").is_some());
        cache.insert(script(MAX_SCRIPTS, 1));
        assert_eq!(cache.size(), (MAX_SCRIPTS, MAX_SCRIPTS));
        assert!(cache.get("0").is_some() && cache.get("1").is_none());
    }

    #[test]
    fn the_bytes_are_bounded_and_counted_once() {
        let mut cache = Cache::default();
        [0, 1, 2, 2].into_iter().for_each(|name| cache.insert(script(name, caps::SCRIPTS.bytes() / 2)));
        assert_eq!(cache.size(), (2, caps::SCRIPTS.bytes()));
        assert!(cache.get("0").is_none() && cache.get("1").is_some());
    }
}
