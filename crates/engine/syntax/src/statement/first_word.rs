//! Chooses a statement by its first word, and parses the short ones.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::computed::AddColumns;
use super::input::Input;
use super::{Control, ObjectKind, Statement, create, writes};
use crate::error::SqlError;

/// Statements by their first word, to suggest one if a word is misspelled.
const FIRST_WORDS: [&str; 17] = [
    "CREATE", "INSERT", "SELECT", "SHOW", "DESCRIBE", "EXPLAIN", "PAUSE", "RESUME", "RESTART",
    "DROP", "WITH", "DELETE", "ALTER", "CANCEL", "TRUNCATE", "REBUILD", "UPDATE",
];

pub(super) fn statement(input: &mut Input<'_>, add: AddColumns) -> Result<Statement, SqlError> {
    if input.take("CREATE") {
        return create::create(input, add);
    }
    if input.is_next("SELECT")
        || input.is_next("WITH")
        || input.is_next("VALUES")
        || input.is_next("(")
    {
        return Ok(Statement::Query(input.select()?));
    }
    if input.take("SHOW") {
        return show(input);
    }
    if input.take("DESCRIBE") {
        return describe(input);
    }
    if input.take("INSERT") {
        return writes::insert(input);
    }
    if input.take("DELETE") {
        return writes::delete(input);
    }
    if input.take("UPDATE") {
        return writes::update(input);
    }
    if input.take("TRUNCATE") {
        return writes::truncate(input);
    }
    if input.take("EXPLAIN") {
        return explain(input, add);
    }
    let controls = [
        ("PAUSE", Control::Pause),
        ("RESUME", Control::Resume),
        ("RESTART", Control::Restart),
    ];
    for (word, control) in controls {
        if input.take(word) {
            let name = input.table_name()?;
            let skips = control == Control::Restart && input.take("CONFIRMED");
            return Ok(Statement::Control(
                if skips { Control::Skip } else { control },
                name,
            ));
        }
    }
    if input.take("REBUILD") {
        if input.take("MATERIALIZED") {
            input.expect("VIEW")?;
        }
        let name = input.table_name()?;
        let consent = create::consent(input);
        return Ok(Statement::Rebuild { name, consent });
    }
    if input.take("CANCEL") {
        return Ok(Statement::Cancel(input.table_name()?));
    }
    if input.take("DROP") {
        return drop(input);
    }
    if input.is_next("ALTER") {
        return alter(input);
    }
    Err(unknown(input))
}

fn describe(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    // A topic can have the name `select`.
    let second = &input.parser.peek_nth_token_ref(1).token;
    let is_query = ["SELECT", "WITH", "("].iter().any(|it| input.is_next(it))
        && !matches!(second, Token::EOF | Token::SemiColon);
    match is_query {
        true => input.query().map(Statement::DescribeQuery),
        false => input.table_name().map(Statement::Describe),
    }
}

fn drop(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    let kind = (!input.take("FUNCTION")).then(|| kind(input)).transpose()?;
    let if_exists = input.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
    let name = input.table_name()?;
    let Some(kind) = kind else {
        // A name has one function, so its parameters say nothing.
        if input.take("(") {
            skip_list(input)?;
        }
        // Nothing is dropped with a function, so both mean the same.
        if !input.take("RESTRICT") {
            input.take("CASCADE");
        }
        return Ok(Statement::DropFunction { name, if_exists });
    };
    let cascades = !input.take("RESTRICT") && input.take("CASCADE");
    let deletes_topic =
        matches!(kind, ObjectKind::Source | ObjectKind::Table) && input.take("DELETE");
    if deletes_topic {
        input.expect("TOPIC")?;
    }
    Ok(Statement::Drop {
        kind,
        name,
        if_exists,
        cascades,
        deletes_topic,
    })
}

/// Continues after an opening parenthesis, and takes the closing one.
pub(super) fn skip_list(input: &mut Input<'_>) -> Result<(), SqlError> {
    let mut open = 1_usize;
    while open > 0 {
        if input.is_at_end() || input.is_next(";") {
            return Err(input.unexpected("\")\""));
        }
        open += usize::from(input.is_next("("));
        open -= usize::from(input.is_next(")"));
        input.parser.next_token();
    }
    Ok(())
}

fn alter(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    let other = SqlError::new("ALTER can only RENAME TO another name, or ADD a COLUMN")
        .hint("use CREATE OR REPLACE")
        .at(input.place());
    input.expect("ALTER")?;
    let kind = kind(input).map_err(|_| other.clone())?;
    let if_exists = input.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
    let name = input.table_name()?;
    if matches!(kind, ObjectKind::Source | ObjectKind::Table) && !if_exists && input.take("ADD") {
        let column = create::added_columns(input)?;
        return Ok(Statement::AddColumn { name, column });
    }
    if kind == ObjectKind::Sink && !if_exists && input.take("OWNER") {
        input.expect("TO")?;
        let user = input.name()?.text;
        return Ok(Statement::ChangeOwner { name, user });
    }
    if !input.parser.parse_keywords(&[Keyword::RENAME, Keyword::TO]) {
        return Err(other);
    }
    Ok(Statement::Rename {
        kind,
        name,
        to: input.defined_name()?,
        if_exists,
    })
}

fn explain(input: &mut Input<'_>, add: AddColumns) -> Result<Statement, SqlError> {
    let place = input.place();
    if !input.take("CREATE") {
        return Ok(Statement::Explain(input.query()?));
    }
    match create::create(input, add)? {
        Statement::CreateView {
            name,
            query,
            options,
        } => Ok(Statement::ExplainView {
            name,
            query,
            options,
        }),
        _ => Err(SqlError::new("EXPLAIN takes a SELECT or a CREATE MATERIALIZED VIEW").at(place)),
    }
}

fn show(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    if input.take("MATERIALIZED") {
        input.expect("VIEWS")?;
        return Ok(Statement::ShowTables(Some(ObjectKind::View)));
    }
    let lists = [
        ("TABLES", None),
        ("SOURCES", Some(ObjectKind::Source)),
        ("VIEWS", Some(ObjectKind::PlainView)),
    ];
    if let Some((_, kind)) = lists.into_iter().find(|(word, _)| input.take(word)) {
        return Ok(Statement::ShowTables(kind));
    }
    if input.take("TOPICS") {
        return Ok(Statement::ShowTopics);
    }
    if input.take("JOBS") {
        return Ok(Statement::ShowJobs);
    }
    if input.take("FUNCTIONS") {
        return Ok(Statement::ShowFunctions);
    }
    if input.take("CREATE") {
        // People also name the kind, as in other databases.
        let kinds = ["SOURCE", "TABLE", "MATERIALIZED", "VIEW", "INSERT", "SINK"];
        for kind in kinds {
            input.take(kind);
        }
        return Ok(Statement::ShowCreate(input.table_name()?));
    }
    let error = input.unexpected("TABLES, TOPICS, JOBS, FUNCTIONS or CREATE");
    Err(error.hint("SHOW TABLES also lists sources and views, SHOW JOBS lists sinks, and DESCRIBE lists columns"))
}

pub(super) fn kind(input: &mut Input<'_>) -> Result<ObjectKind, SqlError> {
    if input.take("MATERIALIZED") {
        input.expect("VIEW")?;
        return Ok(ObjectKind::View);
    }
    let kinds = [
        ObjectKind::Source,
        ObjectKind::Table,
        ObjectKind::PlainView,
        ObjectKind::Insert,
        ObjectKind::Sink,
    ]
    .into_iter();
    let mut found = kinds.filter(|kind| input.take(&kind.to_string()));
    let found = found.next();
    found.ok_or_else(|| input.unexpected("SOURCE, TABLE, VIEW, MATERIALIZED VIEW, INSERT or SINK"))
}

/// The error for an unknown first word. It suggests the word that was probably meant.
fn unknown(input: &Input<'_>) -> SqlError {
    let word = input.next_text().to_uppercase();
    let place = input.place();
    if let Some(instead) = instead_of(&word) {
        let error = SqlError::new(format!("{word} isn't supported yet"));
        return error.hint(instead).at(place);
    }
    let error = SqlError::new(format!(
        "a statement can't start with \"{}\"",
        input.next_text()
    ));
    // A guess must not lead anybody to a statement that destroys.
    let meant = mainstem_stdx::nearest(&word, FIRST_WORDS);
    let error = match meant.filter(|it| !matches!(*it, "DROP" | "DELETE" | "TRUNCATE" | "UPDATE")) {
        Some(meant) => error.hint(format!("did you mean {meant}?")),
        None => error.hint(format!("statements start with {}", FIRST_WORDS.join(", "))),
    };
    error.at(place)
}

/// What to do without a statement of other databases.
fn instead_of(word: &str) -> Option<&'static str> {
    Some(match word {
        "COPY" => {
            "read a file: mainstem produce TOPIC FILE   ·   write one: mainstem sql --format csv"
        }
        "MERGE" => "to replace a row of a TABLE, INSERT one with its key",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use crate::statement::parse_with;

    #[test]
    fn drop_function_skips_only_its_parameters() {
        for (text, is_accepted) in [
            ("DROP FUNCTION f()", true),
            ("DROP FUNCTION f(DECIMAL(10, 2), TEXT) CASCADE", true),
            ("DROP FUNCTION f(INT), g(INT)", false),
            ("DROP FUNCTION f(INT) DROP FUNCTION g", false),
            ("DROP FUNCTION f(INT; DROP FUNCTION g", false),
        ] {
            let parsed = parse_with(text, |_, _| Ok(()));
            assert_eq!(parsed.is_ok(), is_accepted, "{text}");
        }
    }
}
