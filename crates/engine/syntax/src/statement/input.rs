//! Splits the text into tokens. Errors point at the token that caused them.

use sqlparser::ast::{Ident, Query};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Tokenizer};

use super::{Emit, Modifiers, Name, operators, size, windows};
use crate::dialect::Mainstem;
use crate::error::{ErrorClass, SqlError, TextSpan};
use crate::error_text::ErrorText;
use crate::limits::{DEPTH_MAX, OPERATORS_MAX, QUERY_PARTS_MAX, TABLES_MAX};

/// Texts that aren't the user's start at multiples of this line. Their spans stay unique, but give no place.
const ELSEWHERE: u64 = 1 << 32;

pub(super) struct Input<'a> {
    pub(super) parser: Parser<'a>,
    /// The place after the last character.
    end: TextSpan,
    text: &'a str,
    /// The parts of the current statement that its stored text leaves out, in order.
    pub(super) cuts: Vec<[Option<TextSpan>; 2]>,
    pub(super) modifiers: Modifiers,
}

pub fn place(span: Span) -> Option<TextSpan> {
    let column = |column: u64| usize::try_from(column).unwrap_or(usize::MAX);
    let (start, end) = (span.start, span.end);
    let width = if start.line == end.line {
        end.column.saturating_sub(start.column)
    } else {
        1
    };
    (1..ELSEWHERE).contains(&start.line).then(|| TextSpan {
        line: column(start.line),
        column: column(start.column),
        width: column(width).max(1),
    })
}

fn too_deep() -> SqlError {
    SqlError::new("the statement is nested too deeply").of(ErrorClass::TooDeep).hint(format!(
        "nest fewer than {DEPTH_MAX} levels: give one CASE several WHENs, or split the query into views"
    ))
}

impl<'a> Input<'a> {
    pub(super) fn new(text: &'a str, dialect: &'static Mainstem) -> Result<Self, SqlError> {
        let tokens = Tokenizer::new(dialect, text).tokenize_with_location();
        let mut tokens = tokens.map_err(|error| {
            let at = Span::new(error.location, error.location);
            SqlError::new(lower_first(&error.message)).at(place(at))
        })?;
        if let Some(span) = size::excess_nesting(&tokens) {
            return Err(too_deep().at(place(span)));
        }

        windows::prepare(&mut tokens)?;
        let scanner = Parser::new(dialect).with_tokens_with_locations(tokens.clone());
        if let Some(span) = operators::excess(scanner) {
            let message =
                format!("the statement has more than {OPERATORS_MAX} operators in a chain");
            let hint = "write IN (...) for many ORs, or split the query into views";
            return Err(SqlError::new(message).hint(hint).at(place(span)));
        }
        let parser = Parser::new(dialect).with_recursion_limit(DEPTH_MAX);
        let text = text.trim_end();
        let last = text.rsplit('\n').next().unwrap_or_default();
        let end = TextSpan {
            line: text.split('\n').count(),
            column: last.chars().count() + 1,
            width: 1,
        };
        Ok(Self {
            end,
            text,
            parser: parser.with_tokens_with_locations(tokens),
            cuts: Vec::new(),
            modifiers: Modifiers::default(),
        })
    }

    /// For a text that the user doesn't see. Each text in one query needs its own `number`.
    pub(super) fn elsewhere(
        text: &'a str,
        dialect: &'static Mainstem,
        number: u64,
    ) -> Result<Self, SqlError> {
        let input = Self::new(text, dialect)?;
        let mut tokens = input.parser.into_tokens();
        for TokenWithSpan { span, .. } in &mut tokens {
            span.start.line += (number + 1) * ELSEWHERE;
            span.end.line += (number + 1) * ELSEWHERE;
        }
        let parser = Parser::new(dialect).with_recursion_limit(DEPTH_MAX);
        Ok(Self {
            parser: parser.with_tokens_with_locations(tokens),
            ..input
        })
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.parser.peek_token_ref().token == Token::EOF
    }

    /// Skips to the end of the statement, and returns its text from a place on.
    pub(super) fn rest_from(&mut self, start: Option<TextSpan>) -> &'a str {
        while !self.is_at_end() && !self.is_next(";") {
            self.parser.next_token();
        }
        self.since(start)
    }

    /// The text from a place to the next token.
    pub(super) fn since(&self, start: Option<TextSpan>) -> &'a str {
        let lines = super::line_starts(self.text);
        let [start, end] = [start, self.place()].map(|at| super::offset(self.text, &lines, at));
        self.text.get(start..end).unwrap_or_default().trim_end()
    }

    /// The next token as written.
    pub(super) fn next_text(&self) -> String {
        self.parser.peek_token_ref().token.to_string()
    }

    pub(super) fn place(&self) -> Option<TextSpan> {
        place(self.parser.peek_token_ref().span).or(Some(self.end))
    }

    /// Whether the next token is this word (in any case, unquoted) or symbol.
    pub(super) fn is_next(&self, wanted: &str) -> bool {
        match &self.parser.peek_token_ref().token {
            Token::Word(word) => {
                word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted)
            }
            Token::EOF | Token::SingleQuotedString(_) => false,
            token => token.to_string() == wanted,
        }
    }

    /// Takes the next token if it is this word or symbol.
    pub(super) fn take(&mut self, wanted: &str) -> bool {
        let is_next = self.is_next(wanted);
        if is_next {
            self.parser.next_token();
        }
        is_next
    }

    pub(super) fn expect(&mut self, wanted: &str) -> Result<(), SqlError> {
        match self.take(wanted) {
            true => Ok(()),
            false => Err(self.unexpected(&format!("\"{wanted}\""))),
        }
    }

    /// An error at the next token.
    pub(super) fn unexpected(&self, wanted: &str) -> SqlError {
        let found = match self.is_at_end() {
            true => "the text ends".to_owned(),
            false => format!("found \"{}\"", self.next_text()),
        };
        SqlError::new(format!("expected {wanted}, but {found}")).at(self.place())
    }

    pub(super) fn name(&mut self) -> Result<Name, SqlError> {
        let place = self.place();
        let ident = self
            .parser
            .parse_identifier()
            .map_err(|_| self.unexpected("a name"))?;
        Ok(Name {
            text: normal(ident),
            place,
        })
    }

    /// PostgreSQL's clients write `public.` or `mainstem.public.` before a name.
    pub(super) fn table_name(&mut self) -> Result<Name, SqlError> {
        self.skip_schema();
        let mut name = self.name()?;
        while self.take(".") {
            name.text = format!("{}.{}", name.text, self.name()?.text);
        }
        Ok(name)
    }

    fn skip_schema(&mut self) {
        let is_part = |at: usize, wanted: &str| {
            let [word, point] = [at, at + 1].map(|at| &self.parser.peek_nth_token_ref(at).token);
            matches!((word, point), (Token::Word(word), Token::Period) if word.value.eq_ignore_ascii_case(wanted))
        };
        let tokens = match is_part(0, "mainstem") && is_part(2, "public") {
            true => 4,
            false => 2 * usize::from(is_part(0, "public")),
        };
        for _ in 0..tokens {
            self.parser.next_token();
        }
    }

    /// The name after `CREATE TABLE` and so on.
    pub(super) fn defined_name(&mut self) -> Result<Name, SqlError> {
        self.modifiers.if_not_exists = self.cut(&[Keyword::IF, Keyword::NOT, Keyword::EXISTS]);
        let start = self.place();
        self.skip_schema();
        self.cuts.push([start, self.place()]);
        let name = self.name()?;
        if self.is_next(".") {
            let hint = "public is the only schema; a name with a point needs double quotes";
            let error = SqlError::new(format!("there is no schema \"{}\"", name.text))
                .of(ErrorClass::NoSchema);
            return Err(error.hint(hint).at(name.place));
        }
        Ok(name)
    }

    /// Takes these words if they come next, and leaves them out of the stored text.
    pub(super) fn cut(&mut self, words: &[Keyword]) -> bool {
        let start = self.place();
        let is_there = self.parser.parse_keywords(words);
        self.cuts.push([start, self.place()]);
        is_there
    }

    /// A list of names, after its opening parenthesis.
    pub(super) fn names(&mut self) -> Result<Vec<Name>, SqlError> {
        let mut names = vec![self.name()?];
        while self.take(",") {
            names.push(self.name()?);
        }
        self.expect(")")?;
        Ok(names)
    }

    /// A query inside another statement.
    pub(super) fn query(&mut self) -> Result<Box<Query>, SqlError> {
        let query = self.query_with_emit()?;
        if let Some(emit) = Emit::of(&query).filter(|_| self.is_next("LIMIT")) {
            let message = format!(
                "only a SELECT by itself can have a LIMIT after {}",
                emit.clause()
            );
            return Err(SqlError::new(message)
                .hint("leave out the LIMIT")
                .at(self.place()));
        }
        Ok(query)
    }

    /// A query that is a statement. It may end with `EMIT CHANGES LIMIT n`.
    pub(super) fn select(&mut self) -> Result<Box<Query>, SqlError> {
        let mut query = self.query_with_emit()?;
        if Emit::of(&query).is_some() && self.take("LIMIT") {
            let rows = self.next_text().parse::<usize>();
            let rows = rows.map_err(|_| self.unexpected("a number of changes"))?;
            self.parser.next_token();
            query
                .settings
                .get_or_insert_default()
                .push(Emit::limit_setting(rows));
        }
        Ok(query)
    }

    fn query_with_emit(&mut self) -> Result<Box<Query>, SqlError> {
        let place = self.place();
        let query = self.parser.parse_query();
        let mut query = query.map_err(|error| self.syntax(error))?;
        prepare(&mut query, place)?;
        if let Some(emit) = Emit::ALL.into_iter().find(|emit| self.take(emit.clause())) {
            query.settings = Some(vec![emit.setting()]);
        }
        Ok(query)
    }

    /// Converts an error of sqlparser. Only its message contains the place.
    pub(super) fn syntax(&self, error: ParserError) -> SqlError {
        let message = match error {
            ParserError::TokenizerError(message) | ParserError::ParserError(message) => message,
            ParserError::RecursionLimitExceeded => {
                return too_deep().at(self.place());
            }
        };
        let located = ErrorText::SyntaxPlace
            .parts(&message)
            .and_then(|[message, line, column]| {
                let place = TextSpan {
                    line: line.parse().ok()?,
                    column: column.parse().ok()?,
                    width: 1,
                };
                Some((message.to_owned(), self.widened(place)))
            });
        let (message, place) = match located {
            Some((message, place)) => (message, Some(place)),
            None => (message, self.place()),
        };
        let message = match ErrorText::SyntaxFound.split_once(&message) {
            Some((wanted, "EOF")) => format!("{wanted}, but the text ends"),
            Some((wanted, found)) => format!("{wanted}, but found \"{found}\""),
            None => message,
        };
        let message = match ErrorText::SyntaxExpected.split_once(&message) {
            Some((before, wanted)) => format!("{before}expected {wanted}"),
            None => message,
        };
        SqlError::new(lower_first(&message)).at(place)
    }

    /// Extends a place to the whole token that starts there, if the parser hasn't moved on.
    fn widened(&self, at: TextSpan) -> TextSpan {
        let token = self
            .place()
            .filter(|place| (place.line, place.column) == (at.line, at.column));
        token.unwrap_or(at)
    }
}

/// Checks a query that was just parsed, and rewrites the syntax that the planner lacks.
pub(super) fn prepare(query: &mut Query, place: Option<TextSpan>) -> Result<(), SqlError> {
    check_size(query, place)?;
    super::relations::drop_database(query);
    super::relations::join_parts(query);
    super::type_names::rename_in_casts(query);
    windows::rewrite(query)?;
    super::named_windows::resolve(query)?;
    Ok(())
}

pub(super) fn check_size(query: &Query, place: Option<TextSpan>) -> Result<(), SqlError> {
    if size::has_too_many_tables(query) {
        let message = format!("the query reads more than {TABLES_MAX} tables");
        return Err(SqlError::new(message).at(place));
    }
    if super::expansion::is_too_large(query) {
        let message =
            format!("the query has more than {QUERY_PARTS_MAX} parts when its names are expanded");
        return Err(SqlError::new(message)
            .at(place)
            .hint("use each CTE and alias less often, or split the query into views"));
    }
    Ok(())
}

/// Whether two statements differ only in white space and comments.
pub fn same_text(one: &str, other: &str) -> bool {
    let tokens = |text| {
        let mut tokens = Tokenizer::new(&Mainstem::Lenient, text).tokenize().ok()?;
        tokens.retain(|token| !matches!(token, Token::Whitespace(_)));
        Some(tokens)
    };
    tokens(one) == tokens(other)
}

/// SQL ignores the case of names that aren't quoted.
pub fn normal(ident: Ident) -> String {
    match ident.quote_style {
        Some(_) => ident.value,
        None => ident.value.to_lowercase(),
    }
}

fn lower_first(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters
        .next()
        .map(|first| first.to_lowercase().to_string());
    first.unwrap_or_default() + characters.as_str()
}
