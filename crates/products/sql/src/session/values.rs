//! Turns the rows of `INSERT ... VALUES` into JSON objects, so that they follow the same rules as any record. Pure.

mod casts;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::arrow::error::ArrowError;
use datafusion::sql::sqlparser::ast::{
    self, CastKind, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, SetExpr, UnaryOperator,
};
use mainstem_dialect::nested::array_elements;
use mainstem_dialect::zone::{in_utc, session_zone};
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{ColumnType, Domain, TopicSchema, named};
use mainstem_rows::shape::{element_type, map_parts};
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, generated};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::limits::COMPUTED_VALUES_MAX;

/// Stands for a computed value. JSON has this character only with an escape.
const GAP: char = '\0';

/// Rows as JSON. Constants are there with all their digits, and other values are gaps.
#[derive(Default)]
pub(crate) struct Values {
    rows: Vec<String>,
    /// One for each gap.
    computed: Vec<Expr>,
}

impl Values {
    pub(crate) fn new(
        target: &TopicSchema,
        names: &[Name],
        query: &ast::Query,
    ) -> Result<Self, SqlError> {
        let (SetExpr::Values(list), None, None, None) = (
            &*query.body,
            &query.order_by,
            &query.limit_clause,
            &query.fetch,
        ) else {
            return Err(SqlError::new(
                "nothing can follow the rows of VALUES in an INSERT",
            ));
        };
        let (columns, mut values) = (columns(target, names)?, Self::default());
        for (row, number) in list.rows.iter().zip(1..) {
            let object = values.object(&columns, row.content.iter().collect());
            let object = object.map_err(|error| SqlError {
                message: format!("row {number}: {}", error.message),
                ..error
            })?;
            values.rows.push(object);
        }
        Ok(values)
    }

    /// The query whose only row fills the gaps.
    pub(crate) fn query(&self) -> Result<Option<Box<ast::Query>>, SqlError> {
        if self.computed.len() > COMPUTED_VALUES_MAX {
            let error = SqlError::new(format!(
                "more than {COMPUTED_VALUES_MAX} values aren't constants"
            ));
            return Err(error.hint("use several statements"));
        }
        if self.computed.is_empty() {
            return Ok(None);
        }
        let mut query = generated("SELECT 1")?;
        if let SetExpr::Select(select) = query.body.as_mut() {
            let item = |(at, expr)| ast::SelectItem::ExprWithAlias {
                expr,
                alias: ast::Ident::new(format!("value{at}")),
            };
            select.projection = self
                .computed
                .iter()
                .cloned()
                .enumerate()
                .map(item)
                .collect();
        }
        Ok(Some(query))
    }

    /// `computed` is the row of that query, as JSON.
    pub(crate) fn fill(self, computed: &str) -> Vec<String> {
        let mut computed = fields(computed.as_bytes()).into_iter();
        let rows = self.rows.iter().map(|row| {
            let parts = row.split(GAP).map(str::to_owned);
            parts.reduce(|all, next| all + computed.next().map_or("", |(_, value)| value) + &next)
        });
        rows.flatten().collect()
    }

    fn object(
        &mut self,
        columns: &[(String, DataType)],
        values: Vec<&Expr>,
    ) -> Result<String, SqlError> {
        if values.len() != columns.len() {
            let names: Vec<&str> = columns.iter().map(|(name, _)| name.as_str()).collect();
            let message = format!(
                "expected one value for each of ({}), but found {}",
                names.join(", "),
                values.len()
            );
            return Err(SqlError::new(message).of(ErrorClass::Syntax));
        }
        let mut fields = Vec::new();
        for ((name, wanted), value) in columns.iter().zip(values) {
            fields.push(format!(
                "{}:{}",
                Value::from(&**name),
                self.json(value, wanted)?
            ));
        }
        Ok(format!("{{{}}}", fields.join(",")))
    }

    fn json(&mut self, expr: &Expr, wanted: &DataType) -> Result<String, SqlError> {
        if let Some(constant) = constant(expr, wanted) {
            return Ok(constant);
        }
        match (expr, wanted, row_values(expr)) {
            (Expr::Array(array), DataType::List(item), _) => {
                let items = array.elem.iter().map(|it| self.json(it, item.data_type()));
                Ok(format!(
                    "[{}]",
                    items.collect::<Result<Vec<_>, _>>()?.join(",")
                ))
            }
            (_, DataType::Struct(fields), Some(values)) => {
                let fields = fields
                    .iter()
                    .map(|it| (it.name().clone(), it.data_type().clone()));
                self.object(&fields.collect::<Vec<_>>(), values)
            }
            _ => {
                self.computed.push(expr.clone());
                Ok(GAP.to_string())
            }
        }
    }
}

/// Takes each time without an offset in these rows for one in the session's zone. The decoder would take it for UTC.
pub(crate) fn in_zone(
    rows: Vec<String>,
    target: &TopicSchema,
    zone: Option<&str>,
) -> Result<Vec<String>, SqlError> {
    let Some(zone) = session_zone(zone)? else {
        return Ok(rows);
    };
    let local = Domain::LocalTimestamp.into();
    let zoned = target.columns.iter().filter(|it| it.column_type != local);
    let row = ColumnType::Row(
        zoned
            .map(|it| (it.name.clone(), it.column_type.clone()))
            .collect(),
    )
    .arrow();
    rows.iter().map(|it| with_utc(it, &row, zone)).collect()
}

fn with_utc(json: &str, wanted: &DataType, zone: Tz) -> Result<String, SqlError> {
    let member = |(name, value): (String, &str)| {
        let own = match wanted {
            DataType::Struct(all) => {
                named(&all[..], &name, |it| it.name()).map(|it| it.data_type())
            }
            _ => map_parts(wanted).map(|(_, values)| values),
        };
        let value = with_utc(value, own.unwrap_or(&DataType::Null), zone)?;
        Ok(format!("{}:{value}", Value::from(name)))
    };
    Ok(match (wanted, json.trim_start().as_bytes().first()) {
        (DataType::Timestamp(..), Some(b'"')) => {
            let text: String = serde_json::from_str(json).unwrap_or_default();
            in_utc(&text, zone)?.map_or_else(|| json.to_owned(), |it| format!("\"{it}\""))
        }
        (DataType::List(item), Some(b'[')) => {
            let all: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
            let all = all
                .iter()
                .map(|it| with_utc(it.get(), item.data_type(), zone));
            format!("[{}]", all.collect::<Result<Vec<_>, _>>()?.join(","))
        }
        (DataType::List(_) | DataType::Struct(_), Some(b'{')) => {
            let all = fields(json.as_bytes()).into_iter().map(member);
            format!(
                "{{{}}}",
                all.collect::<Result<Vec<_>, SqlError>>()?.join(",")
            )
        }
        _ => json.to_owned(),
    })
}

/// Computed rows. `now()` has nanoseconds, which aren't worth a warning about lost digits.
pub(crate) fn rows_as_json(batch: &RecordBatch) -> Result<Vec<String>, ArrowError> {
    let mut columns = Vec::new();
    for (field, values) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        let values = match field.data_type() {
            DataType::Timestamp(_, zone) => cast(
                values,
                &DataType::Timestamp(TimeUnit::Microsecond, zone.clone()),
            )?,
            DataType::Duration(unit) => {
                std::sync::Arc::new(crate::durations_in_days(values, *unit)?)
            }
            _ => values.clone(),
        };
        columns.push((field.name(), values));
    }
    let batch = RecordBatch::try_from_iter(columns)?;
    let (cells, mut rows) = (Cells::new(&batch)?, Vec::new());
    for row in 0..batch.num_rows() {
        rows.push(cells.json(row)?);
    }
    Ok(rows)
}

/// The names and raw values of a JSON object, in their order. Empty for anything else.
pub(crate) fn fields(object: &[u8]) -> Vec<(String, &str)> {
    let all: std::collections::BTreeMap<String, &RawValue> =
        serde_json::from_slice(object).unwrap_or_default();
    let mut all: Vec<_> = all
        .into_iter()
        .map(|(name, raw)| (name, raw.get()))
        .collect();
    all.sort_by_key(|(_, raw)| raw.as_ptr());
    all
}

/// The columns that the values are for.
pub(super) fn columns(
    target: &TopicSchema,
    names: &[Name],
) -> Result<Vec<(String, DataType)>, SqlError> {
    let all: Vec<_> = target
        .columns
        .iter()
        .map(|it| (it.name.clone(), it.column_type.arrow()))
        .collect();
    let mut chosen = Vec::new();
    for Name { text, place } in names {
        let Some(found) = all.iter().find(|(name, _)| name == text) else {
            let names: Vec<&str> = all.iter().map(|(name, _)| name.as_str()).collect();
            let error = SqlError::new(format!("there is no column \"{text}\" to insert into"))
                .of(ErrorClass::NoColumn);
            return Err(error
                .hint(format!("columns: {}", names.join(", ")))
                .at(*place));
        };
        if chosen.contains(found) {
            return Err(SqlError::new(format!("column \"{text}\" appears twice"))
                .of(ErrorClass::ColumnTwice)
                .at(*place));
        }
        chosen.push(found.clone());
    }
    Ok(if names.is_empty() { all } else { chosen })
}

/// A text for a nested column counts as JSON, unless it is an array such as `'{1,2}'`.
fn constant(expr: &Expr, wanted: &DataType) -> Option<String> {
    let valid = |json: String| {
        serde_json::from_str::<&RawValue>(&json)
            .is_ok()
            .then_some(json)
    };
    match expr {
        Expr::Value(value) => match &value.value {
            ast::Value::Null => Some("null".to_owned()),
            ast::Value::Boolean(value) => Some(value.to_string()),
            ast::Value::Number(digits, _) => valid(digits.clone()),
            ast::Value::SingleQuotedString(text) if wanted.is_nested() => {
                let is_array = element_type(wanted).is_some() && map_parts(wanted).is_none();
                let elements = is_array.then(|| array_elements(text)).flatten();
                elements.map_or_else(
                    || valid(text.clone()),
                    |it| Some(Value::from(it).to_string()),
                )
            }
            ast::Value::SingleQuotedString(text) => Some(Value::from(&**text).to_string()),
            _ => None,
        },
        Expr::UnaryOp {
            op: UnaryOperator::Minus,
            expr,
        } if !matches!(**expr, Expr::Cast { .. }) => valid(format!("-{}", constant(expr, wanted)?)),
        Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon,
            expr,
            data_type,
            array: false,
            format: None,
        } => match &**expr {
            Expr::Value(value) => casts::unchanged(&value.value, data_type, wanted),
            Expr::Cast {
                data_type: inner, ..
            } if casts::repeats(data_type, inner) => constant(expr, wanted),
            _ => None,
        },
        Expr::Identifier(word) if word.to_string().eq_ignore_ascii_case("default") => {
            Some("null".to_owned())
        }
        _ => None,
    }
}

/// The values of `ROW(a, b)` or `(a, b)`. They fill fields by position.
fn row_values(expr: &Expr) -> Option<Vec<&Expr>> {
    match expr {
        Expr::Tuple(values) => Some(values.iter().collect()),
        Expr::Function(ast::Function {
            name,
            args: FunctionArguments::List(list),
            ..
        }) if matches!(name.to_string().to_lowercase().as_str(), "row" | "struct") => {
            let values = list.args.iter().map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
                _ => None,
            });
            values.collect()
        }
        _ => None,
    }
}
