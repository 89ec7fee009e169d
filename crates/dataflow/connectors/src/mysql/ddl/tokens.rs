//! Splits a statement into tokens as the server did, and walks over them.
//!
//! Quotes depend on the session's `sql_mode`, and a comment such as `/*!80023 INVISIBLE */` is code for servers of that version or later.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

use super::{Flavor, Problem, Server};

const ANSI_QUOTES: u64 = 1 << 2;
const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;

#[derive(Debug, PartialEq)]
pub enum Token<'a> {
    /// A keyword, a bare name or a number.
    Word(&'a str),
    Name(String),
    Text(String),
    Symbol(char),
}

pub struct Lexer<'a> {
    rest: &'a str,
    server: &'a Server,
    sql_mode: u64,
    is_in_code_comment: bool,
    /// True directly after a name or its dot: `shop.1e3` has no number.
    is_in_path: bool,
}

impl<'a> Iterator for Lexer<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        while let Some(rest) = self.after_blank() {
            (self.rest, self.is_in_path) = (rest, false);
        }
        let token = match self.rest.chars().next()? {
            '`' => Token::Name(self.quoted('`', false)?),
            '"' if self.sql_mode & ANSI_QUOTES != 0 => Token::Name(self.quoted('"', false)?),
            quote @ ('\'' | '"') => {
                Token::Text(self.quoted(quote, self.sql_mode & NO_BACKSLASH_ESCAPES == 0)?)
            }
            ';' => return None,
            first => {
                let length = self.word_length();
                let (word, rest) = self.rest.split_at(length.max(1));
                self.rest = rest;
                if length == 0 {
                    Token::Symbol(first)
                } else {
                    Token::Word(word)
                }
            }
        };
        self.is_in_path = matches!(token, Token::Word(_) | Token::Name(_) | Token::Symbol('.'));
        Some(token)
    }
}

impl<'a> Lexer<'a> {
    pub fn new(sql: &'a str, server: &'a Server, sql_mode: u64) -> Self {
        Self {
            rest: sql,
            server,
            sql_mode,
            is_in_code_comment: false,
            is_in_path: false,
        }
    }

    /// The text after a space, a comment, or a bracket of a code comment. `None` if a token is next.
    fn after_blank(&mut self) -> Option<&'a str> {
        let after = |text: &'a str, end| text.split_once(end).map_or("", |(_, rest)| rest);
        Some(match self.rest.as_bytes() {
            [..=b' ', ..] => &self.rest[1..],
            [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ', ..] => after(self.rest, "\n"),
            [b'*', b'/', ..] if self.is_in_code_comment => {
                self.is_in_code_comment = false;
                &self.rest[2..]
            }
            [b'/', b'*', ..] => {
                let code = self.code(&self.rest[2..]);
                self.is_in_code_comment |= code.is_some();
                code.unwrap_or_else(|| after(&self.rest[2..], "*/"))
            }
            _ => return None,
        })
    }

    fn code(&self, comment: &'a str) -> Option<&'a str> {
        let is_mariadb = self.server.flavor == Flavor::Mariadb;
        let for_mariadb = comment.strip_prefix("M!").filter(|_| is_mariadb);
        let code = for_mariadb.or_else(|| comment.strip_prefix('!'))?;
        let digits = code.bytes().take(6).take_while(u8::is_ascii_digit).count();
        if digits < 5 {
            return Some(code);
        }
        let version: u32 = code[..digits].parse().ok()?;
        let is_foreign =
            is_mariadb && for_mariadb.is_none() && (50_700..100_000).contains(&version);
        (version <= self.server.version && !is_foreign).then_some(&code[digits..])
    }

    fn word_length(&self) -> usize {
        static NUMBER: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r"^([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?")
                .expect("the pattern is valid")
        });
        let is_end = |c: char| c.is_ascii() && !c.is_ascii_alphanumeric() && c != '_' && c != '$';
        let word = self.rest.find(is_end).unwrap_or(self.rest.len());
        let number = NUMBER.find(self.rest).filter(|_| !self.is_in_path);
        word.max(number.map_or(0, |number| number.end()))
    }

    fn quoted(&mut self, quote: char, has_escapes: bool) -> Option<String> {
        let (mut chars, mut text) = (self.rest[1..].chars(), String::new());
        loop {
            match chars.next()? {
                c if c == quote && chars.as_str().starts_with(quote) => text.extend(chars.next()),
                c if c == quote => break,
                '\\' if has_escapes => match chars.next()? {
                    '0' => text.push('\0'),
                    'b' => text.push('\x08'),
                    'n' => text.push('\n'),
                    'r' => text.push('\r'),
                    't' => text.push('\t'),
                    'Z' => text.push('\x1a'),
                    wildcard @ ('%' | '_') => text.extend(['\\', wildcard]),
                    c => text.push(c),
                },
                c => text.push(c),
            }
        }
        self.rest = chars.as_str();
        Some(text)
    }
}

impl Token<'_> {
    pub fn is(&self, keyword: &str) -> bool {
        match self {
            Self::Word(word) => word.eq_ignore_ascii_case(keyword),
            Self::Symbol(symbol) => keyword.starts_with(*symbol),
            _ => false,
        }
    }
}

/// The unread tokens of a statement, or of a part of it.
#[derive(Clone, Copy)]
pub struct Cursor<'a>(pub &'a [Token<'a>]);

impl<'a> Cursor<'a> {
    pub fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// Takes a phrase such as `IF NOT EXISTS`, if all of it is next.
    pub fn eat(&mut self, phrase: &str) -> bool {
        let mut tokens = self.0.iter();
        let is_next = phrase
            .split(' ')
            .all(|word| tokens.next().is_some_and(|token| token.is(word)));
        if is_next {
            self.0 = tokens.as_slice();
        }
        is_next
    }

    pub fn eat_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.eat(phrase))
    }

    pub fn starts_with(mut self, phrases: &[&str]) -> bool {
        self.eat_any(phrases)
    }

    /// Takes everything up to and including a phrase outside of parentheses.
    pub fn seek(&mut self, phrase: &str) -> bool {
        while !self.is_empty() {
            if self.eat(phrase) {
                return true;
            }
            self.skip();
        }
        false
    }

    /// True if the phrase is anywhere, also in parentheses.
    pub fn contains(self, phrase: &str) -> bool {
        (0..self.0.len()).any(|at| Self(&self.0[at..]).eat(phrase))
    }

    /// Takes one token, or a pair of parentheses with their content.
    pub fn skip(&mut self) {
        if self.group().is_none() {
            self.0.split_off_first();
        }
    }

    /// Takes a pair of parentheses, and returns their content.
    pub fn group(&mut self) -> Option<Self> {
        if !self.eat("(") {
            return None;
        }
        let mut depth = 1;
        let end = self.0.iter().position(|token| {
            depth += i32::from(token.is("(")) - i32::from(token.is(")"));
            depth == 0
        });
        let content = self.0.split_off(..end.unwrap_or(self.0.len()))?;
        self.eat(")");
        Some(Self(content))
    }

    /// The parts between commas.
    pub fn items(mut self) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let all = self.0;
            let comma = usize::from(self.seek(","));
            (!all.is_empty()).then(|| Self(&all[..all.len() - self.0.len() - comma]))
        })
    }

    pub fn name(&mut self) -> Result<&'a str, Problem> {
        match self.0.split_off_first() {
            Some(Token::Word(name)) => Ok(name),
            Some(Token::Name(name) | Token::Text(name)) => Ok(name),
            _ => Err(Problem::Expected("a name")),
        }
    }

    /// Takes a string. Adjacent strings are one.
    pub fn text(&mut self) -> Option<Cow<'a, str>> {
        let mut whole: Option<Cow<str>> = None;
        while let [Token::Text(text), rest @ ..] = self.0 {
            *whole.get_or_insert_default() += text.as_str();
            self.0 = rest;
        }
        whole
    }

    /// Takes `CHARACTER SET` or `COLLATE`, and stores the character set that it names. That may be `default`.
    pub fn charset(&mut self, charset: &mut Option<String>) -> Result<bool, Problem> {
        let is_collation = self.eat("COLLATE");
        if !is_collation && !self.eat_any(&["CHARACTER SET", "CHAR SET", "CHARSET"]) {
            return Ok(false);
        }
        self.eat("=");
        match self.name()?.to_lowercase().split('_').next() {
            // These collations fit any character set.
            Some("uca1400" | "default") if is_collation => {}
            name => *charset = name.map(str::to_owned),
        }
        Ok(true)
    }
}
