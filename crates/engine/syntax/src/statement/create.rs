//! `CREATE SOURCE`, `TABLE`, `MATERIALIZED VIEW` and `SINK`.

use std::collections::BTreeMap;

use mainstem_rows::schema::{
    Column, ColumnType, Format, SYSTEM_COLUMNS, TimestampUnit, TopicSchema, identifier,
};
use mainstem_rows::spelling::{DateOrder, ValueFormat};
use mainstem_schema::SchemaType;
use sqlparser::keywords::Keyword;

use super::columns::with_names;
use super::computed::{self, AddColumns, Computed};
use super::connector::{self, Connector};
use super::input::Input;
use super::keys::check_key;
use super::options::{WithOptions, option_value};
use super::type_names::column_type;
use super::{FunctionDefinition, Name, Parsed, ReplaceConsent, Statement, WatermarkClause};
use crate::error::{ErrorClass, SqlError, TextSpan};
use crate::limits::COMPUTED_COLUMNS_MAX;

/// What a source or table declares in parentheses.
#[derive(Default)]
struct ColumnList {
    columns: Vec<Column>,
    computed: Vec<Computed>,
    key: Vec<Name>,
    watermark: Option<WatermarkClause>,
    spellings: BTreeMap<String, ValueFormat>,
}

/// Continues after `CREATE`.
pub(super) fn create(input: &mut Input<'_>, add: AddColumns) -> Result<Statement, SqlError> {
    input.modifiers.is_temporary = input.cut(&[Keyword::TEMPORARY]) || input.cut(&[Keyword::TEMP]);
    if input.take("FUNCTION") {
        return Ok(Statement::CreateFunction(
            FunctionDefinition::parse(input)?.into(),
        ));
    }
    if input.take("SOURCE") {
        return topic(input, false, add);
    }
    if input.take("TABLE") {
        return topic(input, true, add);
    }
    if input.take("SINK") {
        return sink(input);
    }
    if input.take("MATERIALIZED") {
        input.expect("VIEW")?;
        return view(input);
    }
    if input.take("VIEW") {
        let name = input.defined_name()?;
        let names = input.take("(").then(|| input.names()).transpose()?;
        input.expect("AS")?;
        let query = with_names(input.query()?, &names.unwrap_or_default())?;
        return Ok(Statement::CreatePlainView { name, query });
    }
    let error = input.unexpected("SOURCE, TABLE, VIEW, MATERIALIZED VIEW, SINK or FUNCTION");
    Err(match input.is_next("SCHEMA") {
        true => error.hint(
            "public is the only schema; to group names, give them a prefix, as in \"sales.orders\"",
        ),
        false => error,
    })
}

/// Continues after `CREATE OR`. `since` returns the text from a place to the next token.
pub(super) fn replace(
    input: &mut Input<'_>,
    place: Option<TextSpan>,
    add: AddColumns,
    since: impl Fn(Option<TextSpan>, &Input<'_>) -> String,
) -> Result<Statement, SqlError> {
    input.expect("REPLACE")?;
    let consent = consent(input);
    let start = input.place();
    let (statement, rest) = (create(input, add)?, since(start, input));
    if input.modifiers.if_not_exists {
        return Err(SqlError::new("OR REPLACE and IF NOT EXISTS exclude each other").at(place));
    }
    Ok(Statement::Replace {
        create: Box::new(Parsed {
            statement,
            place,
            text: format!("CREATE {rest}"),
            modifiers: input.modifiers,
        }),
        consent,
    })
}

pub(super) fn consent(input: &mut Input<'_>) -> Option<ReplaceConsent> {
    match input.take("FORCE") {
        true => Some(ReplaceConsent::Force),
        false => input.take("CONFIRMED").then_some(ReplaceConsent::Confirmed),
    }
}

fn view(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    let name = input.defined_name()?;
    let options = WithOptions::parse(input, name.place)?;
    input.expect("AS")?;
    Ok(Statement::CreateView {
        query: input.query()?,
        name,
        options,
    })
}

fn sink(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    let name = input.defined_name()?;
    input.expect("FROM")?;
    let from = input.table_name()?;
    let options = WithOptions::parse(input, name.place)?;
    Ok(Statement::CreateSink {
        name,
        from,
        options,
    })
}

fn topic(input: &mut Input<'_>, is_table: bool, add: AddColumns) -> Result<Statement, SqlError> {
    let name = input.defined_name()?;
    refuse_query(input, &name, input.place())?;
    let has_list = !(input.is_next("WITH") || input.is_next(";") || input.is_at_end());
    let list = has_list
        .then(|| columns(input))
        .transpose()?
        .unwrap_or_default();
    skip_comment(input)?;
    let with = input.place();
    let mut options = WithOptions::parse(input, name.place)?;
    let connector = options.clone().take("connector");
    if !is_table && !has_list && connector.is_some_and(|it| it.0.ends_with("-cdc")) {
        return Ok(Statement::CreateCapture { name, options });
    }
    // Flink calls every topic a TABLE.
    let is_stream =
        connector::translate(&mut options)? == Some(Connector::Kafka) && list.key.is_empty();
    let is_table = is_table && !is_stream;
    let list = check_list(list, &name, is_table)?;
    refuse_query(input, &name, with)?;
    declaration(name, has_list.then_some(list), options, is_table, add)
}

fn declaration(
    name: Name,
    list: Option<ColumnList>,
    mut options: WithOptions,
    is_table: bool,
    add: AddColumns,
) -> Result<Statement, SqlError> {
    let has_list = list.is_some();
    let ColumnList {
        columns,
        computed,
        key,
        watermark,
        spellings,
    } = list.unwrap_or_default();
    let topic = options.take("topic");
    let topic = topic.map_or_else(|| name.text.clone(), |(topic, _)| topic);
    let is_field = |it: &Column| spellings.get(&it.name).is_none_or(|it| it.header.is_none());
    let fields = columns
        .iter()
        .rposition(is_field)
        .map_or(0, |last| last + 1);
    let format = format(&mut options, &columns[..fields], &name)?;
    // Without columns, the session proposes a TABLE.
    if format.is_debezium() && !is_table && (has_list || format != Format::Debezium) {
        let message = "format 'debezium' has changes of rows, so it needs a TABLE";
        let hint = format!("CREATE TABLE {} (... PRIMARY KEY, ...)", name.text);
        return Err(SqlError::new(message).hint(hint).at(name.place));
    }
    let time_unit = time_unit(&mut options)?;
    let null = options.take("null").map(|(text, _)| text);
    let is_typed = is_typed(&mut options, columns.is_empty(), format)?;
    options.finish()?;
    let mut schema = TopicSchema {
        topic,
        format,
        time_unit,
        null,
        spellings,
        ..TopicSchema::of_json(columns)
    };
    add(&mut schema, computed)?;
    if schema.columns.is_empty() && format.schema_type().is_some() {
        let key = is_table.then(|| key.into_iter().map(|name| name.text).collect());
        return Ok(Statement::CreateFromRegistry {
            name,
            schema,
            key,
            watermark,
            is_typed,
        });
    }
    if !has_list {
        return without_columns(name, schema, is_table);
    }
    check_key(&schema, &key)?;
    if is_table && key.is_empty() {
        let hint = "for example: CREATE TABLE t (id BIGINT PRIMARY KEY, ...); a topic without a key is a SOURCE";
        return Err(SqlError::new("a TABLE needs a PRIMARY KEY")
            .of(ErrorClass::NeedsKey)
            .hint(hint)
            .at(name.place));
    }
    with_list(name, schema, key, watermark)
}

fn with_list(
    name: Name,
    mut schema: TopicSchema,
    key: Vec<Name>,
    watermark: Option<WatermarkClause>,
) -> Result<Statement, SqlError> {
    // Inferred types fit the records only with the default options.
    let is_plain = schema.format == Format::Json
        && schema.null.is_none()
        && schema.time_unit == TimestampUnit::Milliseconds;
    if is_plain && schema.columns.is_empty() && !key.is_empty() && watermark.is_none() {
        let topic = schema.topic;
        return Ok(Statement::CreateWithKey { name, topic, key });
    }
    set_primary_key(&mut schema, key)?;
    if let Some(watermark) = watermark {
        watermark.apply(&mut schema)?;
    }
    Ok(Statement::CreateTopic { name, schema })
}

/// Only a TABLE has a key.
fn check_list(list: ColumnList, name: &Name, is_table: bool) -> Result<ColumnList, SqlError> {
    if !is_table && !list.key.is_empty() {
        let hint = "use CREATE TABLE if a later record replaces an earlier one with the same key";
        let error = SqlError::new("a SOURCE has no PRIMARY KEY");
        return Err(error.hint(hint).at(name.place));
    }
    Ok(list)
}

/// Refuses `CREATE TABLE ... AS`. The hint repeats the statement from `rest` on.
fn refuse_query(
    input: &mut Input<'_>,
    name: &Name,
    rest: Option<TextSpan>,
) -> Result<(), SqlError> {
    if !input.is_next("AS") {
        return Ok(());
    }
    let error =
        SqlError::new("a TABLE or SOURCE describes a topic, so it has no query").at(input.place());
    let (name, rest) = (identifier(&name.text), input.rest_from(rest));
    Err(error.hint(format!(
        "to store the result and keep it up to date: CREATE MATERIALIZED VIEW {name} {rest}"
    )))
}

fn without_columns(name: Name, schema: TopicSchema, is_table: bool) -> Result<Statement, SqlError> {
    let TopicSchema { topic, format, .. } = schema;
    match (format, is_table) {
        (Format::Json, false) | (Format::Debezium, _) => Ok(Statement::CreateWithoutColumns {
            name,
            topic,
            format,
        }),
        _ => Err(missing_columns(&name)),
    }
}

pub fn missing_columns(name: &Name) -> SqlError {
    SqlError::new("the columns are missing")
        .hint("declare them, or use a format with a schema: avro, protobuf, json-schema")
        .at(name.place)
}

fn time_unit(options: &mut WithOptions) -> Result<TimestampUnit, SqlError> {
    let units = [
        ("milliseconds", TimestampUnit::Milliseconds),
        ("seconds", TimestampUnit::Seconds),
        ("microseconds", TimestampUnit::Microseconds),
    ];
    let time_unit = options
        .choose("timestamp.unit", &units)?
        .unwrap_or(TimestampUnit::Milliseconds);
    Ok(time_unit)
}

fn set_primary_key(schema: &mut TopicSchema, key: Vec<Name>) -> Result<(), SqlError> {
    for name in key {
        if schema.computed.contains_key(&name.text) {
            let message = format!(
                "\"{}\" is computed, so a record key couldn't name its row",
                name.text
            );
            return Err(SqlError::new(message)
                .hint("use fields of the records as the PRIMARY KEY")
                .at(name.place));
        }
        let mut columns = schema.columns.iter_mut().enumerate();
        let found = columns.find(|(_, column)| column.name == name.text);
        let unknown = || {
            SqlError::new(format!("there is no column \"{}\"", name.text))
                .of(ErrorClass::NoColumn)
                .at(name.place)
        };
        let (at, column) = found.ok_or_else(unknown)?;
        column.nullable = false;
        schema.primary_key.push(at);
    }
    Ok(())
}

fn format(options: &mut WithOptions, columns: &[Column], name: &Name) -> Result<Format, SqlError> {
    let delimiter = options.take("delimiter");
    let csv = Format::Csv { delimiter: b',' };
    let formats = [
        ("json", Format::Json),
        ("csv", csv),
        ("text", Format::Text),
        ("debezium", Format::Debezium),
        ("debezium-avro", Format::DebeziumAvro),
        ("avro", Format::AVRO),
        ("protobuf", Format::Registry(SchemaType::Protobuf)),
        ("json-schema", Format::Registry(SchemaType::Json)),
    ];
    let format = options.choose("format", &formats)?.unwrap_or(Format::Json);
    match (format, delimiter) {
        (Format::Csv { .. }, Some((text, place))) => match text.as_bytes() {
            [delimiter] => Ok(Format::Csv {
                delimiter: *delimiter,
            }),
            _ if text == "\\t" => Ok(Format::Csv { delimiter: b'\t' }),
            _ => {
                Err(SqlError::new("the delimiter must be one ASCII character, or '\\t'").at(place))
            }
        },
        (_, Some((_, place))) => Err(SqlError::new("only CSV has a delimiter").at(place)),
        (Format::Text, None) => match columns {
            [
                Column {
                    column_type: ColumnType::Text,
                    ..
                },
            ] => Ok(format),
            _ => Err(
                SqlError::new("format 'text' needs exactly one column, of type TEXT")
                    .hint(format!(
                        "CREATE SOURCE {} (line TEXT) WITH (format = 'text')",
                        name.text
                    ))
                    .at(name.place),
            ),
        },
        (_, None) => Ok(format),
    }
}

/// `(name TYPE [NOT NULL] [PRIMARY KEY], name AS expression, ..., [PRIMARY KEY (name, ...)], [WATERMARK FOR ...])`
fn columns(input: &mut Input<'_>) -> Result<ColumnList, SqlError> {
    let mut list = ColumnList::default();
    input.expect("(")?;
    while !input.take(")") {
        let place = input.place();
        if let Some(clause) = WatermarkClause::parse(input)? {
            if list.watermark.replace(clause).is_some() {
                return Err(SqlError::new("a source has only one WATERMARK").at(place));
            }
        } else if input.take("PRIMARY") {
            input.expect("KEY")?;
            input.expect("(")?;
            while !input.take(")") {
                list.key.push(input.name()?);
                input.take(",");
            }
            if input.take("NOT") {
                input.expect("ENFORCED")?;
            }
        } else {
            column(input, &mut list)?;
            skip_comment(input)?;
        }
        if !input.take(",") && !input.is_next(")") {
            let hint = "a column has a name, a type, and perhaps NOT NULL and PRIMARY KEY; leave out DEFAULT and other constraints";
            return Err(input.unexpected("\",\" or \")\"").hint(hint));
        }
    }
    Ok(list)
}

/// Continues after the first `ADD` of an `ALTER`. Returns the columns as the list of a `CREATE` has them.
pub(super) fn added_columns(input: &mut Input<'_>) -> Result<String, SqlError> {
    let (mut list, mut text) = (ColumnList::default(), String::new());
    loop {
        input.take("COLUMN");
        let start = input.place();
        if input.parser.parse_keywords(&[Keyword::IF, Keyword::NOT]) {
            return Err(SqlError::new("ADD COLUMN has no IF NOT EXISTS").at(start));
        }
        column(input, &mut list)?;
        skip_comment(input)?;
        if !list.key.is_empty() || list.columns.iter().any(|it| !it.nullable) {
            let error =
                SqlError::new("a new column must allow NULL, because the old records may lack it");
            return Err(error
                .hint("to leave those out, use CREATE OR REPLACE")
                .at(start));
        }
        let written = input.since(start);
        // A comment would hide the rest of its line.
        text.extend([written, if written.contains("--") { "\n" } else { "" }]);
        if !input.take(",") {
            return Ok(text);
        }
        input.expect("ADD")?;
        text.push_str(", ");
    }
}

fn column(input: &mut Input<'_>, list: &mut ColumnList) -> Result<(), SqlError> {
    let name = input.name()?;
    list.check_free(&name)?;
    if input.take("AS") {
        return list.add_computed(name, computed::expression(input)?);
    }
    let column_type = column_type(input)?;
    let (mut nullable, mut is_key, mut spelling) = (true, false, ValueFormat::default());
    loop {
        if input.take("NOT") {
            if !(is_key && input.take("ENFORCED")) {
                input.expect("NULL")?;
                nullable = false;
            }
        } else if input.take("PRIMARY") {
            input.expect("KEY")?;
            is_key = true;
        } else if input.take("FORMAT") {
            spelling.order = Some(date_order(input, &column_type)?);
        } else if input.take("HEADER") {
            spelling.header = Some(option_value(input)?);
        } else if !input.take("NULL") {
            break;
        } else if input.take("IF") {
            spelling.nulls.push(option_value(input)?.trim().to_owned());
        }
    }
    if !spelling.is_plain() {
        list.spellings.insert(name.text.clone(), spelling);
    }
    list.key.extend(is_key.then(|| name.clone()));
    if input.take("METADATA") {
        let text = computed::metadata(input, &name, &column_type)?;
        return list.add_computed(name, text);
    }
    list.columns.push(Column {
        name: name.text,
        column_type,
        nullable,
    });
    Ok(())
}

/// Continues after `FORMAT`.
fn date_order(input: &mut Input<'_>, column_type: &ColumnType) -> Result<DateOrder, SqlError> {
    let (place, order) = (input.place(), DateOrder::named(&option_value(input)?));
    let is_time = matches!(
        column_type.as_read(),
        ColumnType::Date | ColumnType::Timestamp
    );
    let message = "FORMAT is for a DATE or TIMESTAMP, and takes 'MDY', 'DMY' or 'YMD'";
    order
        .filter(|_| is_time)
        .ok_or_else(|| SqlError::new(message).at(place))
}

impl ColumnList {
    fn check_free(&self, Name { text, place }: &Name) -> Result<(), SqlError> {
        let stored = self.columns.iter().map(|it| &it.name);
        let mut declared = stored.chain(self.computed.iter().map(|it| &it.name.text));
        let message = if SYSTEM_COLUMNS.iter().any(|(system, _)| system == text) {
            format!("every source has the column \"{text}\" already")
        } else if declared.any(|name| name == text) {
            format!("column \"{text}\" appears twice")
        } else {
            return Ok(());
        };
        Err(SqlError::new(message)
            .of(ErrorClass::ColumnTwice)
            .at(*place))
    }

    fn add_computed(&mut self, name: Name, text: String) -> Result<(), SqlError> {
        if self.computed.len() == COMPUTED_COLUMNS_MAX {
            let error = SqlError::new(format!(
                "more than {COMPUTED_COLUMNS_MAX} columns are computed"
            ));
            return Err(error.hint("compute the others in a VIEW").at(name.place));
        }
        let place = self.columns.len() + self.computed.len();
        self.computed.push(Computed { name, place, text });
        Ok(())
    }
}

/// `COMMENT 'text'`. It stays in the stored statement.
fn skip_comment(input: &mut Input<'_>) -> Result<(), SqlError> {
    match input.take("COMMENT") {
        true => option_value(input).map(drop),
        false => Ok(()),
    }
}

/// The option `nested`. Only columns from the registry have it.
fn is_typed(options: &mut WithOptions, is_derived: bool, format: Format) -> Result<bool, SqlError> {
    let choices = [("text", false), ("typed", true)];
    let has_option = is_derived && format.schema_type().is_some();
    Ok(has_option && options.choose("nested", &choices)? != Some(false))
}
