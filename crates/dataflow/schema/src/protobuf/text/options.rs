//! Prints the name and value of an option.

use std::iter::Peekable;

use prost_reflect::prost_types::UninterpretedOption;

use super::tokens::{quote, tokens, unquote};

pub fn name(option: &UninterpretedOption) -> String {
    let parts = option.name.iter().map(|part| match part.is_extension {
        true => format!("({})", part.name_part),
        false => part.name_part.clone(),
    });
    parts.collect::<Vec<_>>().join(".")
}

pub fn value(option: &UninterpretedOption, is_normalized: bool) -> String {
    if let Some(text) = &option.aggregate_value {
        return Aggregate {
            tokens: tokens(text).peekable(),
            is_normalized,
        }
        .message();
    }
    (option.string_value.as_deref().map(quote))
        .or(option.positive_int_value.map(|number| number.to_string()))
        .or(option.negative_int_value.map(|number| number.to_string()))
        .or(option.double_value.map(|number| format!("{number:?}")))
        .unwrap_or_else(|| option.identifier_value().to_owned())
}

pub fn indent(text: &str) -> String {
    text.lines().flat_map(|line| ["  ", line, "\n"]).collect()
}

/// One item per line, in brackets.
pub fn list(items: &[String]) -> String {
    format!("[\n{}]", indent(&items.join(",\n")))
}

/// Lays out a message in text format. Its syntax and depth were checked before.
struct Aggregate<I: Iterator> {
    tokens: Peekable<I>,
    is_normalized: bool,
}

impl<'a, I: Iterator<Item = &'a str>> Aggregate<I> {
    fn message(&mut self) -> String {
        let mut members = Vec::new();
        while let Some(token) = self.next_item() {
            let name = match token {
                "[" => format!(
                    "[{}]",
                    std::iter::from_fn(|| self.next_item()).collect::<String>()
                ),
                _ => token.to_owned(),
            };
            members.extend(self.value().map(|value| (name, value)));
        }
        if self.is_normalized {
            members.sort_by(|left, right| left.0.cmp(&right.0));
        }
        let lines: Vec<_> = members
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect();
        format!("{{\n{}}}", indent(&lines.join(",\n")))
    }

    fn value(&mut self) -> Option<String> {
        Some(match self.next_item()? {
            "{" | "<" => self.message(),
            "[" => match std::iter::from_fn(|| self.value())
                .collect::<Vec<_>>()
                .as_slice()
            {
                [only] if self.is_normalized => only.clone(),
                items => list(items),
            },
            "-" => format!("-{}", self.tokens.next()?),
            token if token.starts_with('"') => {
                let mut bytes = unquote(token);
                while let Some(adjacent) = self.tokens.next_if(|token| token.starts_with('"')) {
                    bytes.extend(unquote(adjacent));
                }
                quote(&bytes)
            }
            token => token.to_owned(),
        })
    }

    /// Skips separators. Returns `None` at a closing bracket.
    fn next_item(&mut self) -> Option<&'a str> {
        let token = self.tokens.find(|token| !matches!(*token, "," | ";" | ":"));
        token.filter(|token| !matches!(*token, "}" | ">" | "]"))
    }
}
