//! `Page`: finds the commands, manifests and queries that a document shows.
//!
//! Invariant: inline code in the text of a Markdown link is skipped, because it only names a command.

use crate::failure::Failure;
use crate::settings::repository;

/// Inline code counts as a command if it starts with one of these programs. Node tools, such as `dmesg`, `iostat` and
/// `fsfreeze`, are left out, because they would act on the machine that runs the tests.
const PROGRAMS: [&str; 7] = ["kubectl ", "kvs-client ", "kvs-server ", "helm ", "openssl ", "ss ", "cat "];

/// A document, or a section of it.
#[derive(Debug, Clone)]
pub struct Page(String);

/// An instruction for the reader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// A line of an `sh` block, or a command in the text.
    Command(String),
    /// A `yaml` block with a whole Kubernetes object.
    Manifest(String),
}

impl Page {
    /// Reads a document of this repository.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn read(path: &str) -> Result<Self, Failure> {
        std::fs::read_to_string(repository().join(path)).map(Self).map_err(Failure::io(format!("reading {path}")))
    }

    /// Removes the section below `## TITLE` from the page, and returns that section.
    ///
    /// # Errors
    /// If the page has no such section.
    pub fn take_section(&mut self, title: &str) -> Result<Self, Failure> {
        let start = self.0.find(&format!("\n## {title}\n"));
        let start = start.ok_or_else(|| Failure::Unexpected(format!("the document has no section '{title}'")))? + 1;
        let end = self.0[start..].find("\n## ").map_or(self.0.len(), |length| start + length);
        Ok(Self(self.0.drain(start..end).collect()))
    }

    /// Replaces `text` in the page with `replacement`. Use it for placeholders, and for values that differ in the test
    /// cluster.
    ///
    /// # Panics
    /// If the page does not contain the text.
    #[must_use]
    pub fn with(self, text: &str, replacement: &str) -> Self {
        assert!(self.0.contains(text), "the document does not contain '{text}'");
        Self(self.0.replace(text, replacement))
    }

    /// All commands and manifests, in the order of the page.
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        // Text and code blocks alternate.
        for (number, part) in self.0.split("```").enumerate() {
            if number % 2 == 0 {
                let is_command = |code: &String| PROGRAMS.iter().any(|program| code.starts_with(program));
                steps.extend(inline_code(part).filter(is_command).map(Step::Command));
            } else if let Some(lines) = part.strip_prefix("sh\n") {
                let lines = lines.lines().map(str::trim).filter(|line| !line.is_empty());
                steps.extend(lines.map(|line| Step::Command(line.to_owned())));
            } else if let Some(manifest) = part.strip_prefix("yaml\n").filter(|yaml| yaml.contains("apiVersion:")) {
                steps.push(Step::Manifest(manifest.to_owned()));
            }
        }
        steps
    }

    /// The lines of the `sh` code blocks. Commands in inline code are not included.
    #[must_use]
    pub fn block_commands(&self) -> Vec<String> {
        let blocks = self.0.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap_or_default());
        blocks.flat_map(str::lines).map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    /// All inline code in the page's paragraphs and tables.
    #[must_use]
    pub fn inline_code(&self) -> Vec<String> {
        self.0.split("```").step_by(2).flat_map(inline_code).collect()
    }
}

/// The spans of code between backticks, each as a single line.
fn inline_code(text: &str) -> impl Iterator<Item = String> {
    let parts: Vec<&str> = text.split('`').collect();
    let mut found = Vec::new();
    let mut is_in_link = false;
    for &[before, code] in parts.as_chunks().0 {
        if let Some(last_bracket) = before.rfind(['[', ']']) {
            is_in_link = before[last_bracket..].starts_with('[');
        }
        if !is_in_link {
            found.push(code.split_whitespace().collect::<Vec<_>>().join(" "));
        }
    }
    found.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_found_in_order_except_in_links_and_fragments() {
        let page = Page(
            "Run `kubectl get\n pods`, not [`kubectl kvs` or `kvs-client backup`](client.md); set `replicas`.\n\n\
             ```yaml\nspec: {}\n```\n\n```yaml\napiVersion: v1\n```\n\n1. Then:\n\n   ```sh\n   helm list\n   ```\n"
                .to_owned(),
        );
        let command = |line: &str| Step::Command(line.to_owned());
        let manifest = Step::Manifest("apiVersion: v1\n".to_owned());
        assert_eq!(page.steps(), [command("kubectl get pods"), manifest, command("helm list")]);
    }

    #[test]
    fn a_section_is_removed_up_to_the_next_one() {
        let mut page = Page("# Top\n\n## One\n`a`\n### Below\n`b`\n\n## Two\n`c`\n".to_owned());
        assert_eq!(page.take_section("One").unwrap().inline_code(), ["a", "b"]);
        assert_eq!(page.take_section("Two").unwrap().inline_code(), ["c"]);
        assert!(page.take_section("One").is_err());
    }
}
