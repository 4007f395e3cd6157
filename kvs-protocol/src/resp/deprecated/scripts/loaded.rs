//! Recognizes a script by its text, and caches the SHA-1 of that text for `EVALSHA`. All connections of the process
//! share the cache.
//!
//! Invariants: two texts are the same script if they differ only in white space, semicolons, quotes and case. The cache
//! holds only recognized scripts, and has at most [`MAX_LOADED`] entries.

use std::collections::HashMap;
use std::sync::{LazyLock, PoisonError, RwLock};

use sha1_smol::Sha1;

use super::super::decoded::lower;
use super::known::{KNOWN, Script};

/// The server does not try to recognize a script that is longer than this many bytes.
const MAX_SCRIPT_BYTES: usize = 4096;
/// Maximum number of cached texts. Only the SHA-1 and the [`Script`] are stored.
const MAX_LOADED: usize = 1024;

/// The scripts by SHA-1.
static LOADED: LazyLock<RwLock<HashMap<String, Script>>> = LazyLock::new(|| RwLock::new(of_libraries()));

fn of_libraries() -> HashMap<String, Script> {
    KNOWN.iter().map(|known| (known.exact.to_owned(), known.script)).collect()
}

/// The script with this SHA-1, if it is loaded.
pub(super) fn by_digest(digest: &[u8]) -> Option<Script> {
    LOADED.read().unwrap_or_else(PoisonError::into_inner).get(&lower(digest)).copied()
}

/// Finds the known script that matches `text`, and caches the SHA-1 of `text`. Returns the SHA-1 and the script.
pub(super) fn load(text: &[u8]) -> Option<(String, Script)> {
    if text.len() > MAX_SCRIPT_BYTES {
        return None;
    }
    let digest = sha1(text);
    if let Some(script) = by_digest(digest.as_bytes()) {
        return Some((digest, script));
    }
    let normalized = sha1(&normalized(text));
    let script = KNOWN.iter().find(|known| known.normalized == normalized)?.script;
    let mut loaded = LOADED.write().unwrap_or_else(PoisonError::into_inner);
    if loaded.len() >= MAX_LOADED {
        // The cache is full, so reset it to the built-in scripts. A client whose script is evicted gets `NOSCRIPT`, and
        // resends the script.
        *loaded = of_libraries();
    }
    loaded.insert(digest.clone(), script);
    Some((digest, script))
}

/// Normalizes white space, semicolons, quotes and case.
fn normalized(text: &[u8]) -> Vec<u8> {
    let normalized = text.iter().filter(|byte| !byte.is_ascii_whitespace() && **byte != b';');
    normalized.map(|byte| if *byte == b'\'' { b'"' } else { byte.to_ascii_lowercase() }).collect()
}

fn sha1(text: &[u8]) -> String {
    Sha1::from(text).hexdigest()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASE: &str = r#"return redis.call("get", KEYS[1]) == ARGV[1] and redis.call("del", KEYS[1]) or 0"#;

    // All cases share one test, because the cache is global. A separate test of `MAX_LOADED` would evict this test's
    // scripts.
    #[test]
    fn reformatted_scripts_are_recognized_and_the_cache_is_bounded() {
        for (text, script) in [
            ("return redis.call('GET',KEYS[1])==ARGV[1]\r\n\tand redis.call('DEL',KEYS[1]) or 0;", Script::Release),
            (
                "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('PEXPIRE', KEYS[1], ARGV[2]) or 0",
                Script::Renew,
            ),
        ] {
            let digest = sha1(text.as_bytes());
            assert_eq!(by_digest(digest.as_bytes()), None, "{text}");
            assert_eq!(load(text.as_bytes()), Some((digest.clone(), script)), "{text}");
            assert_eq!(by_digest(digest.to_uppercase().as_bytes()), Some(script), "{text}");
        }
        for other in
            ["", "return 0", "return redis.call('get', KEYS[2]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"]
        {
            assert_eq!(load(other.as_bytes()), None, "{other}");
        }
        let text = |spaces: usize| format!("{}{}", " ".repeat(spaces), RELEASE);
        for spaces in 1..2 * MAX_LOADED {
            assert!(load(text(spaces).as_bytes()).is_some());
        }
        assert!(LOADED.read().unwrap().len() <= MAX_LOADED);
        assert!(by_digest(sha1(RELEASE.as_bytes()).as_bytes()).is_some());
        assert_eq!(load(text(MAX_SCRIPT_BYTES).as_bytes()), None);
    }
}
