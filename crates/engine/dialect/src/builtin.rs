//! The functions of Flink and PostgreSQL that DataFusion lacks, and the patterns of times in Java and PostgreSQL.
//!
//! Each function is a row of a table, and computes one value. [`function`] runs it over columns, and the decoder runs it for computed columns.
//! Invariant: DataFusion's functions keep their meaning for every call that they accept.

mod function;
mod json;
mod json_syntax;
mod jsonb;
mod memo;
mod pattern;
mod postgres;
mod regexes;
pub(crate) mod syntax;
mod text;
mod times;
mod urls;

use std::borrow::Cow;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, exec_err};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::ScalarValue;
use mainstem_rows::schema::ColumnType;

use crate::limits::SPLIT_PARTS_MAX;
use crate::memory;
pub use function::called;
pub(crate) use function::{functions, gives_nested, named};
pub(crate) use jsonb::{gives_jsonb, parsed_json};
pub use memo::ParseCache;
pub(crate) use syntax::respell;
pub(crate) use times::add_months;

/// `None` is NULL.
type Computed<'a> = Result<Option<ScalarValue<'a>>>;
type Run = for<'a> fn(Arguments<'a>, &mut ParseCache) -> Computed<'a>;

/// One form of a function. Of several with the same name, the first that fits the arguments counts.
#[derive(Debug)]
pub struct Builtin {
    name: &'static str,
    parameters: &'static [Parameter],
    /// So many of the last parameters can be left out.
    optional: usize,
    result: Returns,
    run: Run,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Parameter {
    Text,
    Texts,
    Whole,
    Number,
    Date,
    /// Also a date or a text.
    Time,
    Regex,
    /// A regular expression that must be a constant.
    Delimiter,
    JsonPath,
    Zone,
    Pattern(pattern::Usage),
    /// A value that isn't nested, as its text.
    Printed,
    /// Any number of texts. Only a function with such a rest can get NULL without returning it.
    Rest,
    /// The same for [`Self::Printed`].
    PrintedRest,
}

#[derive(Clone, Copy, Debug)]
enum Returns {
    Boolean,
    Int,
    BigInt,
    Text,
    Timestamp,
    Date,
    Texts,
    TextMap,
}

/// The values of one call. They have the types of their parameters.
#[derive(Clone, Copy)]
struct Arguments<'a>(&'a [ScalarValue<'a>]);

/// True for a name that queries can call, although the planner has no such function: it is respelled before.
pub fn is_spelling(name: &str) -> bool {
    const NAMES: &str = "array array_to_json array_to_string ceiling clock_timestamp cumulate date descriptor endswith every gen_random_uuid \
        generate_series hop if listagg localtimestamp make_interval map mod proctime quote_nullable range regexp row row_to_json session \
        startswith statement_timestamp timestampadd timestampdiff timezone to_jsonb transaction_timestamp truncate tumble unix_timestamp unnest \
        variance";
    const STARTS: [&str; 8] = [
        "json_",
        "jsonb_",
        "pg_",
        "current_",
        "tumble_",
        "hop_",
        "session_",
        "compares_with_now",
    ];
    NAMES.split(' ').any(|it| it == name) || STARTS.iter().any(|it| name.starts_with(it))
}

fn all() -> impl Iterator<Item = &'static Builtin> {
    [
        times::ALL,
        text::ALL,
        regexes::ALL,
        json::ALL,
        jsonb::ALL,
        urls::ALL,
        postgres::ALL,
    ]
    .into_iter()
    .flatten()
}

const fn builtin(
    name: &'static str,
    parameters: &'static [Parameter],
    result: Returns,
    run: Run,
) -> Builtin {
    Builtin {
        name,
        parameters,
        optional: 0,
        result,
        run,
    }
}

impl Builtin {
    const fn optional(self, optional: usize) -> Self {
        Self { optional, ..self }
    }

    fn has_rest(&self) -> bool {
        matches!(
            self.parameters.last(),
            Some(Parameter::Rest | Parameter::PrintedRest)
        )
    }

    /// The types to which the arguments are cast. `None` if they don't fit.
    fn casts(&self, given: &[DataType]) -> Option<Vec<DataType>> {
        let rest = self.parameters.last().filter(|_| self.has_rest());
        let casts = given
            .iter()
            .enumerate()
            .map(|(at, given)| self.parameters.get(at).or(rest)?.cast(given));
        (given.len() + self.optional >= self.parameters.len()).then(|| casts.collect())?
    }

    /// Computes one value, and charges for the text that it adds.
    pub fn call<'a>(
        &self,
        arguments: &'a [ScalarValue<'a>],
        memo: &mut ParseCache,
    ) -> Result<ScalarValue<'a>> {
        if arguments.iter().any(|it| matches!(it, ScalarValue::Null)) && !self.has_rest() {
            return Ok(ScalarValue::Null);
        }
        let result = (self.run)(Arguments(arguments), memo)?.unwrap_or(ScalarValue::Null);
        if let ScalarValue::Text(Cow::Owned(_)) | ScalarValue::Nested(_) = result {
            memory::grow(
                self.name,
                result
                    .bytes()
                    .saturating_sub(arguments.iter().map(ScalarValue::bytes).sum()),
            )?;
        }
        Ok(result)
    }
}

impl Parameter {
    fn cast(self, given: &DataType) -> Option<DataType> {
        let is_time = matches!(given, DataType::Timestamp(..) | DataType::Date32);
        let (fits, wanted) = match self {
            Self::Whole if *given == DataType::Int32 => (true, ColumnType::Int),
            Self::Whole => (given.is_integer(), ColumnType::BigInt),
            Self::Number => (given.is_numeric(), ColumnType::Double),
            Self::Date => (*given == DataType::Date32, ColumnType::Date),
            Self::Time => (is_time || given.is_string(), ColumnType::Timestamp),
            Self::Texts => (
                mainstem_rows::shape::element_type(given).is_some_and(DataType::is_string),
                Returns::Texts.column_type(),
            ),
            Self::Printed | Self::PrintedRest => (!given.is_nested(), ColumnType::Text),
            _ => (given.is_string(), ColumnType::Text),
        };
        (fits || given.is_null()).then(|| wanted.arrow())
    }
}

impl Returns {
    fn column_type(self) -> ColumnType {
        let text = || Box::new(ColumnType::Text);
        match self {
            Self::Boolean => ColumnType::Boolean,
            Self::Int => ColumnType::Int,
            Self::BigInt => ColumnType::BigInt,
            Self::Text => ColumnType::Text,
            Self::Timestamp => ColumnType::Timestamp,
            Self::Date => ColumnType::Date,
            Self::Texts => ColumnType::Array(text()),
            Self::TextMap => ColumnType::Map(text(), text()),
        }
    }
}

impl<'a> Arguments<'a> {
    fn optional_text(self, at: usize) -> Option<&'a str> {
        match self.0.get(at)? {
            ScalarValue::Text(text) => Some(text),
            _ => None,
        }
    }

    fn text(self, at: usize) -> &'a str {
        self.optional_text(at).expect("a required text")
    }

    /// A whole number, or a time in microseconds.
    fn optional_whole(self, at: usize) -> Option<i64> {
        match *self.0.get(at)? {
            ScalarValue::Int(whole) => Some(whole.into()),
            ScalarValue::BigInt(whole) | ScalarValue::Timestamp(whole) => Some(whole),
            ScalarValue::Date(days) => Some(DAY.saturating_mul(days.into())),
            _ => None,
        }
    }

    fn whole(self, at: usize) -> i64 {
        self.optional_whole(at).expect("a required number or time")
    }
}

fn text_value<'a>(text: impl Into<Cow<'a, str>>) -> ScalarValue<'a> {
    ScalarValue::Text(text.into())
}

/// Collects the parts of one text. Each takes far more memory than its byte of the text.
fn limited<T>(parts: impl Iterator<Item = T>) -> Result<Vec<T>> {
    let parts = Vec::from_iter(parts.take(SPLIT_PARTS_MAX + 1));
    match parts.len() > SPLIT_PARTS_MAX {
        true => exec_err!("a text has more than {SPLIT_PARTS_MAX} parts; make it shorter"),
        false => Ok(parts),
    }
}
