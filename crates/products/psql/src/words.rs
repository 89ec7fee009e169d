//! Reads the tokens of a statement that the connection runs itself.

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};
use mainstem_sql::Name;

use crate::error::{PsqlError, Result};

pub(crate) struct Words<'a> {
    text: &'a str,
    /// Each with its first byte. The next one is the last.
    rest: Vec<(usize, Token)>,
}

impl<'a> Words<'a> {
    /// It has no words if the text has an error.
    pub(crate) fn new(text: &'a str) -> Self {
        let mut rest = tokens(text).unwrap_or_default();
        rest.retain(|(_, token)| *token != Token::SemiColon);
        rest.reverse();
        Self { text, rest }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The byte at which the next token starts.
    pub(crate) fn place(&self) -> usize {
        self.rest.last().map_or(self.text.len(), |(byte, _)| *byte)
    }

    /// Whether this keyword or symbol comes next.
    pub(crate) fn is(&self, wanted: &str) -> bool {
        self.rest
            .last()
            .is_some_and(|(_, token)| token.to_string().eq_ignore_ascii_case(wanted))
    }

    pub(crate) fn take(&mut self, wanted: &str) -> bool {
        self.is(wanted) && self.rest.pop().is_some()
    }

    pub(crate) fn expect(&mut self, wanted: &'static str) -> Result<()> {
        self.take(wanted)
            .then_some(())
            .ok_or_else(|| self.unexpected(wanted))
    }

    pub(crate) fn end(&self) -> Result<()> {
        self.is_empty()
            .then_some(())
            .ok_or_else(|| self.unexpected("the end of the statement"))
    }

    pub(crate) fn unexpected(&self, wanted: &'static str) -> PsqlError {
        let found = self.rest.last().map(|(_, token)| token.to_string());
        PsqlError::Expected(wanted, found.unwrap_or_default())
    }

    /// The next token without its quotes. A word without any is in lower case.
    pub(crate) fn value(&mut self) -> Option<String> {
        Some(match self.rest.pop()?.1 {
            Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
            Token::Word(word) => word.value,
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => text,
            other => other.to_string(),
        })
    }

    pub(crate) fn number(&mut self) -> Option<usize> {
        let number = self.rest.last()?.1.to_string().parse().ok()?;
        self.rest.pop().map(|_| number)
    }

    pub(crate) fn name(&mut self) -> Result<String> {
        match self.rest.last() {
            Some((_, Token::Word(_))) => Ok(self.value().unwrap_or_default()),
            _ => Err(self.unexpected("a name")),
        }
    }

    /// A name that may follow the schema `public`, and a database.
    pub(crate) fn table(&mut self) -> Result<Name> {
        let mut parts = vec![self.name()?];
        while self.take(".") {
            parts.push(self.name()?);
        }
        match &parts[..] {
            [.., schema, _] if schema != "public" => {
                Err(PsqlError::Expected("the schema public", schema.clone()))
            }
            _ => Ok(Name {
                text: parts.pop().unwrap_or_default(),
                place: None,
            }),
        }
    }

    /// Names with commas between them.
    pub(crate) fn names(&mut self) -> Result<Vec<String>> {
        let mut names = vec![self.name()?];
        while self.take(",") {
            names.push(self.name()?);
        }
        Ok(names)
    }

    /// The text from here to the end of the statement, or else to a bracket that was opened before. Spaces stand for what is before it, so
    /// that errors have their places.
    pub(crate) fn query(&mut self) -> String {
        let (start, mut depth) = (self.place(), 0_usize);
        while let Some((_, token)) = self
            .rest
            .pop_if(|(_, token)| depth > 0 || *token != Token::RParen)
        {
            depth =
                depth + usize::from(token == Token::LParen) - usize::from(token == Token::RParen);
        }
        let before = self.text[..start]
            .chars()
            .map(|it| if it == '\n' { it } else { ' ' });
        String::from_iter(before) + &self.text[start..self.place()]
    }
}

/// Each token with its first byte, without white space and comments.
pub(crate) fn tokens(text: &str) -> Option<Vec<(usize, Token)>> {
    let mut tokens = Tokenizer::new(&GenericDialect {}, text)
        .tokenize_with_location()
        .ok()?;
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    let mut places = text
        .char_indices()
        .scan((1_u64, 1_u64), |next, (byte, character)| {
            let place = *next;
            *next = if character == '\n' {
                (place.0 + 1, 1)
            } else {
                (place.0, place.1 + 1)
            };
            Some((place, byte))
        });
    let placed = tokens.into_iter().map(|it| {
        let wanted = (it.span.start.line, it.span.start.column);
        Some((places.find(|(place, _)| *place >= wanted)?.1, it.token))
    });
    placed.collect()
}

/// Parses the query inside another statement.
pub(crate) type ParseQuery<Q> = fn(&mut Words<'_>) -> Result<Q>;
