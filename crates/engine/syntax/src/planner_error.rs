//! Converts errors of the planner to [`SqlError`], with a place and a hint.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion_common::DataFusionError;
use datafusion_common::{Column, Location, SchemaError, Span};
use mainstem_client::ClientError;
use mainstem_rows::schema::{identifier, quoted, type_name};
use mainstem_rows::spelling::DateOrder;

use crate::error::{ErrorClass, SqlError, TextSpan};
use crate::error_text::{self, ErrorText};
use crate::limits::CAUSE_BYTES_MAX;
use crate::walk;

/// `tables` are the names to suggest if a table doesn't exist.
pub fn explain(error: &DataFusionError, tables: &[&str]) -> SqlError {
    let error = convert(error, tables).of(error_text::class(error));
    match without_internals(&error.message) {
        Some(plain) => plain.at(error.place),
        None => error,
    }
}

/// Replaces a message that has parts of a plan in Rust's notation, or that sends the user to DataFusion's project.
fn without_internals(message: &str) -> Option<SqlError> {
    if ErrorText::OuterColumnNotation.is_in(message) || ErrorText::OuterRefNotation.is_in(message) {
        return Some(correlated().of(ErrorClass::Unsupported));
    }
    let marks = [
        ErrorText::FieldNotation,
        ErrorText::ColumnNotation,
        ErrorText::IdentNotation,
        ErrorText::SpanNotation,
        ErrorText::InternalError,
    ];
    let starts = marks.iter().filter_map(|it| it.split_once(message));
    let at = starts.map(|(start, _)| start.len()).min()?;
    // A value can have any text.
    if message[..at].matches('\'').count() % 2 == 1 {
        return None;
    }
    let before = message[..at].split(['(', '[', '{']).next()?;
    let inner = ErrorText::InternalError.split_once(message).map(|it| it.1);
    let inner = inner.and_then(|it| it.split(['(', '[', '{', '\n']).next());
    let cause = inner.unwrap_or(before).trim_end_matches([' ', ':', '.']);
    let error = SqlError::new(format!("this form of query isn't supported: {cause}"))
        .of(ErrorClass::Unsupported);
    Some(error.hint("write it with a JOIN or a CAST, or split it into views"))
}

/// The error for a subquery that the planner can't turn into a join.
pub fn correlated() -> SqlError {
    SqlError::new("a subquery can't use the columns of the outer query in this way").hint(
        "compare them only with = in its WHERE; for the first rows of each key, use LEFT JOIN LATERAL with a LIMIT, or filter on row_number() OVER (PARTITION BY key ORDER BY ...)",
    )
}

fn convert(error: &DataFusionError, tables: &[&str]) -> SqlError {
    match error {
        DataFusionError::Context(_, inner) => explain(inner, tables),
        DataFusionError::Collection(errors) if !errors.is_empty() => explain(&errors[0], tables),
        DataFusionError::Diagnostic(diagnostic, inner) => {
            let place = diagnostic.span.and_then(place);
            explain(inner, tables).at(place)
        }
        DataFusionError::SchemaError(schema, _) => unknown_column(schema),
        DataFusionError::External(cause) => match cause.downcast_ref::<ClientError>() {
            Some(error) => error.clone().into(),
            None => cause
                .downcast_ref()
                .cloned()
                .unwrap_or_else(|| shortened(&cause.to_string())),
        },
        DataFusionError::Plan(message) => plan(message, tables),
        DataFusionError::NotImplemented(message) => unsupported(message),
        DataFusionError::ArrowError(cause, _) => failed_cast(&cause.to_string()),
        DataFusionError::Execution(message) | DataFusionError::ResourcesExhausted(message) => {
            shortened(message)
        }
        other => shortened(&other.strip_backtrace()),
    }
}

fn unsupported(message: &str) -> SqlError {
    let advice = |row: &ErrorText| {
        let (message, hint) = match row {
            ErrorText::MisplacedIn | ErrorText::MisplacedExists | ErrorText::MisplacedAny => (
                "IN, EXISTS, ANY and ALL with a subquery work only in WHERE and HAVING",
                "compare (SELECT count(*) ...) instead",
            ),
            ErrorText::CorrelatedSubquery => return Some(correlated()),
            ErrorText::ApproxDistinctType => (
                "in a query, approx_distinct doesn't take this type",
                "CAST the value to TEXT",
            ),
            ErrorText::MisplacedAggregate => (
                "an aggregate can't be here, such as inside another one",
                "compute it in a subquery",
            ),
            ErrorText::MisplacedWindow => (
                "a window function works only in SELECT and ORDER BY",
                "compute it in a subquery",
            ),
            ErrorText::Fetch => (
                "FETCH takes only the form FETCH FIRST n ROWS ONLY, without LIMIT",
                "for WITH TIES, filter on rank() OVER (ORDER BY ...) <= n",
            ),
            ErrorText::DotWithoutField => (
                "a point needs the name of a field after it",
                "write a name that is a keyword in double quotes",
            ),
            _ => return None,
        };
        Some(SqlError::new(message).hint(hint))
    };
    let mut rows = ErrorText::ALL.iter().filter(|it| it.is_in(message));
    rows.find_map(advice)
        .or_else(|| without_internals(message))
        .unwrap_or_else(|| SqlError::new(format!("not supported yet: {message}")))
}

/// `call` has the types of the arguments, as in `avg(TEXT)`.
pub fn unfit_arguments(call: &str) -> SqlError {
    SqlError::new(format!("the arguments don't fit the function: {call}"))
        .of(ErrorClass::NoFunction)
}

/// Leaves out the middle of a long message. It can quote a huge value, and a step of a view holds a message for each row that failed.
pub fn shortened(message: &str) -> SqlError {
    if message.len() <= CAUSE_BYTES_MAX {
        return SqlError::new(message);
    }
    let half = CAUSE_BYTES_MAX / 2;
    let start = &message[..message.floor_char_boundary(half)];
    let end = &message[message.ceil_char_boundary(message.len() - half)..];
    SqlError::new(format!("{start} ... {end}"))
}

fn place(span: Span) -> Option<TextSpan> {
    let at =
        |location: Location| sqlparser::tokenizer::Location::new(location.line, location.column);
    crate::statement::place(sqlparser::tokenizer::Span::new(
        at(span.start),
        at(span.end),
    ))
}

fn unknown_column(error: &SchemaError) -> SqlError {
    match error {
        SchemaError::FieldNotFound {
            field,
            valid_fields,
        } => {
            let at = field.spans.first().and_then(place);
            let relation = field.relation.as_ref().map(|table| table.table());
            let is_known = |name: &str| {
                let mut tables = valid_fields
                    .iter()
                    .filter_map(|field| field.relation.as_ref());
                tables.any(|table| table.table() == name)
            };
            if relation.is_none() && is_known(&field.name) {
                let message = format!("there is no column \"{}\"", field.name);
                let hint =
                    "a table is no value; name its columns, as in json_build_object('id', t.id)";
                return SqlError::new(message).hint(hint).at(at);
            }
            if let Some(table) = relation.filter(|table| !is_known(table)) {
                let message = format!("the query has no table \"{table}\" in its FROM");
                return SqlError::new(message).of(ErrorClass::NoTable).at(at);
            }
            let names: BTreeSet<&str> = valid_fields.iter().map(Column::name).collect();
            let name = field.name();
            let error = SqlError::new(format!("there is no column \"{name}\"")).at(at);
            let same = names.iter().find(|it| it.eq_ignore_ascii_case(name));
            let nearest = || mainstem_stdx::nearest(name, names.iter().copied());
            match same.copied().or_else(nearest) {
                _ if name == "_headers" => error.hint("declare a column for each header: CREATE SOURCE ... (cause TEXT HEADER 'name')"),
                Some(meant) if meant == name.to_ascii_lowercase() => error.hint(format!(
                    "did you mean \"{meant}\"? to keep the capitals in the result, write {} AS {}",
                    identifier(meant),
                    quoted(name)
                )),
                Some(meant) => error.hint(format!("did you mean \"{meant}\"?")),
                // Without double quotes, the name would be lower case.
                None if name.chars().any(char::is_uppercase) => {
                    error.hint(format!("write text in single quotes: '{name}'"))
                }
                None if names.is_empty() => error,
                None => {
                    let names: Vec<&str> = names.into_iter().collect();
                    error.hint(format!("columns: {}", names.join(", ")))
                }
            }
        }
        SchemaError::AmbiguousReference { field } => {
            SqlError::new(format!("several tables have a column \"{}\"", field.name())).hint(
                format!("say which one is meant, for example: o.{}", field.name()),
            )
        }
        other => SqlError::new(other.to_string()),
    }
}

/// The planner names an unknown table only in its message.
fn plan(message: &str, tables: &[&str]) -> SqlError {
    if ErrorText::UnaggregatedSubquery.is_in(message) {
        return SqlError::new(message)
            .hint("use a LEFT JOIN, or select an aggregate such as max()");
    }
    let mismatches = [
        ErrorText::UnfitOperands,
        ErrorText::UnfitArithmetic,
        ErrorText::UnfitLike,
    ];
    if mismatches.iter().any(|it| it.is_in(message)) {
        return SqlError::new(with_sql_types(message));
    }
    if let Some(error) = foreign_function(message) {
        return error;
    }
    if let Some(call) = unfit_call(message) {
        return unfit_arguments(&with_sql_types(call)).hint(
            "check the number and the types of the arguments. To convert one: CAST(value AS TYPE)",
        );
    }
    if let Some([_, column]) = ErrorText::UngroupedColumn.parts(message) {
        let message =
            format!("column \"{column}\" is neither in GROUP BY nor in an aggregate function");
        return SqlError::new(message).hint("add it to GROUP BY, or use a function such as max()");
    }
    if let Some([name]) = ErrorText::LongTableName.parts(message) {
        return with_points(name, tables);
    }
    match ErrorText::UnknownTable.parts(message) {
        Some([name]) => unknown_table(name, tables),
        None => SqlError::new(message),
    }
}

/// The planner puts its default catalog and schema before a name that has none.
fn unknown_table(full_name: &str, tables: &[&str]) -> SqlError {
    let plain_name = full_name.strip_prefix("datafusion.public.");
    let name = plain_name.unwrap_or(full_name);
    if let Some(error) = foreign_catalog(name) {
        return error;
    }
    if name.contains('.') && plain_name.is_none() {
        return with_points(name.strip_prefix("datafusion.").unwrap_or(name), tables);
    }
    let error = SqlError::new(format!("there is no source or table \"{name}\""));
    match mainstem_stdx::nearest(name, tables.iter().copied()) {
        Some(meant) => error.hint(format!("did you mean \"{meant}\"?")),
        None if name.contains('.') => with_points(name, tables),
        None => error.hint(format!(
            "CREATE SOURCE {name} (column TYPE, ...) WITH (topic = '...')"
        )),
    }
}

/// Without quotes, the planner takes `raw.pos.sales` for a catalog, a schema and a table.
fn with_points(name: &str, tables: &[&str]) -> SqlError {
    if tables.contains(&name) {
        return SqlError::new(format!(
            "the points in {name} separate a schema from a table"
        ))
        .of(ErrorClass::NoTable)
        .hint(format!("such a name needs double quotes: \"{name}\""));
    }
    let short = name.rsplit('.').next().unwrap_or(name);
    SqlError::new(format!("there is no source or table \"{name}\"")).hint(format!(
        "if it is a topic: CREATE SOURCE {short} (column TYPE, ...) WITH (topic = '{name}')"
    ))
}

/// Explains a table in which another database describes itself.
fn foreign_catalog(name: &str) -> Option<SqlError> {
    const SCHEMAS: [&str; 2] = ["information_schema", "pg_catalog"];
    const TABLES: &str = "pg_tables pg_views pg_matviews pg_class pg_attribute pg_namespace sqlite_master sqlite_schema";
    let name = name.strip_prefix("datafusion.").unwrap_or(name);
    let is_catalog = name.split('.').any(|part| SCHEMAS.contains(&part))
        || TABLES.split(' ').any(|table| table == name);
    is_catalog.then(|| {
        SqlError::new(format!("there is no source or table \"{name}\""))
            .hint("SHOW TABLES, SHOW TOPICS and SHOW JOBS list what there is, and DESCRIBE name lists its columns")
    })
}

/// Shows the call whose arguments don't fit as the user wrote it. The planner names only their types.
pub fn with_written_call(error: DataFusionError, query: &sqlparser::ast::Query) -> DataFusionError {
    let message = error.to_string();
    let Some((function, _)) = unfit_call(&message).and_then(|call| call.split_once('(')) else {
        return error;
    };
    let mut calls = BTreeSet::new();
    let _ = walk::expressions(query, |expr| {
        if let sqlparser::ast::Expr::Function(call) = expr
            && call.name.to_string().eq_ignore_ascii_case(function)
        {
            calls.insert(shortened(&format!("{function}{}", call.args)).message);
        }
        ControlFlow::<()>::Continue(())
    });
    if calls.is_empty() {
        return error;
    }
    let calls = shortened(&Vec::from_iter(calls).join(" or ")).message;
    let hint = format!(
        "in {calls}, check the number and the types of the arguments. To convert one: CAST(value AS TYPE)"
    );
    DataFusionError::External(Box::new(explain(&error, &[]).hint(hint)))
}

/// Renames the type in "Cannot cast string 'a' to value of Int64 type", and leaves the value alone.
fn failed_cast(message: &str) -> SqlError {
    match ErrorText::CastTarget.parts(message) {
        Some([value, to, ""]) => {
            let text = value.split_once('\'').map_or("", |it| it.1);
            let is_date =
                to.starts_with("Date") && DateOrder::ALL.iter().any(|it| it.iso(text).is_some());
            let hint = match is_date {
                true => {
                    "write a date as '2026-01-31', or name its form: to_date('1/31/2026', 'MM/DD/YYYY')"
                }
                false => {
                    "TRY_CAST gives NULL for such a text; if it means no value, declare the topic WITH (null = '...')"
                }
            };
            shortened(&format!("{value}' to value of {} type", with_sql_types(to))).hint(hint)
        }
        _ => shortened(message),
    }
}

/// Replaces the names of Arrow's types. Example: `avg(TEXT)` for `avg(Utf8)`.
fn with_sql_types(text: &str) -> String {
    let is_end = |it: char| !it.is_alphanumeric() && it != '_';
    let text = ["µs", "ns", "ms", "s"]
        .iter()
        .fold(text.to_owned(), |text, unit| {
            text.replace(&format!("Timestamp({unit})"), "TIMESTAMP")
        });
    let words = text.split_inclusive(is_end).map(|part| {
        let word = part.trim_end_matches(is_end);
        let name = match word {
            "Decimal128" => "DECIMAL".to_owned(),
            "List" => "ARRAY".to_owned(),
            "Struct" => "ROW".to_owned(),
            _ => word
                .parse()
                .map_or_else(|_| word.to_owned(), |it| type_name(&it)),
        };
        name + &part[word.len()..]
    });
    words.collect()
}

/// The call with the types of its arguments. The rest of the message lists all signatures twice, in up to 20 lines.
fn unfit_call(message: &str) -> Option<&str> {
    ErrorText::UnfitCall.parts(message).map(|[_, call]| call)
}

/// Explains a function of another dialect. The planner suggests the nearest spelling, however far it is, such as `ln` for `len`.
fn foreign_function(message: &str) -> Option<SqlError> {
    let [name, guess] = ErrorText::UnknownFunction.parts(message)?;
    let hint = match name {
        "len" => "use length(text)",
        "getdate" | "sysdate" => "use now()",
        "strftime" => "use to_char(time, '%Y-%m-%d')",
        "strptime" => "use to_timestamp(text, '%Y-%m-%d')",
        "dateadd" | "date_add" => "add an interval: time + INTERVAL '1' DAY",
        "age" | "datediff" | "date_diff" => {
            "for seconds: to_unixtime(later) - to_unixtime(earlier)"
        }
        "array_contains" | "array_has" | "list_contains" => "use value = ANY (array)",
        "explode" | "flatten" => "use CROSS JOIN UNNEST(array) AS t (element)",
        "json_extract" | "get_json_object" => "use column ->> 'field'",
        "tumble_proctime" => "use window_time of TUMBLE(t, DESCRIPTOR(time), size), or PROCTIME()",
        "current_watermark" => "a view puts late records into its topic late.NAME by itself",
        "sha1" | "sha2" | "sha512" | "digest" => "use sha256(text) or md5(text)",
        "time_bucket" => "use date_bin(INTERVAL '5 minutes', time)",
        _ if mainstem_stdx::nearest(name, [guess]).is_some() => return None,
        _ => return Some(shortened(&format!("Invalid function '{name}'"))),
    };
    Some(
        SqlError::new(format!("there is no function {name}"))
            .of(ErrorClass::NoFunction)
            .hint(hint),
    )
}
