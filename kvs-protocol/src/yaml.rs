//! Checks the text of a configuration or token file for what the YAML parser handles badly: shapes that cost it minutes
//! or gigabytes, and characters for which its message names no cause.
//!
//! Invariant: a message never quotes the text, because the text may contain a secret.

/// Maximum nesting of lists and maps in a configuration or token file. The time of the YAML parser grows with the
/// square of the depth.
const MAX_YAML_DEPTH: usize = 128;
/// Maximum number of aliases in a configuration or token file. Each alias can copy most of the file.
const MAX_YAML_ALIASES: usize = 128;

/// Refuses a text that is nested too deeply or has too many aliases. The parser has no such limits for its first pass.
/// The check counts characters, also in quotes and comments: no real file comes near the limits.
///
/// # Errors
/// Names the limit.
pub fn check_limits(text: &str) -> Result<(), String> {
    let mut depth = 0_usize;
    for (number, line) in (1..).zip(text.lines()) {
        let mut deepest = line.split_ascii_whitespace().take_while(|word| matches!(*word, "-" | "?")).count();
        for byte in line.bytes() {
            match byte {
                b'[' | b'{' => depth += 1,
                b']' | b'}' => depth = depth.saturating_sub(1),
                _ => {}
            }
            deepest = deepest.max(depth);
        }
        if deepest > MAX_YAML_DEPTH {
            return Err(format!("is nested deeper than the limit of {MAX_YAML_DEPTH} levels at line {number}"));
        }
    }
    let is_alias = |word: &&str| word.starts_with('*') && word.bytes().any(|byte| byte != b'*');
    if text.split([' ', '\t', '\r', '\n', '[', '{', ',']).filter(is_alias).count() > MAX_YAML_ALIASES {
        return Err(format!("has more than the limit of {MAX_YAML_ALIASES} aliases; write out their values"));
    }
    Ok(())
}

/// Advice to append to the parser's error, if the text has a usual mistake of copying or editing; otherwise empty.
#[must_use]
pub fn advice(text: &str) -> String {
    let mistake = |line: &str| match line.trim_start_matches(' ') {
        line if line.starts_with('#') => None,
        line if line.starts_with('\t') => Some("is indented with a tab; use spaces"),
        line if line.starts_with("```") => Some("is a code fence of Markdown; remove it"),
        line if line.contains('\u{a0}') => Some("has a no-break space; replace it by a plain space"),
        _ => None,
    };
    let found = (1..).zip(text.lines()).find_map(|(number, line)| Some(format!("; line {number} {}", mistake(line)?)));
    found.unwrap_or_default()
}
