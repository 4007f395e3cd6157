//! Defines the fields `keys`, `channels` and `commands` of a token, and matches names against the first two.
//!
//! Invariant: an error never quotes an item, because any text in a file of tokens may be a secret.

use serde::{Deserialize, Serialize};

use crate::pattern::{MAX_PATTERN_BYTES, Pattern};
use crate::queues::stands_for;

/// The maximum number of items in a field, because each access to a key compares its name with them.
const MAX_ITEMS: usize = 256;

/// The rules of a token, as its file has them. A missing list limits nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleFields {
    /// The permitted keys: names, and patterns as in `KEYS`.
    pub keys: Option<Vec<String>>,
    /// The permitted channels, in the same form.
    pub channels: Option<Vec<String>>,
    /// The commands and categories that are taken away, such as `-keys` and `-@scripting`.
    pub commands: Vec<String>,
}

impl RuleFields {
    /// Whether the token is limited to some keys or channels.
    #[must_use]
    pub const fn limit_names(&self) -> bool {
        self.keys.is_some() || self.channels.is_some()
    }

    /// Checks the form of each item, and passes each command without its `-` to `check_command`.
    ///
    /// # Errors
    /// A message that names the wrong item by its position.
    pub fn check(&self, mut check_command: impl FnMut(&str) -> Result<(), &'static str>) -> Result<(), String> {
        check_items("keys", self.keys.as_deref().unwrap_or_default(), check_name)?;
        check_items("channels", self.channels.as_deref().unwrap_or_default(), check_name)?;
        check_items("commands", &self.commands, |item| {
            check_command(item.strip_prefix('-').ok_or("does not begin with `-`; the field only takes commands away")?)
        })
    }
}

fn check_items(
    field: &str,
    items: &[String],
    mut check: impl FnMut(&str) -> Result<(), &'static str>,
) -> Result<(), String> {
    if items.len() > MAX_ITEMS {
        return Err(format!("`{field}` has more than the limit of {MAX_ITEMS} items; use prefixes or categories"));
    }
    for (number, item) in (1..).zip(items) {
        check(item).map_err(|cause| format!("item {number} of `{field}` {cause}"))?;
    }
    Ok(())
}

/// Refuses the forms of Redis that would have another meaning here.
fn check_name(item: &str) -> Result<(), &'static str> {
    if item.is_empty() {
        return Err("is empty; write a name, or a pattern such as `shop:*`");
    }
    if item.starts_with(['~', '&', '%']) {
        return Err("begins with `~`, `&` or `%`; write only the name or the pattern");
    }
    if !is_name_or_prefix(item) && item.len() > MAX_PATTERN_BYTES {
        return Err("is too long for a pattern; shorten it");
    }
    Ok(())
}

fn is_name_or_prefix(item: &str) -> bool {
    !item.strip_suffix('*').unwrap_or(item).contains(['*', '?', '[', '\\'])
}

/// The keys or the channels that a token may use.
#[derive(Debug, PartialEq, Eq)]
pub struct Names {
    /// Names, and prefixes with a trailing `*`. They match faster than patterns, and may be longer.
    plain: Vec<String>,
    patterns: Vec<Pattern>,
}

impl Names {
    /// Parses the items of a field that has passed its [check](RuleFields::check).
    #[must_use]
    pub fn new(items: &[String]) -> Self {
        let (plain, patterns): (Vec<_>, Vec<_>) = items.iter().cloned().partition(|item| is_name_or_prefix(item));
        Self { plain, patterns: patterns.iter().filter_map(|item| Pattern::new(item.as_bytes())).collect() }
    }

    /// Whether a name is permitted.
    #[must_use]
    pub fn has(&self, name: &[u8]) -> bool {
        self.plain.iter().any(|item| stands_for(item, name)) || self.patterns.iter().any(|item| item.matches(name))
    }

    /// Whether certainly each name with this prefix is permitted.
    #[must_use]
    pub fn has_all_with(&self, prefix: &[u8]) -> bool {
        self.plain.iter().any(|item| item.ends_with('*') && stands_for(item, prefix))
            || self.patterns.iter().any(|item| item.ends_with_star() && item.matches(prefix))
    }

    /// Whether certainly each name that a pattern matches is permitted.
    #[must_use]
    pub fn has_all_matching(&self, text: &[u8]) -> bool {
        let Some(pattern) = Pattern::new(text) else { return self.has_all_with(b"") };
        let prefix = pattern.prefix();
        if prefix == text { self.has(text) } else { self.has_all_with(&prefix) || self.patterns.contains(&pattern) }
    }

    /// Whether some name with this prefix may be permitted.
    #[must_use]
    pub fn may_have_some_with(&self, prefix: &[u8]) -> bool {
        let overlaps = |start: Vec<u8>| start.starts_with(prefix) || prefix.starts_with(&start);
        self.plain.iter().any(|item| stands_for(item, prefix) || item.as_bytes().starts_with(prefix))
            || self.patterns.iter().map(Pattern::prefix).any(overlaps)
    }
}
