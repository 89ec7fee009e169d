//! A JSON parser for what `serde_json` can't do: it keeps the digits of numbers, takes the depth
//! limit as a parameter, and skips comments as Java Avro does.

use std::borrow::Cow;

use serde_json::Value;

use crate::SchemaError;
use crate::scanner::{Expected, Scanner};

#[derive(Debug)]
pub(crate) enum Json<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<Member<'a>>),
}

pub(crate) type Member<'a> = (Cow<'a, str>, Json<'a>);

#[derive(Debug, thiserror::Error)]
pub(crate) enum JsonError {
    #[error("expected {expected} at line {line}, column {column}")]
    Syntax {
        expected: &'static str,
        line: usize,
        column: usize,
    },
    #[error("it has more than {limit} levels")]
    TooDeep { limit: usize },
}

impl From<JsonError> for SchemaError {
    fn from(error: JsonError) -> Self {
        match error {
            JsonError::TooDeep { limit } => Self::TooDeep { limit },
            JsonError::Syntax { .. } => Self::Syntax {
                reason: error.to_string(),
            },
        }
    }
}

impl<'a> Json<'a> {
    pub(crate) fn parse(text: &'a str, depth_max: usize) -> Result<Self, JsonError> {
        let mut parser = Parser {
            text,
            rest: text,
            depth_max,
        };
        let json = parser.value(0)?;
        match parser.peek() {
            None => Ok(json),
            Some(_) => Err(parser.expected("the end of the text")),
        }
    }

    /// Rounds numbers that don't fit into 64 bits. The last of two equal keys wins.
    pub(crate) fn to_value(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(*value),
            Self::Number(text) => text
                .parse::<i64>()
                .map(Value::from)
                .or_else(|_| text.parse::<u64>().map(Value::from))
                .or_else(|_| text.parse::<f64>().map(Value::from))
                .unwrap_or_default(),
            Self::String(text) => Value::from(&**text),
            Self::Array(items) => items.iter().map(Self::to_value).collect(),
            Self::Object(members) => members
                .iter()
                .map(|(key, value)| (&**key, value.to_value()))
                .collect(),
        }
    }

    /// The type, for error messages.
    pub(crate) fn describe(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::String(_) => "a string",
            Self::Array(_) => "an array",
            Self::Object(_) => "an object",
        }
    }

    pub(crate) fn sort_keys(&mut self) {
        match self {
            Self::Array(items) => items.iter_mut().for_each(Self::sort_keys),
            Self::Object(members) => {
                members.sort_by(|(left, _), (right, _)| left.cmp(right));
                members.iter_mut().for_each(|(_, value)| value.sort_keys());
            }
            _ => {}
        }
    }

    /// Appends the text without white space.
    pub(crate) fn print(&self, out: &mut String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(text) => out.push_str(text),
            Self::String(text) => print_string(text, out),
            Self::Array(items) => print_array(items, out, Self::print),
            Self::Object(members) => {
                print_object(
                    members.iter().map(|(key, value)| (key, value)),
                    out,
                    Self::print,
                );
            }
        }
    }
}

/// True if the value has at most this many levels of arrays and objects.
pub(crate) fn fits_depth(json: &Value, levels: usize) -> bool {
    let fits = |child| fits_depth(child, levels - 1);
    match json {
        Value::Array(items) => levels > 0 && items.iter().all(fits),
        Value::Object(members) => levels > 0 && members.values().all(fits),
        _ => true,
    }
}

pub(crate) fn print_array<T>(items: &[T], out: &mut String, print: fn(&T, &mut String)) {
    out.push('[');
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        print(item, out);
    }
    out.push(']');
}

pub(crate) fn print_object<T>(
    members: impl IntoIterator<Item = (impl AsRef<str>, T)>,
    out: &mut String,
    print: fn(T, &mut String),
) {
    out.push('{');
    for (index, (key, value)) in members.into_iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        print_string(key.as_ref(), out);
        out.push(':');
        print(value, out);
    }
    out.push('}');
}

/// Escapes as Jackson does, with upper-case hex digits: a schema's text is its identity.
pub(crate) fn print_string(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            ..' ' => out.push_str(&format!("\\u{:04X}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out.push('"');
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    depth_max: usize,
}

impl<'a> Parser<'a> {
    fn value(&mut self, depth: usize) -> Result<Json<'a>, JsonError> {
        match self.peek() {
            Some(b'[' | b'{') if depth >= self.depth_max => Err(JsonError::TooDeep {
                limit: self.depth_max,
            }),
            Some(b'[') => self
                .list("]", |parser| parser.value(depth + 1))
                .map(Json::Array),
            Some(b'{') => self
                .list("}", |parser| parser.member(depth + 1))
                .map(Json::Object),
            Some(b'"') => self.string().map(Json::String),
            Some(b'-' | b'0'..=b'9') => self.number().map(Json::Number),
            _ if self.eat("null") => Ok(Json::Null),
            _ if self.eat("true") => Ok(Json::Bool(true)),
            _ if self.eat("false") => Ok(Json::Bool(false)),
            _ => Err(self.expected("a JSON value")),
        }
    }

    /// Starts at the opening bracket.
    fn list<T>(
        &mut self,
        close: &str,
        item: impl Fn(&mut Self) -> Result<T, JsonError>,
    ) -> Result<Vec<T>, JsonError> {
        self.rest = &self.rest[1..];
        let mut items = Vec::new();
        while !self.eat(close) {
            if !items.is_empty() && !self.eat(",") {
                return Err(self.expected("a comma or a closing bracket"));
            }
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn member(&mut self, depth: usize) -> Result<Member<'a>, JsonError> {
        if self.peek() != Some(b'"') {
            return Err(self.expected("a key in double quotes"));
        }
        let key = self.string()?;
        if !self.eat(":") {
            return Err(self.expected("a colon"));
        }
        Ok((key, self.value(depth)?))
    }

    /// Starts at the opening quote.
    fn string(&mut self) -> Result<Cow<'a, str>, JsonError> {
        let mut json = Scanner::new(self.rest.as_bytes());
        let text = json.string().map_err(|cause| match cause {
            Expected::UNICODE => self.expected("valid escapes"),
            _ => self.expected("a closed string without control characters"),
        })?;
        self.rest = &self.rest[self.rest.len() - json.rest().len()..];
        Ok(text)
    }

    fn number(&mut self) -> Result<&'a str, JsonError> {
        let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let (number, rest) = self
            .rest
            .split_at(self.rest.bytes().take_while(is_part).count());
        Scanner::whole(number.as_bytes(), Scanner::skip)
            .map_err(|Expected(_)| self.expected("a number"))?;
        self.rest = rest;
        Ok(number)
    }

    fn eat(&mut self, token: &str) -> bool {
        self.peek();
        self.rest
            .strip_prefix(token)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    /// Skips white space and comments, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        loop {
            self.rest = self.rest.trim_ascii_start();
            self.rest = match self.rest.as_bytes() {
                [b'/', b'/', ..] => self.rest.split_once('\n').map_or("", |(_, rest)| rest),
                [b'/', b'*', ..] => match self.rest[2..].split_once("*/") {
                    Some((_, rest)) => rest,
                    None => return Some(b'/'),
                },
                bytes => return bytes.first().copied(),
            };
        }
    }

    fn expected(&self, expected: &'static str) -> JsonError {
        let before = &self.text[..self.text.len() - self.rest.len()];
        JsonError::Syntax {
            expected,
            line: before.split('\n').count(),
            column: before.chars().rev().take_while(|&c| c != '\n').count() + 1,
        }
    }
}
