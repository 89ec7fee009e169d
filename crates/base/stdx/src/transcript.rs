//! Transcript tests: a command, a line of dashes, and the expected output.
//!
//! ```text
//! join group=g member=a
//! ----
//! reply member=a generation=1
//! ```
//!
//! A file consists of such blocks, separated by empty lines. Lines that start with `#` are comments. [`run`] calls a
//! function for each command and returns the transcript with the actual output. The caller compares it with the file, or writes it
//! to the file to update the expected output.

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// Comment lines before the command.
    pub comments: Vec<String>,
    /// The command's lines.
    pub command: String,
    pub expected: String,
}

/// Splits a transcript into its blocks.
pub fn parse(text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    for paragraph in text
        .split("\n\n")
        .filter(|paragraph| !paragraph.trim().is_empty())
    {
        let lines = paragraph.lines();
        let comments: Vec<String> = lines
            .clone()
            .take_while(|line| line.starts_with('#') || line.is_empty())
            .map(str::to_owned)
            .collect();
        let rest: Vec<&str> = lines.skip(comments.len()).collect();
        if rest.is_empty() {
            continue;
        }
        let cut = rest
            .iter()
            .position(|line| *line == "----")
            .unwrap_or(rest.len());
        let command = rest.get(..cut).unwrap_or_default().join("\n");
        let expected = rest.get(cut + 1..).unwrap_or_default().join("\n");
        let comments = comments
            .into_iter()
            .filter(|line| !line.is_empty())
            .collect();
        blocks.push(Block {
            comments,
            command,
            expected,
        });
    }
    blocks
}

/// Runs each command, and returns the transcript with the actual output.
pub fn run(text: &str, mut perform: impl FnMut(&str) -> String) -> String {
    let mut out = String::new();
    for block in parse(text) {
        if !out.is_empty() {
            out.push('\n');
        }
        for comment in &block.comments {
            out.push_str(comment);
            out.push('\n');
        }
        out.push_str(&block.command);
        out.push_str("\n----\n");
        let came = perform(&block.command);
        out.push_str(came.trim_end());
        if !came.trim_end().is_empty() {
            out.push('\n');
        }
    }
    out
}

/// The value of `name` in a command that contains `name=value`.
pub fn word<'a>(command: &'a str, name: &str) -> Option<&'a str> {
    command
        .split_whitespace()
        .find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests;
