//! Parses statements. Queries are parsed by sqlparser, and everything around them here.

mod capitals;
mod columns;
mod computed;
mod connector;
mod create;
mod expansion;
mod first_word;
mod function;
mod inline;
mod input;
mod keys;
mod line_ends;
mod named_windows;
mod operators;
mod options;
mod postgres;
mod relations;
mod renaming;
mod service;
mod size;
mod system_time;
mod type_names;
mod untyped;
mod watermark;
mod windows;
mod writes;

pub use expansion::{is_too_large, written as written_parts};
use serde::{Deserialize, Serialize};
use sqlparser::ast::Query;
use sqlparser::keywords::Keyword;

use crate::dialect::Mainstem;
use crate::error::{ErrorClass, SqlError, TextSpan};
pub use crate::expressions::{arguments_of, call, cast, constant, take};
pub use capitals::fold_capitals;
pub use columns::{
    enclose, hide_system_columns, makes_text, named_columns, names_column, names_system_column,
    with_names,
};
use computed::AddColumns;
pub use computed::Computed;
pub use connector::SERVERS_OPTION;
pub use create::missing_columns;
use first_word::{kind, statement};
pub use function::{FunctionDefinition, expand_calls};
pub use inline::{inline, substitute};
use input::Input;
pub use input::{normal, place, same_text};
pub use line_ends::with_line_feeds;
use mainstem_rows::schema::{Format, TopicSchema};
pub use options::WithOptions;
pub use postgres::parse_postgres;
pub use relations::{SCHEMAS, relations};
pub use renaming::{with_column, with_default_option, with_input, with_name};
pub use service::{FunctionService, locate_calls};
pub use type_names::{cast_domain, collation, meaning as type_meaning};
pub use untyped::{JSONB_BUILDERS, with_column_types, without_domains};
pub use watermark::{WatermarkClause, span};
pub use windows::{Emit, WindowCall};
pub use writes::generated;

#[derive(Clone, Debug)]
pub enum Statement {
    /// `CREATE SOURCE` or `CREATE TABLE`: a topic as rows.
    CreateTopic {
        name: Name,
        schema: TopicSchema,
    },
    /// The same without columns. They come from the schema registry.
    CreateFromRegistry {
        name: Name,
        schema: TopicSchema,
        /// `None` for a SOURCE. Empty if the schema of the topic's keys has the primary key.
        key: Option<Vec<String>>,
        watermark: Option<WatermarkClause>,
        /// If not, nested fields are TEXT with their JSON.
        is_typed: bool,
    },
    /// `CREATE SOURCE` over JSON or Debezium's events without columns. It always fails, but a session proposes the columns.
    CreateWithoutColumns {
        name: Name,
        topic: String,
        format: Format,
    },
    /// `CREATE TABLE t (PRIMARY KEY (id))` over JSON. A session infers the columns.
    CreateWithKey {
        name: Name,
        topic: String,
        key: Vec<Name>,
    },
    /// `CREATE SOURCE` with a CDC connector: all tables of a database.
    CreateCapture {
        name: Name,
        options: WithOptions,
    },
    /// `CREATE MATERIALIZED VIEW`: a query that stays up to date and writes its changes to a topic.
    CreateView {
        name: Name,
        query: Box<Query>,
        options: WithOptions,
    },
    /// `CREATE VIEW`: a name for a query.
    CreatePlainView {
        name: Name,
        query: Box<Query>,
    },
    /// `CREATE OR REPLACE`
    Replace {
        /// The statement without these words.
        create: Box<Parsed>,
        consent: Option<ReplaceConsent>,
    },
    /// `ALTER SINK name OWNER TO user`
    ChangeOwner {
        name: Name,
        user: String,
    },
    /// `REBUILD`: computes a view again, or repairs the target of a sink or the topic of a captured table.
    Rebuild {
        name: Name,
        consent: Option<ReplaceConsent>,
    },
    /// `INSERT INTO ... VALUES`
    InsertValues {
        into: Name,
        /// Empty for all columns.
        columns: Vec<Name>,
        rows: Box<Query>,
    },
    /// `DELETE FROM`
    Delete {
        from: Name,
        /// Selects the rows, with their `_key` and `_partition`.
        rows: Box<Query>,
    },
    /// `UPDATE`
    Update {
        table: Name,
        /// The columns that get new values.
        columns: Vec<Name>,
        /// Selects the rows as a `DELETE` does, then their `_offset`, and then these values.
        rows: Box<Query>,
    },
    /// `ALTER TABLE ... ADD COLUMN`
    AddColumn {
        name: Name,
        /// One or more, with their types, as they were written.
        column: String,
    },
    /// `TRUNCATE`
    Truncate {
        from: Name,
        /// As in a `DELETE` of all rows.
        rows: Box<Query>,
    },
    /// `INSERT INTO`: a query that stays up to date and writes to a source or table.
    Insert {
        into: Name,
        query: Box<Query>,
        options: WithOptions,
    },
    /// `CREATE SINK`: a topic or view that is copied to a database or lake.
    CreateSink {
        name: Name,
        /// The source, table or view to copy.
        from: Name,
        options: WithOptions,
    },
    CreateFunction(Box<FunctionDefinition>),
    DropFunction {
        name: Name,
        if_exists: bool,
    },
    Query(Box<Query>),
    ShowFunctions,
    /// `SHOW TABLES`, or only those of one kind, as in `SHOW MATERIALIZED VIEWS`.
    ShowTables(Option<ObjectKind>),
    ShowTopics,
    ShowJobs,
    /// `SHOW CREATE`: the statement that created something.
    ShowCreate(Name),
    Describe(Name),
    /// `DESCRIBE SELECT`
    DescribeQuery(Box<Query>),
    /// `EXPLAIN SELECT`: how a view with this query would work.
    Explain(Box<Query>),
    /// `EXPLAIN CREATE MATERIALIZED VIEW`: the same with the view's options.
    ExplainView {
        name: Name,
        query: Box<Query>,
        options: WithOptions,
    },
    /// `PAUSE`, `RESUME` or `RESTART`, and the name of a view or sink.
    Control(Control, Name),
    /// `DROP SOURCE`, `TABLE`, `MATERIALIZED VIEW` or `SINK`
    Drop {
        /// It's an error if the name has another kind.
        kind: ObjectKind,
        name: Name,
        if_exists: bool,
        /// Whether everything that uses it is dropped too.
        cascades: bool,
        /// `DELETE TOPIC`
        deletes_topic: bool,
    },
    /// `ALTER ... RENAME TO`
    Rename {
        kind: ObjectKind,
        name: Name,
        to: Name,
        if_exists: bool,
    },
    /// `CANCEL`: ends a replacement, so that the old version stays.
    Cancel(Name),
}

impl Statement {
    /// The name that it creates.
    pub fn created(&self) -> Option<&Name> {
        match self {
            Self::CreateTopic { name, .. }
            | Self::CreateFromRegistry { name, .. }
            | Self::CreateWithoutColumns { name, .. }
            | Self::CreateWithKey { name, .. }
            | Self::CreateCapture { name, .. }
            | Self::CreateView { name, .. }
            | Self::CreatePlainView { name, .. }
            | Self::CreateSink { name, .. } => Some(name),
            _ => None,
        }
    }
}

impl Statement {
    /// True if it changes nothing. Such a statement has rows.
    pub fn is_read(&self) -> bool {
        use Statement::{Describe, Explain, Query, ShowCreate, ShowJobs, ShowTables, ShowTopics};
        matches!(
            self,
            Query(_)
                | Explain(_)
                | Self::ExplainView { .. }
                | Self::ShowFunctions
                | Self::DescribeQuery(_)
                | ShowTables(_)
                | ShowTopics
                | ShowJobs
                | ShowCreate(_)
                | Describe(_)
        )
    }
}

/// What to do with a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    Pause,
    Resume,
    Restart,
    /// `RESTART name CONFIRMED`: the job skips input that was deleted before it was read.
    Skip,
}

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObjectKind {
    /// A topic whose records are rows.
    Source,
    /// A topic whose records replace rows.
    Table,
    /// A query that stays up to date.
    View,
    /// A query with a name. It stores no rows.
    PlainView,
    /// A query that writes to a source or table.
    Insert,
    /// A copy in another system.
    Sink,
}

pub fn kind_of(schema: &TopicSchema) -> ObjectKind {
    match schema.is_table() {
        true => ObjectKind::Table,
        false => ObjectKind::Source,
    }
}

impl std::fmt::Display for ObjectKind {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Source => "SOURCE",
            Self::Table => "TABLE",
            Self::View => "MATERIALIZED VIEW",
            Self::PlainView => "VIEW",
            Self::Insert => "INSERT",
            Self::Sink => "SINK",
        })
    }
}

/// A name in the text: lower case unless it was quoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    pub text: String,
    pub place: Option<TextSpan>,
}

/// A statement with its text, which error messages quote.
#[derive(Clone, Debug)]
pub struct Parsed {
    pub statement: Statement,
    /// The place of its first character.
    pub place: Option<TextSpan>,
    /// The statement as it was written, without the semicolon, its modifiers, and the schema of its name.
    pub text: String,
    pub modifiers: Modifiers,
}

/// The word that confirms a `CREATE OR REPLACE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplaceConsent {
    /// It confirms the losses that are known before the backfill.
    Confirmed,
    /// It also accepts those that the backfill finds.
    Force,
}

impl ReplaceConsent {
    /// Adds `OR REPLACE` and this word to the text of a `CREATE`.
    pub fn added_to(self, create: &str) -> String {
        let word = match self {
            Self::Confirmed => "CONFIRMED",
            Self::Force => "FORCE",
        };
        let rest = create.get("CREATE".len()..).unwrap_or_default();
        format!("CREATE OR REPLACE {word}{rest}")
    }
}

/// Words of a `CREATE` that aren't part of its definition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Modifiers {
    pub if_not_exists: bool,
    pub is_temporary: bool,
}

/// Parses statements that are separated by semicolons.
pub fn parse_with(text: &str, add: AddColumns) -> Result<Vec<Parsed>, SqlError> {
    match parse_in(text, &Mainstem::Strict, add) {
        Err(error) if error.fault != ErrorClass::TooDeep => {
            parse_in(text, &Mainstem::Lenient, add).map_err(|error| advise_quotes(error, text))
        }
        parsed => parsed,
    }
}

/// Adds a hint to an error at the hyphen or point of a name such as `my-events.v1`.
fn advise_quotes(error: SqlError, text: &str) -> SqlError {
    let is_part = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    let name = error.place.and_then(|place| {
        let line = text.lines().nth(place.line - 1)?;
        let (before, after) = line.split_at(line.char_indices().nth(place.column - 1)?.0);
        let name = line[before.trim_end_matches(is_part).len()..]
            .split(|it| !is_part(it))
            .next()?;
        let is_inside = before.ends_with(is_part) && after.starts_with(['-', '.']);
        is_inside.then_some(name)
    });
    match name.filter(|_| error.hint.is_none()) {
        Some(name) => error.hint(format!("such a name needs double quotes: \"{name}\"")),
        None => error,
    }
}

fn parse_in(
    text: &str,
    dialect: &'static Mainstem,
    add: AddColumns,
) -> Result<Vec<Parsed>, SqlError> {
    let mut input = Input::new(text, dialect)?;
    let lines = line_starts(text);
    let (mut statements, mut is_in_set) = (Vec::new(), false);
    loop {
        while input.take(";") || skip_set(&mut input, &mut is_in_set)? {}
        (input.cuts, input.modifiers) = Default::default();
        if input.is_at_end() {
            return Ok(statements);
        }
        let place = input.place();
        let since = |start, input: &Input<'_>| {
            let cuts = input.cuts.iter().flatten().copied();
            let ends = [start].into_iter().chain(cuts).chain([input.place()]);
            let ends = Vec::from_iter(ends.map(|place| offset(text, &lines, place)));
            let kept = ends.chunks(2).filter_map(|it| text.get(it[0]..it[1]));
            kept.collect::<String>().trim_end().to_owned()
        };
        let statement = match input.parser.parse_keywords(&[Keyword::CREATE, Keyword::OR]) {
            true => create::replace(&mut input, place, add, since)?,
            false => statement(&mut input, add)?,
        };
        if !input.is_at_end() && !input.is_next(";") {
            return Err(input.unexpected("the end of the statement, or \";\""));
        }
        let text = since(place, &input);
        statements.push(Parsed {
            statement,
            place,
            text,
            modifiers: input.modifiers,
        });
    }
}

/// Skips the words around a `STATEMENT SET` of Flink. Each `INSERT` in it is a job of its own.
fn skip_set(input: &mut Input<'_>, is_in_set: &mut bool) -> Result<bool, SqlError> {
    if *is_in_set && input.take("END") {
        *is_in_set = false;
        return Ok(true);
    }
    let second = input.parser.peek_nth_token_ref(1).to_string();
    if !second.eq_ignore_ascii_case("STATEMENT") || !(input.take("BEGIN") || input.take("EXECUTE"))
    {
        return Ok(false);
    }
    input.expect("STATEMENT")?;
    input.expect("SET")?;
    input.take("BEGIN");
    *is_in_set = true;
    Ok(true)
}

fn line_starts(text: &str) -> Vec<usize> {
    let line_ends = text.match_indices('\n').map(|(at, _)| at + 1);
    std::iter::once(0).chain(line_ends).collect()
}

/// The byte at which a place begins. After the text if there is no place. `lines` has the first byte of each line.
fn offset(text: &str, lines: &[usize], place: Option<TextSpan>) -> usize {
    let Some(place) = place else {
        return text.len();
    };
    let line = lines.get(place.line - 1).copied().unwrap_or(text.len());
    let after = text.get(line..).unwrap_or_default();
    let column = after.char_indices().nth(place.column - 1);
    column.map_or(text.len(), |(column, _)| line + column)
}
