//! Reads the value of `sasl.jaas.config`: `Class required key="value" …;`. Words, quotes and comments follow Java's `StreamTokenizer`.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use mainstem_stdx::Secret;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// A login module and its options.
#[derive(Clone, Debug)]
pub struct JaasModule {
    /// For example `org.apache.kafka.common.security.plain.PlainLoginModule`.
    pub class: String,
    options: BTreeMap<String, Secret>,
}

/// Options are named by their number, because a misplaced quote turns a part of a password into a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    #[error("it must start with the class of a login module")]
    Class,
    #[error("the word `required` must follow the class")]
    Flag,
    #[error("option {0} must have the form key=\"value\", with the quotes")]
    Option(usize),
    #[error("a quote or a comment isn't closed")]
    Unclosed,
    #[error("it must end with a semicolon")]
    Semicolon,
    #[error("it must have exactly one login module")]
    Several,
}

enum Token {
    /// A word, or what was between quotes.
    Text(String),
    Sign(char),
}

impl JaasModule {
    pub fn parse(text: &str) -> Result<Self, JaasError> {
        let mut tokens = tokens(text)?.into_iter();
        let Some(Token::Text(class)) = tokens.next() else {
            return Err(JaasError::Class);
        };
        match tokens.next() {
            Some(Token::Text(flag)) if FLAGS.contains(&flag.to_lowercase().as_str()) => {}
            _ => return Err(JaasError::Flag),
        }
        let mut options = BTreeMap::new();
        for number in 1.. {
            match (tokens.next(), tokens.next(), tokens.next()) {
                (None, ..) => return Err(JaasError::Semicolon),
                (Some(Token::Sign(';')), None, _) => break,
                (Some(Token::Sign(';')), ..) => return Err(JaasError::Several),
                (Some(Token::Text(key)), Some(Token::Sign('=')), Some(Token::Text(value))) => {
                    options.insert(key, Secret::new(value));
                }
                _ => return Err(JaasError::Option(number)),
            }
        }
        Ok(Self { class, options })
    }

    /// The value of an option, such as `username` or `password`.
    pub fn option(&self, key: &str) -> Option<&Secret> {
        self.options.get(key)
    }

    /// The users that a PLAIN server accepts. Each has an option `user_NAME="password"`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        self.prefixed("user_")
    }

    /// The options whose names start with `prefix`, by the rest of their names.
    pub fn prefixed(&self, prefix: &'static str) -> impl Iterator<Item = (&str, &Secret)> {
        let options = self.options.iter();
        options.filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value)))
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, JaasError> {
    let starts_word = |c: char| c.is_ascii_alphabetic() || matches!(c, '_' | '$') || c >= '\u{a0}';
    let continues_word = |c: &char| starts_word(*c) || c.is_ascii_digit() || matches!(c, '.' | '-');
    let (mut chars, mut tokens) = (text.chars().peekable(), Vec::new());
    while let Some(first) = chars.next() {
        match first {
            '\0'..=' ' => {}
            '/' if chars.next_if_eq(&'*').is_some() => skip_comment(&mut chars)?,
            '/' => while chars.next_if(|c| !matches!(c, '\n' | '\r')).is_some() {},
            '"' | '\'' => tokens.push(Token::Text(quoted(&mut chars, first)?)),
            _ if starts_word(first) => {
                let rest = std::iter::from_fn(|| chars.next_if(continues_word));
                tokens.push(Token::Text(std::iter::once(first).chain(rest).collect()));
            }
            _ => tokens.push(Token::Sign(first)),
        }
    }
    Ok(tokens)
}

fn skip_comment(chars: &mut Peekable<Chars<'_>>) -> Result<(), JaasError> {
    while let Some(c) = chars.next() {
        if c == '*' && chars.next_if_eq(&'/').is_some() {
            return Ok(());
        }
    }
    Err(JaasError::Unclosed)
}

fn quoted(chars: &mut Peekable<Chars<'_>>, quote: char) -> Result<String, JaasError> {
    let mut text = String::new();
    loop {
        match chars.next() {
            None | Some('\n' | '\r') => return Err(JaasError::Unclosed),
            Some('\\') => text.push(escaped(chars).ok_or(JaasError::Unclosed)?),
            Some(c) if c == quote => return Ok(text),
            Some(c) => text.push(c),
        }
    }
}

/// The character that a backslash and what follows it stand for.
fn escaped(chars: &mut Peekable<Chars<'_>>) -> Option<char> {
    Some(match chars.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        first @ '0'..='7' => {
            let more = std::iter::from_fn(|| chars.next_if(|c| c.is_digit(8)));
            let more = more.take(if first <= '3' { 2 } else { 1 });
            let digits: String = std::iter::once(first).chain(more).collect();
            char::from(u8::from_str_radix(&digits, 8).ok()?)
        }
        other => other,
    })
}
