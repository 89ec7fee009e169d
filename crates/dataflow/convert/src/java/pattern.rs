//! Regular expressions in options. They run in linear time, so look-around and back references are refused.

use mainstem_plugin::{Config, InvalidOption};
use regex::Regex;

/// Compiles the value of an option so that it must match a whole text, like Java's `matches`.
pub fn whole_match(option: &str, pattern: &str) -> Result<Regex, InvalidOption> {
    // On its own first: `a)(b` would be valid inside the group.
    compile(option, pattern)?;
    compile(option, &format!("^(?:{})$", unquote(pattern)))
}

fn compile(option: &str, pattern: &str) -> Result<Regex, InvalidOption> {
    Regex::new(&unquote(pattern)).map_err(|cause| {
        let cause = cause.to_string();
        let reason = cause.rsplit("error: ").next().unwrap_or_default();
        InvalidOption::new(option, format!("invalid regular expression: {reason}"))
    })
}

/// Translates Java's `\Q…\E`.
fn unquote(mut pattern: &str) -> String {
    let mut plain = String::new();
    while let Some((before, after)) = pattern.split_once('\\') {
        plain.push_str(before);
        let mut after = after.chars();
        let escaped = after.next();
        pattern = after.as_str();
        if escaped == Some('Q') {
            let (quoted, rest) = pattern.split_once("\\E").unwrap_or((pattern, ""));
            plain.push_str(&regex::escape(quoted));
            pattern = rest;
        } else {
            plain.push('\\');
            plain.extend(escaped);
        }
    }
    plain + pattern
}

/// Rewrites texts that match a pattern. In the replacement, `$1` and `${name}` are groups, and a backslash escapes.
pub struct Replacement {
    whole: Regex,
    /// Java replaces the first match, which may be shorter than the whole text: `a|ab` replaces only the `a` of `ab`.
    first: Regex,
    template: String,
}

impl Replacement {
    /// Takes the names of the two options.
    pub fn new(config: &Config, pattern: &str, replacement: &str) -> Result<Self, InvalidOption> {
        let first = compile(pattern, config.text(pattern))?;
        let template = translate(config.text(replacement), &first).ok_or_else(|| {
            InvalidOption::new(
                replacement,
                format!("each $ must name a group of {pattern}, as in $1 or ${{name}}"),
            )
        })?;
        Ok(Self {
            whole: whole_match(pattern, config.text(pattern))?,
            first,
            template,
        })
    }

    /// `None` unless the whole text matches.
    pub fn apply(&self, text: &str) -> Option<String> {
        self.whole
            .is_match(text)
            .then(|| self.first.replace(text, &self.template).into_owned())
    }
}

/// Turns Java's `$1_a` into `${1}_a`.
fn translate(replacement: &str, regex: &Regex) -> Option<String> {
    let mut template = String::new();
    let mut rest = replacement.chars().peekable();
    while let Some(next) = rest.next() {
        match next {
            '\\' if rest.next_if_eq(&'$').is_some() => template.push_str("$$"),
            '\\' => template.push(rest.next()?),
            '$' if rest.next_if_eq(&'{').is_some() => {
                let name: String = rest.by_ref().take_while(|next| *next != '}').collect();
                let group = regex
                    .capture_names()
                    .position(|found| found == Some(&name))?;
                template.push_str(&format!("${{{group}}}"));
            }
            '$' => {
                // A digit belongs to the number only while that group exists.
                let extend = |group: usize, digit: char| {
                    Some(group * 10 + digit.to_digit(10)? as usize)
                        .filter(|group| *group < regex.captures_len())
                };
                let mut group = extend(0, rest.next()?)?;
                while let Some(longer) = rest.peek().and_then(|digit| extend(group, *digit)) {
                    group = longer;
                    rest.next();
                }
                template.push_str(&format!("${{{group}}}"));
            }
            _ => template.push(next),
        }
    }
    Some(template)
}
