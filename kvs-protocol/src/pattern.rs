//! Parses and matches the glob patterns of commands such as `SCAN MATCH` and `KEYS`. A pattern can contain `*`, `?`,
//! `[abc]`, `[a-z]`, `[^a]`, and `\` before a literal character.
//!
//! Invariants: matching is not recursive, so no pattern can exhaust the stack. [`Pattern::matches`] takes at most
//! `text length * pattern length` steps, and needs no preparation. [`Matcher`] builds a table first and then takes one
//! step per byte. The server filters scan results with `Matcher`, because slow matching would delay other clients on
//! the same thread.

/// Maximum length of a pattern, in bytes. The limit is low, because a pattern is matched against many keys.
pub const MAX_PATTERN_BYTES: usize = 128;

/// A parsed pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    elements: Vec<Element>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Element {
    /// `*`
    Any,
    /// `?`
    One,
    Byte(u8),
    /// `[..]`
    Class {
        negated: bool,
        ranges: Vec<(u8, u8)>,
    },
}

impl Element {
    fn accepts(&self, byte: u8) -> bool {
        match self {
            Self::Any | Self::One => true,
            Self::Byte(wanted) => *wanted == byte,
            Self::Class { negated, ranges } => {
                ranges.iter().any(|(first, last)| (*first..=*last).contains(&byte)) != *negated
            }
        }
    }
}

impl Pattern {
    /// Parses a pattern; `None` if it is too long. Every other text is a valid pattern.
    #[must_use]
    pub fn new(text: &[u8]) -> Option<Self> {
        if text.len() > MAX_PATTERN_BYTES {
            return None;
        }
        let mut elements = Vec::new();
        let mut rest = text;
        loop {
            let (element, after) = match rest {
                [] => break,
                [b'*', after @ ..] => (Element::Any, after),
                [b'?', after @ ..] => (Element::One, after),
                [b'[', b'^', after @ ..] => class(true, after),
                [b'[', after @ ..] => class(false, after),
                [b'\\', byte, after @ ..] | [byte, after @ ..] => (Element::Byte(*byte), after),
            };
            elements.push(element);
            rest = after;
        }
        elements.dedup_by(|one, other| *one == Element::Any && *other == Element::Any);
        // `held_bytes` counts only the remaining elements, so free the memory of the removed ones.
        elements.shrink_to_fit();
        Some(Self { elements })
    }

    /// The memory that the pattern uses, in bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let class_bytes = |element: &Element| match element {
            Element::Class { ranges, .. } => size_of_val(&ranges[..]),
            _ => 0,
        };
        size_of_val(&self.elements[..]) + self.elements.iter().map(class_bytes).sum::<usize>()
    }

    /// The pattern's literal prefix. Every matching text starts with this prefix.
    #[must_use]
    pub fn prefix(&self) -> Vec<u8> {
        let literal = |element: &Element| match element {
            Element::Byte(byte) => Some(*byte),
            _ => None,
        };
        self.elements.iter().map_while(literal).collect()
    }

    /// Whether a matching text still matches with any further bytes.
    pub(crate) fn ends_with_star(&self) -> bool {
        self.elements.last() == Some(&Element::Any)
    }

    /// Prepares the pattern for matching many texts.
    #[must_use]
    pub fn matcher(&self) -> Matcher<'_> {
        if !self.elements.contains(&Element::Any) {
            return Matcher::Plain(self);
        }
        let prefix = self.prefix();
        if self.elements[prefix.len()..] == [Element::Any] {
            return Matcher::Prefix(prefix);
        }

        let (mut taking, mut staying, mut positions) = (vec![0; 256], 0, 0);
        for element in &self.elements {
            if *element == Element::Any {
                staying |= 1 << positions;
                continue;
            }
            for byte in (0..=u8::MAX).filter(|byte| element.accepts(*byte)) {
                taking[usize::from(byte)] |= 1 << positions;
            }
            positions += 1;
        }
        Matcher::Stars { taking, staying, end: 1 << positions }
    }

    /// Whether a whole text matches.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> bool {
        let (mut element, mut position) = (0, 0);
        // For backtracking: the position of the last `*` in the pattern, and the end of the text that this `*` has
        // matched.
        let mut star: Option<(usize, usize)> = None;
        while position < text.len() {
            match self.elements.get(element) {
                Some(Element::Any) => {
                    star = Some((element, position));
                    element += 1;
                }
                Some(wanted) if wanted.accepts(text[position]) => {
                    element += 1;
                    position += 1;
                }
                _ => {
                    let Some((at, taken)) = &mut star else { return false };
                    *taken += 1;
                    (element, position) = (*at + 1, *taken);
                }
            }
        }
        self.elements[element..].iter().all(|element| *element == Element::Any)
    }
}

/// A pattern that is prepared for matching many texts.
#[derive(Debug)]
pub enum Matcher<'a> {
    /// A pattern without a `*`. Matching ends at the first byte that differs.
    Plain(&'a Pattern),
    /// Literal bytes, and then a `*`.
    Prefix(Vec<u8>),
    /// Another pattern with a `*`, matched with a bit set. Each bit stands for a pattern position that the text read so far
    /// can reach. A `*` needs no bit of its own, so the longest such pattern fits into 128 bits.
    Stars {
        /// For each byte value, the set of pattern positions that accept that byte.
        taking: Vec<u128>,
        /// The positions at which a `*` accepts any byte.
        staying: u128,
        /// The position after the last element.
        end: u128,
    },
}

impl Matcher<'_> {
    /// Whether a whole text matches.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> bool {
        match self {
            Self::Plain(pattern) => pattern.matches(text),
            Self::Prefix(prefix) => text.starts_with(prefix),
            Self::Stars { taking, staying, end } => {
                let step =
                    |positions: u128, byte: &u8| (positions & taking[usize::from(*byte)]) << 1 | (positions & staying);
                text.iter().fold(1, step) & end != 0
            }
        }
    }
}

/// Parses the text after a `[` or `[^`, and returns the class and the rest of the text. A class without a `]` extends
/// to the end of the pattern, as in Redis.
fn class(negated: bool, mut text: &[u8]) -> (Element, &[u8]) {
    let mut ranges = Vec::new();
    loop {
        let (range, after) = match text {
            [] => return (Element::Class { negated, ranges }, text),
            [b']', after @ ..] => return (Element::Class { negated, ranges }, after),
            [b'\\', byte, after @ ..] => ((*byte, *byte), after),
            [first, b'-', last, after @ ..] => ((*first.min(last), *first.max(last)), after),
            [byte, after @ ..] => ((*byte, *byte), after),
        };
        ranges.push(range);
        text = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, text: &str) -> bool {
        let pattern = Pattern::new(pattern.as_bytes()).unwrap();
        let matches = pattern.matches(text.as_bytes());
        assert_eq!(pattern.matcher().matches(text.as_bytes()), matches, "{pattern:?} and {text}");
        matches
    }

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text) in [
            ("", ""),
            ("*", ""),
            ("*", "anything"),
            ("user:*", "user:1"),
            ("user:*", "user:"),
            ("h?llo", "hello"),
            ("h[ae]llo", "hallo"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("h[b-a]llo", "hallo"),
            ("*a*b", "xxaxxab"),
            ("**a", "bca"),
            ("\\*", "*"),
            ("[\\]]", "]"),
            ("tail\\", "tail\\"),
        ] {
            assert!(matches(pattern, text), "{pattern} and {text}");
        }
        for (pattern, text) in [
            ("", "a"),
            ("user:*", "user"),
            ("h?llo", "hllo"),
            ("h[ae]llo", "hillo"),
            ("h[^e]llo", "hello"),
            ("*a*b", "xxbxxa"),
            ("\\*", "a"),
            ("a", "ab"),
        ] {
            assert!(!matches(pattern, text), "{pattern} and {text}");
        }
    }

    #[test]
    fn the_prefix_ends_at_the_first_wildcard() {
        for (pattern, prefix) in [("user:*", "user:"), ("*", ""), ("a\\*b?", "a*b"), ("abc", "abc"), ("[a]b", "")] {
            assert_eq!(Pattern::new(pattern.as_bytes()).unwrap().prefix(), prefix.as_bytes(), "{pattern}");
        }
    }

    #[test]
    fn matcher_and_pattern_agree_on_random_input() {
        const LETTERS: [u8; 6] = *b"*?ab[]";
        let mut random = fastrand::Rng::with_seed(0);
        let mut text = |letters: &[u8], longest: usize| -> String {
            (0..random.usize(..longest)).map(|_| char::from(letters[random.usize(..letters.len())])).collect()
        };
        let found = (0..20_000).filter(|_| matches(&text(&LETTERS, 9), &text(b"ab", 7))).count();
        assert!((1_000..19_000).contains(&found), "{found}");
    }

    #[test]
    fn patterns_of_the_maximum_length_match() {
        let stars = "*a".repeat(MAX_PATTERN_BYTES / 2);
        assert!(matches(&stars, &"ba".repeat(64)));
        let literal = "a".repeat(MAX_PATTERN_BYTES);
        assert!(matches(&literal, &literal));
        let with_star = format!("{}*", &literal[1..]);
        assert!(matches(&with_star, &literal) && !matches(&with_star, &literal[2..]));
    }

    #[test]
    fn a_pattern_with_many_stars_terminates() {
        let pattern = "*a".repeat(MAX_PATTERN_BYTES / 2);
        assert!(!matches(&pattern, &format!("{}b", "a".repeat(64 * 1024))));
        assert!(Pattern::new(&[b'*'; MAX_PATTERN_BYTES + 1]).is_none());
    }
}
