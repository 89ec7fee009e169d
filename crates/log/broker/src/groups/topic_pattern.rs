//! The regular expressions that consumers subscribe with. Their language is that of RE2/J, as in Apache Kafka.
//!
//! The `regex` crate reads some of them differently: for RE2/J, `a{,3}` is plain text, `[a&&b]` has no intersection, and `a**` is an error. So a
//! pattern is translated into one that both read alike: each character is a number, and each atom has its own flags.

mod atoms;

use std::collections::BTreeSet;

use regex::{Regex, RegexBuilder};

use crate::limits::{PATTERN_BYTES_MAX, PATTERN_PROGRAM_BYTES_MAX};
use atoms::literal;

/// RE2/J's largest count in `{n,m}`.
const REPEAT_MAX: u32 = 1_000;

#[derive(Clone, Debug)]
pub(crate) struct TopicPattern(Regex);

/// The texts are RE2/J's, because clients show them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PatternError {
    #[error("missing closing ]")]
    OpenClass,
    #[error("missing closing )")]
    OpenGroup,
    /// RE2/J calls this an internal error.
    #[error("unexpected )")]
    UnopenedGroup,
    #[error("invalid character class range")]
    Range,
    #[error("invalid escape sequence")]
    Escape,
    #[error("trailing backslash at end of expression")]
    TrailingBackslash,
    #[error("invalid named capture")]
    Name,
    #[error("duplicate capture group name")]
    DuplicateName,
    #[error("invalid or unsupported Perl syntax")]
    Flags,
    #[error("invalid nested repetition operator")]
    NestedRepeat,
    #[error("invalid repeat count")]
    RepeatCount,
    #[error("missing argument to repetition operator")]
    NothingToRepeat,
    #[error("the expression is too large or too deeply nested")]
    TooLarge,
}

#[derive(Default)]
struct Translation<'a> {
    rest: &'a str,
    output: String,
    ignores_case: bool,
    /// `ignores_case` outside each open group.
    outer: Vec<bool>,
    names: BTreeSet<&'a str>,
    /// True if the output ends with something that can be repeated.
    has_atom: bool,
}

impl TopicPattern {
    pub(crate) fn new(pattern: &str) -> Result<Self, PatternError> {
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(PatternError::TooLarge);
        }
        let translation = Translation {
            rest: pattern,
            ..Translation::default()
        };
        let whole = format!(r"\A(?:{})\z", translation.run()?);
        let regex = RegexBuilder::new(&whole)
            .size_limit(PATTERN_PROGRAM_BYTES_MAX)
            .build();
        regex.map(Self).map_err(|_| PatternError::TooLarge)
    }

    /// The pattern must match the whole name.
    pub(crate) fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

impl<'a> Translation<'a> {
    fn run(mut self) -> Result<String, PatternError> {
        let mut follows_repeat = false;
        loop {
            if let Some(repeat) = self.repeat()? {
                if follows_repeat {
                    return Err(PatternError::NestedRepeat);
                }
                if !self.has_atom {
                    return Err(PatternError::NothingToRepeat);
                }
                // Laziness can't change whether a whole name matches. The mark keeps a later `?` from being read as one.
                self.skip("?");
                self.output.extend([repeat, "?"]);
                follows_repeat = true;
                continue;
            }
            let Some(next) = self.take() else { break };
            // RE2/J counts a brace as a repeat even where it is plain text.
            follows_repeat = next == '{';
            self.item(next)?;
        }
        match self.outer.is_empty() {
            true => Ok(self.output),
            false => Err(PatternError::OpenGroup),
        }
    }

    fn item(&mut self, first: char) -> Result<(), PatternError> {
        match first {
            '(' => self.group()?,
            ')' => {
                self.ignores_case = self.outer.pop().ok_or(PatternError::UnopenedGroup)?;
                self.output.push(')');
                self.has_atom = true;
            }
            '|' => {
                self.output.push('|');
                self.has_atom = false;
            }
            '^' | '$' => self.atom(&first.to_string()),
            '.' => self.atom("[[:ascii:]]"),
            '[' => self.class()?,
            '\\' => self.escape()?,
            _ => self.atom(&literal(first.into())),
        }
        Ok(())
    }

    fn atom(&mut self, text: &str) {
        let open = if self.ignores_case { "(?i:" } else { "(?:" };
        self.output.extend([open, text, ")"]);
        self.has_atom = true;
    }

    fn repeat(&mut self) -> Result<Option<&'a str>, PatternError> {
        let length = match self.rest.chars().next() {
            Some('*' | '+' | '?') => 1,
            Some('{') => match counted_repeat(self.rest) {
                Some(length) => length?,
                None => return Ok(None),
            },
            _ => return Ok(None),
        };
        let (repeat, rest) = self.rest.split_at(length);
        self.rest = rest;
        Ok(Some(repeat))
    }

    fn group(&mut self) -> Result<(), PatternError> {
        let outer = self.ignores_case;
        if self.skip("?P<") || self.skip("?<") {
            let name = self.until(">").ok_or(PatternError::Name)?;
            if name.is_empty() || !name.chars().all(|c| c == '_' || c.is_ascii_alphanumeric()) {
                return Err(PatternError::Name);
            }
            if !self.names.insert(name) {
                return Err(PatternError::DuplicateName);
            }
        } else if self.skip("?") && self.set_flags()? == ')' {
            return Ok(());
        }
        self.outer.push(outer);
        self.output.push_str("(?:");
        self.has_atom = false;
        Ok(())
    }

    /// Returns the character after the flags. Only `i` has an effect, because a topic's name has no line break.
    fn set_flags(&mut self) -> Result<char, PatternError> {
        let (mut is_on, mut previous) = (true, None);
        loop {
            let next = self.take();
            match next {
                Some('i') => self.ignores_case = is_on,
                Some('m' | 's' | 'U') => {}
                Some('-') if is_on => is_on = false,
                Some(end @ (':' | ')')) if previous != Some('-') => return Ok(end),
                _ => return Err(PatternError::Flags),
            }
            previous = next;
        }
    }

    fn take(&mut self) -> Option<char> {
        self.take_if(|_| true)
    }

    fn take_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next().filter(|next| is_wanted(*next))?;
        self.rest = chars.as_str();
        Some(next)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Takes the text before `end`, and skips `end`.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (before, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(before)
    }
}

/// The length of the `{n}`, `{n,}` or `{n,m}` that begins `text`. `None` if the brace is plain text.
fn counted_repeat(text: &str) -> Option<Result<usize, PatternError>> {
    let count = |digits: &str| {
        let is_number = digits.bytes().all(|byte| byte.is_ascii_digit())
            && (digits == "0" || digits.bytes().next()? != b'0');
        is_number.then(|| digits.parse().unwrap_or(u32::MAX))
    };
    let (inside, _) = text.strip_prefix('{')?.split_once('}')?;
    let (min, max) = inside.split_once(',').unwrap_or((inside, ""));
    let min = count(min)?;
    let max = if max.is_empty() { min } else { count(max)? };
    Some(match min <= max && max <= REPEAT_MAX {
        true => Ok(inside.len() + 2),
        false => Err(PatternError::RepeatCount),
    })
}

#[cfg(test)]
mod tests;
