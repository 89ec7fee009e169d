//! Rewrites stored statements for `RENAME`, `ADD COLUMN` and migrations. The rest of their text stays as it was written.

use mainstem_rows::schema::identifier;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::input::Input;
use super::relations::uses;
use super::{Statement, line_starts, offset, place, statement};
use crate::dialect::Mainstem;
use crate::error::{SqlError, TextSpan};

/// A `CREATE` statement with another name. If it names no topic, it gets `topic`.
pub fn with_name(text: &str, name: &str, topic: Option<&str>) -> Result<String, SqlError> {
    let mut input = Input::new(text, &Mainstem::Lenient)?;
    input.expect("CREATE")?;
    super::kind(&mut input)?;
    let old = input.parser.peek_token_ref().span;
    let renamed = edited(text, vec![(old, identifier(name))]);
    match topic {
        Some(topic) => with_default_option(&renamed, "topic", topic),
        None => Ok(renamed),
    }
}

/// A `CREATE SOURCE` or `CREATE TABLE` with this option, unless it has one of that name.
pub fn with_default_option(text: &str, name: &str, value: &str) -> Result<String, SqlError> {
    let (input, mut edits) = (Input::new(text, &Mainstem::Lenient)?, Vec::new());
    let mut tokens = input.parser.into_tokens();
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    let is = |token: &TokenWithSpan, word: &str| {
        (token.to_string().trim_matches(['\'', '"'])).eq_ignore_ascii_case(word)
    };
    let pair = |one, other| (tokens.windows(2)).rfind(|it| is(&it[0], one) && is(&it[1], other));
    let option = format!("{name} = '{}'", value.replace('\'', "''"));
    match (pair("WITH", "("), tokens.last()) {
        (Some(with), _) if pair(name, "=").is_none_or(|it| it[0].span < with[0].span) => {
            edits.push((with[1].span, format!("({option}, ")));
        }
        (None, Some(last)) => edits.push((last.span, format!("{last} WITH ({option})"))),
        _ => {}
    }
    Ok(edited(text, edits))
}

/// A `CREATE SOURCE` or `CREATE TABLE` with one more column. `None` if it lists none.
pub fn with_column(text: &str, column: &str) -> Option<String> {
    let mut input = Input::new(text, &Mainstem::Lenient).ok()?;
    input.expect("CREATE").ok()?;
    super::kind(&mut input).ok()?;
    input.table_name().ok()?;
    input.take("(").then_some(())?;
    super::first_word::skip_list(&mut input).ok()?;
    input.parser.prev_token();
    let end = input.parser.peek_token_ref().span;
    Some(edited(text, vec![(end, format!(", {column})"))]))
}

/// The statement of a view that reads `new` where it read `old`. With `keeps_alias`, its plan has the same names as before.
pub fn with_input(
    text: &str,
    (old, new): (&str, &str),
    keeps_alias: bool,
) -> Result<String, SqlError> {
    let read = |text: &str| {
        let mut input = Input::new(text, &Mainstem::Lenient)?;
        match statement(&mut input, |_, _| Ok(()))? {
            Statement::CreatePlainView { query, .. } | Statement::CreateView { query, .. } => {
                Ok(uses(&query))
            }
            _ => Err(SqlError::new("this isn't a VIEW")),
        }
    };
    let before = read(text)?;
    // Its columns may be qualified with the old name.
    let qualifies = text.to_lowercase().replace('"', "");
    let qualifies = keeps_alias || qualifies.contains(&format!("{}.", old.to_lowercase()));
    let edits = before.iter().filter(|it| it.name == old).map(|it| {
        let alias = (qualifies && !it.has_alias).then(|| format!(" AS {}", identifier(old)));
        (it.span, identifier(new) + &alias.unwrap_or_default())
    });
    let text = edited(text, edits.collect());
    match read(&text)?.len() == before.len() {
        true => Ok(text),
        false => Err(SqlError::new(format!("its WITH clause hides {new}"))),
    }
}

pub(super) fn edited(text: &str, mut edits: Vec<(Span, String)>) -> String {
    let (lines, mut edited) = (line_starts(text), text.to_owned());
    let byte = |place: Option<TextSpan>| offset(text, &lines, place);
    edits.sort_unstable();
    edits.dedup();
    for (Span { start, end }, new) in edits.into_iter().rev() {
        let [start, end] = [start, end].map(|at| byte(place(Span::new(at, at))));
        edited.replace_range(start..end, &new);
    }
    edited
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_change() {
        for (text, wanted) in [
            ("CREATE SOURCE a", "CREATE SOURCE \"B\" WITH (topic = 'a')"),
            (
                "create table a (topic TEXT PRIMARY KEY) -- é",
                "create table \"B\" (topic TEXT PRIMARY KEY) WITH (topic = 'a') -- é",
            ),
            (
                "CREATE SOURCE\n\"a\" WITH (format = 'avro')",
                "CREATE SOURCE\n\"B\" WITH (topic = 'a', format = 'avro')",
            ),
            (
                "CREATE SOURCE a (n INT) WITH ('topic' = 'x')",
                "CREATE SOURCE \"B\" (n INT) WITH ('topic' = 'x')",
            ),
            (
                "CREATE SOURCE a (n INT) WITH (\"topic\" = 'x')",
                "CREATE SOURCE \"B\" (n INT) WITH (\"topic\" = 'x')",
            ),
        ] {
            assert_eq!(with_name(text, "B", Some("a")).unwrap(), wanted);
        }
        for (query, wanted) in [
            ("SELECT a FROM public.a, a x", "SELECT a FROM b, b x"),
            ("SELECT a.n FROM a", "SELECT a.n FROM b AS a"),
            (
                "WITH a AS (SELECT * FROM a) SELECT * FROM a",
                "WITH a AS (SELECT * FROM b) SELECT * FROM a",
            ),
        ] {
            let found = with_input(&format!("CREATE VIEW v AS {query}"), ("a", "b"), false);
            assert_eq!(found.unwrap(), format!("CREATE VIEW v AS {wanted}"));
        }
        let hidden = "CREATE VIEW v AS WITH b AS (SELECT 1) SELECT * FROM a";
        assert!(with_input(hidden, ("a", "b"), false).is_err());
    }
}
