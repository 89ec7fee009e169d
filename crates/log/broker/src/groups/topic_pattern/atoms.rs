//! Translates escapes and character classes. Names of topics are ASCII, so a class keeps only that part, which makes its program small.

use regex::Regex;

use super::{PatternError, Translation};

const POSIX_CLASSES: &str =
    "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";

/// A surrogate is no `char`. Like its replacement, it matches no topic.
pub(super) fn literal(code: u32) -> String {
    let code = char::from_u32(code).map_or(0xd7ff, u32::from);
    format!(r"\x{{{code:x}}}")
}

impl Translation<'_> {
    /// Continues after a backslash outside a class.
    pub(super) fn escape(&mut self) -> Result<(), PatternError> {
        if let Some(anchor) = self.take_if(|next| "AzbB".contains(next)) {
            self.atom(&format!(r"\{anchor}"));
        } else if self.skip("Q") {
            let quoted = self
                .until(r"\E")
                .unwrap_or_else(|| std::mem::take(&mut self.rest));
            quoted
                .chars()
                .for_each(|next| self.atom(&literal(next.into())));
        } else if let Some(class) = self.named_class()? {
            self.ascii_of(&class);
        } else {
            let code = self.escaped_code()?;
            self.atom(&literal(code));
        }
        Ok(())
    }

    /// Continues after `[`.
    pub(super) fn class(&mut self) -> Result<(), PatternError> {
        let negation = if self.skip("^") { "^" } else { "" };
        // The first character may be `]`.
        let mut items = self.class_item()?;
        while !self.skip("]") {
            items += &self.class_item()?;
        }
        self.ascii_of(&format!("[{negation}{items}]"));
        Ok(())
    }

    fn ascii_of(&mut self, class: &str) {
        self.atom(&format!("[{class}&&[[:ascii:]]]"));
    }

    fn class_item(&mut self) -> Result<String, PatternError> {
        let start = self.rest;
        if start.starts_with("[:")
            && let Some(open) = self.until(":]")
        {
            let name = open.strip_prefix("[:^").or(open.strip_prefix("[:"));
            return match POSIX_CLASSES.split(' ').any(|known| Some(known) == name) {
                true => Ok(format!("{open}:]")),
                false => Err(PatternError::Range),
            };
        }
        if self.skip(r"\")
            && let Some(class) = self.named_class()?
        {
            return Ok(class);
        }
        self.rest = start;
        let low = self.class_code()?;
        let is_range = !self.rest.starts_with("-]") && self.skip("-");
        let high = if is_range { self.class_code()? } else { low };
        match low <= high {
            true => Ok(format!("{}-{}", literal(low), literal(high))),
            false => Err(PatternError::Range),
        }
    }

    fn class_code(&mut self) -> Result<u32, PatternError> {
        match self.take().ok_or(PatternError::OpenClass)? {
            '\\' => self.escaped_code(),
            plain => Ok(plain.into()),
        }
    }

    /// `\d`, `\pL`, `\P{^Greek}` and so on, after the backslash.
    fn named_class(&mut self) -> Result<Option<String>, PatternError> {
        let Some(letter) = self.take_if(|next| "dDsSwWpP".contains(next)) else {
            return Ok(None);
        };
        let class = match letter.to_ascii_lowercase() {
            'd' => "[:digit:]".to_owned(),
            's' => "[:space:]".to_owned(),
            'w' => "[:word:]".to_owned(),
            _ => self.unicode_class().ok_or(PatternError::Range)?,
        };
        let negation = if letter.is_ascii_uppercase() { "^" } else { "" };
        Ok(Some(format!("[{negation}{class}]")))
    }

    fn unicode_class(&mut self) -> Option<String> {
        let name = match self.take()? {
            '{' => self.until("}")?.to_owned(),
            letter => letter.to_string(),
        };
        let (letter, name) = name
            .strip_prefix('^')
            .map_or(('p', &*name), |name| ('P', name));
        let is_word = name.starts_with(char::is_uppercase)
            && name.chars().all(|c| c == '_' || c.is_ascii_alphabetic());
        let property = if name.len() <= 2 || name == "Any" {
            "gc"
        } else {
            "sc"
        };
        let class = format!(r"[\{letter}{{{property}={name}}}&&[[:ascii:]]]");
        (is_word && Regex::new(&class).is_ok()).then_some(class)
    }

    /// One character, after the backslash.
    fn escaped_code(&mut self) -> Result<u32, PatternError> {
        let first = self.take().ok_or(PatternError::TrailingBackslash)?;
        let code = match first {
            // A single digit would be a back reference.
            '1'..='7' if !self.rest.starts_with(|next: char| next.is_digit(8)) => None,
            '0'..='7' => {
                let more = std::iter::from_fn(|| self.take_if(|next| next.is_digit(8)));
                number([first].into_iter().chain(more.take(2)), 8)
            }
            'x' if self.skip("{") => self
                .until("}")
                .filter(|digits| !digits.is_empty())
                .and_then(|digits| number(digits.chars(), 16)),
            'x' => self
                .take()
                .zip(self.take())
                .and_then(|(high, low)| number([high, low], 16)),
            'a' => Some(7),
            't' => Some(9),
            'n' => Some(10),
            'v' => Some(11),
            'f' => Some(12),
            'r' => Some(13),
            _ => (!first.is_ascii_alphanumeric()).then_some(first.into()),
        };
        code.ok_or(PatternError::Escape)
    }
}

fn number(digits: impl IntoIterator<Item = char>, radix: u32) -> Option<u32> {
    digits.into_iter().try_fold(0, |sum, digit| {
        Some(sum * radix + digit.to_digit(radix)?).filter(|code| *code <= char::MAX.into())
    })
}
