//! `ssl.principal.mapping.rules`: turns the subject of a certificate into a user name.
//!
//! Example: `RULE:^CN=(.*?),OU=Apps.*$/$1/L,DEFAULT` maps `CN=Billing,OU=Apps` to `billing`, and leaves other subjects as they are.

use regex::Regex;

/// Rules in order. The first one that matches the whole subject applies.
#[derive(Clone, Debug)]
pub struct MappingRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Replace {
        whole: Regex,
        part: Regex,
        /// In the syntax of the `regex` crate.
        replacement: String,
        case: fn(&str) -> String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    #[error("ssl.principal.mapping.rules: {0:?} isn't DEFAULT or RULE:pattern/replacement/")]
    Syntax(String),
    #[error(
        "ssl.principal.mapping.rules: the pattern {0:?} is invalid, or uses lookaround or backreferences, which aren't supported"
    )]
    Pattern(String),
}

impl MappingRules {
    pub fn parse(text: &str) -> Result<Self, MappingError> {
        let is_separator = |next: char| next == ',' || next.is_whitespace();
        let (mut rules, mut rest) = (Vec::new(), text.trim_start_matches(is_separator));
        while !rest.is_empty() {
            let (rule, after) = Rule::parse(rest)?;
            rules.push(rule);
            rest = after.trim_start_matches(is_separator);
        }
        Ok(Self(rules))
    }

    /// Returns `None` if no rule matches.
    pub fn name_of(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace {
                whole,
                part,
                replacement,
                case,
            } => whole
                .is_match(subject)
                .then(|| case(&replace_all(part, subject, replacement))),
        })
    }
}

impl Rule {
    /// Reads the first rule, and returns the text after it.
    fn parse(text: &str) -> Result<(Self, &str), MappingError> {
        let syntax = || MappingError::Syntax(text.to_owned());
        let Some(rest) = text.strip_prefix("RULE:") else {
            let (word, rest) = text.split_once(',').unwrap_or((text, ""));
            return (word.trim() == "DEFAULT")
                .then_some((Self::Default, rest))
                .ok_or_else(syntax);
        };
        let (pattern, rest) = until_slash(rest).ok_or_else(syntax)?;
        let (replacement, rest) = until_slash(rest).ok_or_else(syntax)?;
        // Kafka ignores anything else before the comma.
        let (flags, rest) = rest.split_once(',').unwrap_or((rest, ""));
        let case = match flags.chars().next() {
            Some('L') => str::to_lowercase,
            Some('U') => str::to_uppercase,
            _ => str::to_owned,
        };
        let compile =
            |text: &str| Regex::new(text).map_err(|_| MappingError::Pattern(pattern.to_owned()));
        let part = compile(&with_ascii_classes(pattern))?;
        let rule = Self::Replace {
            whole: compile(&format!("^(?:{part})$"))?,
            replacement: translate(replacement, part.captures_len()),
            part,
            case,
        };
        Ok((rule, rest))
    }
}

/// Splits at the first slash that no backslash escapes.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut chars = text.char_indices();
    loop {
        match chars.next()? {
            (_, '\\') => drop(chars.next()),
            (at, '/') => return Some((text.get(..at)?, text.get(at + 1..)?)),
            _ => {}
        }
    }
}

/// In Java, `\w`, `\d` and `\s` match only ASCII.
fn with_ascii_classes(pattern: &str) -> String {
    let (mut out, mut chars) = (String::new(), pattern.chars());
    while let Some(next) = chars.next() {
        if next != '\\' {
            out.push(next);
            continue;
        }
        match chars.next() {
            Some('w') => out.push_str("[[:word:]]"),
            Some('W') => out.push_str("[[:^word:]]"),
            Some('d') => out.push_str("[[:digit:]]"),
            Some('D') => out.push_str("[[:^digit:]]"),
            Some('s') => out.push_str("[[:space:]]"),
            Some('S') => out.push_str("[[:^space:]]"),
            other => out.extend(['\\'].into_iter().chain(other)),
        }
    }
    out
}

/// Translates a replacement from Java's syntax. With one group, `$1_x` becomes `${1}_x`, `$12` becomes `${1}2`, and `$2` stays text.
fn translate(replacement: &str, groups: usize) -> String {
    let (mut out, mut chars) = (String::new(), replacement.chars().peekable());
    while let Some(next) = chars.next() {
        let mut group = None;
        while next == '$'
            && let Some(digit) = chars.peek().and_then(|digit| digit.to_digit(10))
            && let longer = group.unwrap_or(0) * 10 + digit
            && usize::try_from(longer).is_ok_and(|longer| longer < groups)
        {
            group = Some(longer);
            chars.next();
        }
        let literal = if next == '\\' {
            chars.next()
        } else {
            Some(next)
        };
        match (group, literal) {
            (Some(group), _) => out.push_str(&format!("${{{group}}}")),
            _ if next == '$' && chars.peek() == Some(&'{') => out.push('$'),
            (None, Some('$')) => out.push_str("$$"),
            (None, literal) => out.extend(literal),
        }
    }
    out
}

/// Like Java's `replaceAll`, which also replaces an empty match right after another match.
fn replace_all(pattern: &Regex, text: &str, replacement: &str) -> String {
    let (mut out, mut copied, mut from) = (String::new(), 0, Some(0));
    while let Some(found) = from.and_then(|from| pattern.captures_at(text, from)) {
        let range = found.get_match().range();
        out.push_str(text.get(copied..range.start).unwrap_or_default());
        found.expand(replacement, &mut out);
        copied = range.end;
        from = match range.is_empty() {
            true => (copied + 1..=text.len()).find(|at| text.is_char_boundary(*at)),
            false => Some(copied),
        };
    }
    out + text.get(copied..).unwrap_or_default()
}
