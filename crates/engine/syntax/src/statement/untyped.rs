//! Rewrites a statement of release 0.5 or earlier, so that it says what it computes.
//!
//! There, `JSONB` and `UUID` were other names of TEXT. Example: `doc::jsonb || 'x'` joined two texts, and becomes `doc::TEXT || 'x'`.

use mainstem_rows::schema::Column;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::input::Input;
use super::renaming::edited;
use super::type_names::column_type;
use crate::dialect::Mainstem;

const TYPES: [&str; 5] = ["json", "jsonb", "uuid", "citext", "bytea"];
/// The functions that are their twins without the `b`, and a cast to JSONB.
pub const JSONB_BUILDERS: [&str; 5] = [
    "to_jsonb",
    "jsonb_agg",
    "jsonb_object_agg",
    "jsonb_build_object",
    "jsonb_build_array",
];

fn is(token: Option<&TokenWithSpan>, text: &str) -> bool {
    token.is_some_and(|it| it.to_string().eq_ignore_ascii_case(text))
}

/// Any SQL, without the casts, functions and collations that have a meaning of their own now.
pub fn without_domains(text: &str) -> String {
    let Ok(input) = Input::new(text, &Mainstem::Lenient) else {
        return text.to_owned();
    };
    let mut tokens = input.parser.into_tokens();
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    // For each open bracket, whether `AS` comes before a type in it.
    let (mut edits, mut brackets) = (Vec::new(), Vec::new());
    let mut is_header = true;
    let is_function = tokens.iter().take(4).any(|it| is(Some(it), "function"));
    for (at, token) in tokens.iter().enumerate() {
        let before = |steps: usize| tokens.get(at.checked_sub(steps)?);
        let next = tokens.get(at + 1);
        let word = match &token.token {
            Token::LParen => {
                brackets.push(is(before(1), "cast") || is(before(1), "try_cast"));
                continue;
            }
            Token::RParen => {
                brackets.pop();
                continue;
            }
            Token::Word(word) => word.value.to_lowercase(),
            _ => continue,
        };
        is_header &= word != "returns";
        let schema = before(2).filter(|it| is(before(1), ".") && is(Some(it), "pg_catalog"));
        let lead = before(if schema.is_some() { 3 } else { 1 });
        let is_constant = next.is_some_and(|it| matches!(it.token, Token::SingleQuotedString(_)));
        let is_parameter =
            is_function && brackets.len() == 1 && is_header && (is(next, ",") || is(next, ")"));
        let is_type = is(lead, "::")
            || (is(lead, "as") && brackets.last() == Some(&true))
            || (is_function && is(lead, "returns"))
            || is_parameter
            || is_constant;
        if is_type && TYPES.contains(&&*word) {
            let start = schema.unwrap_or(token).span.start;
            edits.push((Span::new(start, token.span.end), "TEXT".to_owned()));
        } else if JSONB_BUILDERS.contains(&&*word) && is(next, "(") {
            edits.push((token.span, word.replace("jsonb", "json")));
        } else if is(Some(token), "collate") {
            let last = tokens.get(at + if is(tokens.get(at + 2), ".") { 3 } else { 1 });
            let span = last.map(|it| Span::new(token.span.start, it.span.end));
            edits.extend(span.map(|it| (it, String::new())));
        }
    }
    edited(text, edits)
}

/// A `CREATE SOURCE` or `CREATE TABLE` that declares each of these columns with the type that it has.
pub fn with_column_types(text: &str, columns: &[Column]) -> Option<String> {
    let mut input = Input::new(text, &Mainstem::Lenient).ok()?;
    while !input.take("(") {
        if input.is_at_end() || input.is_next("WITH") {
            return None;
        }
        input.parser.next_token();
    }
    let (mut edits, mut depth, mut is_item) = (Vec::new(), 1, true);
    while depth > 0 && !input.is_at_end() {
        if std::mem::take(&mut is_item) {
            let name = input.name().ok()?;
            let stored = columns.iter().find(|it| it.name == name.text);
            let start = input.parser.peek_token_ref().span.start;
            if let Some(stored) = stored.filter(|_| !input.is_next("AS"))
                && column_type(&mut input).is_ok_and(|it| it != stored.column_type)
            {
                input.parser.prev_token();
                let end = input.parser.next_token().span.end;
                edits.push((Span::new(start, end), stored.column_type.to_string()));
            }
        }
        match input.parser.next_token().token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::Comma => is_item = depth == 1,
            _ => {}
        }
    }
    Some(edited(text, edits))
}

#[cfg(test)]
mod tests {
    use mainstem_rows::schema::ColumnType;

    use super::*;

    #[test]
    fn only_types_functions_and_collations_change() {
        for (text, wanted) in [
            (
                "SELECT a::JSONB, CAST(b AS pg_catalog.uuid), (SELECT c AS json), uuid, json '1'",
                "SELECT a::TEXT, CAST(b AS TEXT), (SELECT c AS json), uuid, TEXT '1'",
            ),
            (
                "SELECT jsonb_agg(a) FROM t ORDER BY b COLLATE \"C\" -- ::uuid",
                "SELECT json_agg(a) FROM t ORDER BY b  -- ::uuid",
            ),
            (
                "CREATE FUNCTION f(uuid UUID, b INT) RETURNS JSONB RETURN g(1, uuid)",
                "CREATE FUNCTION f(uuid TEXT, b INT) RETURNS TEXT RETURN g(1, uuid)",
            ),
        ] {
            assert_eq!(without_domains(text), wanted);
        }
    }

    #[test]
    fn a_declaration_gets_the_stored_types() {
        let column = |name: &str, column_type| Column {
            name: name.to_owned(),
            column_type,
            nullable: true,
        };
        let columns = [
            column("a", ColumnType::Text),
            column("b", ColumnType::Double),
            column("c", ColumnType::Text),
            column("d", ColumnType::Decimal(5, 2)),
        ];
        let text = "CREATE TABLE t (a CHAR(3) NOT NULL, b REAL, c INT[], d NUMERIC(5, 2), PRIMARY KEY (a, b)) WITH (topic = 'x')";
        assert_eq!(
            with_column_types(text, &columns).unwrap(),
            "CREATE TABLE t (a TEXT NOT NULL, b DOUBLE, c TEXT, d NUMERIC(5, 2), PRIMARY KEY (a, b)) WITH (topic = 'x')"
        );
    }
}
