//! Explains wrong patterns of times. Without this, `to_char` returns PostgreSQL's `YYYY-MM-DD` as it is, and says only "Format error" for `%Q`.
//!
//! For a pattern of another dialect, the error proposes a pattern of `strftime`. Nothing is translated silently, because dialects disagree: `mm` is a month or a minute.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, TimestampSecondArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, DataFusionError, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::prelude::SessionContext;

use crate::error::SqlError;
use crate::limits::CAUSE_BYTES_MAX;
use crate::planner_error::shortened;

/// All their arguments but the first are patterns.
const FUNCTIONS: &str = "to_char to_date to_time to_unixtime to_timestamp to_timestamp_seconds \
    to_timestamp_millis to_timestamp_micros to_timestamp_nanos";

/// Fields of PostgreSQL and Java, in upper case. The first one that fits counts.
const FIELDS: [(&str, &str); 25] = [
    ("YYYY", "%Y"),
    ("YY", "%y"),
    ("IYYY", "%G"),
    ("IW", "%V"),
    ("MONTH", "%B"),
    ("MMMM", "%B"),
    ("MON", "%b"),
    ("MMM", "%b"),
    (":MM", ":%M"),
    ("MM", "%m"),
    ("DAY", "%A"),
    ("DY", "%a"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%H"),
    ("MI", "%M"),
    ("SS", "%S"),
    ("MS", "%3f"),
    ("US", "%6f"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("FM", ""),
    ("\"T\"", "T"),
];

pub(crate) fn install(context: &SessionContext) {
    context.add_analyzer_rule(Arc::new(CheckTimePatterns));
    if let Ok(usual) = context.udf("to_char") {
        context.register_udf(ScalarUDF::new_from_impl(ToChar { usual }));
    }
}

#[derive(Debug)]
struct CheckTimePatterns;

impl AnalyzerRule for CheckTimePatterns {
    fn name(&self) -> &str {
        "check_time_patterns"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.apply_with_subqueries(|node| {
            node.apply_expressions(|expr| expr.apply(|part| check(part, node)))
        })?;
        Ok(plan)
    }
}

fn check(expr: &Expr, node: &LogicalPlan) -> Result<TreeNodeRecursion> {
    if let Expr::ScalarFunction(call) = expr
        && FUNCTIONS.split(' ').any(|name| name == call.name())
        && let Some(pattern) = call.args.iter().skip(1).find_map(without_field)
    {
        let message = format!(
            "{} takes the patterns of strftime, whose fields start with %",
            call.name()
        );
        let hint = match translated(pattern) {
            Some(meant) => format!("write '{meant}' instead of '{pattern}'"),
            None => "for example: '%Y-%m-%d %H:%M:%S'".to_owned(),
        };
        let error = SqlError::new(message).hint(hint);
        return Err(DataFusionError::External(Box::new(error)));
    }
    // A view would otherwise start, and turn every record into a dead letter.
    if let Expr::ScalarFunction(call) = expr
        && call.name() == "to_char"
        && let Some(error) = never_prints(&call.args, &merge_schema(&node.inputs()))
    {
        return Err(DataFusionError::External(Box::new(error)));
    }
    Ok(TreeNodeRecursion::Continue)
}

/// Returns an error if `to_char` would fail for every row.
fn never_prints(arguments: &[Expr], input: &DFSchema) -> Option<SqlError> {
    let [time, pattern] = arguments else {
        return None;
    };
    let pattern = constant(pattern)?;
    unknown_field(pattern).or_else(|| match time.get_type(input).ok()? {
        DataType::Timestamp(_, None) | DataType::Date32 => zone_field(pattern),
        _ => None,
    })
}

fn constant(argument: &Expr) -> Option<&str> {
    argument.as_literal()?.try_as_str()?
}

fn without_field(argument: &Expr) -> Option<&str> {
    constant(argument).filter(|pattern| !pattern.contains('%'))
}

fn unknown_field(pattern: &str) -> Option<SqlError> {
    let field = unprintable_field(pattern, Some("+00:00"))?;
    let error = shortened(
        &format!("to_char doesn't know {field} in the pattern '{pattern}'")
            .replace(char::is_control, " "),
    );
    Some(error.hint("use the fields of strftime, such as %Y-%m-%d %H:%M:%S, %q for the quarter, and %% for a percent sign"))
}

fn zone_field(pattern: &str) -> Option<SqlError> {
    let field = unprintable_field(pattern, None)?;
    let error = SqlError::new(format!(
        "to_char can't print {field}, because the value has no time zone"
    ));
    Some(error.hint("a TIMESTAMP is in UTC, so write Z or +00:00 in the pattern"))
}

/// The first field that fails for a time in this zone.
fn unprintable_field<'a>(pattern: &'a str, zone: Option<&str>) -> Option<&'a str> {
    let time = TimestampSecondArray::from(vec![0]).with_timezone_opt(zone);
    let mut rest = pattern;
    while let Some(start) = rest.find('%') {
        // Flags can come before the letter, as in `%-d` and `%.3f`.
        let after = rest.get(start + 1..)?;
        let mut after = after
            .trim_start_matches(|c: char| "-_0.:#369".contains(c))
            .chars();
        after.next();
        let field = rest.get(start..rest.len() - after.as_str().len())?;
        let options = FormatOptions::new()
            .with_timestamp_format(Some(field))
            .with_timestamp_tz_format(Some(field));
        let printed =
            ArrayFormatter::try_new(&time, &options).and_then(|time| time.value(0).try_to_string());
        if printed.is_err() {
            return Some(field);
        }
        rest = after.as_str();
    }
    None
}

/// Wraps `to_char`, to explain the failures that depend on its values.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ToChar {
    usual: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for ToChar {
    fn name(&self) -> &str {
        self.usual.name()
    }

    fn aliases(&self) -> &[String] {
        self.usual.aliases()
    }

    fn signature(&self) -> &Signature {
        self.usual.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.usual.return_type(types)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args.clone();
        self.usual.invoke_with_args(args).map_err(|error| {
            wrong_pattern(&values).map_or(error, |cause| DataFusionError::External(Box::new(cause)))
        })
    }
}

/// `None` if the patterns aren't why the call failed.
fn wrong_pattern(arguments: &[ColumnarValue]) -> Option<SqlError> {
    let [time, patterns] = arguments else {
        return None;
    };
    let has_zone = matches!(time.data_type(), DataType::Timestamp(_, Some(_)));
    let patterns = cast(&patterns.to_array(1).ok()?, &DataType::Utf8).ok()?;
    let mut patterns = patterns.as_string::<i32>().iter().flatten();
    patterns.find_map(|pattern| {
        unknown_field(pattern).or_else(|| zone_field(pattern).filter(|_| !has_zone))
    })
}

/// `None` if a part of the pattern is unknown.
fn translated(pattern: &str) -> Option<String> {
    if !(1..=CAUSE_BYTES_MAX).contains(&pattern.len()) {
        return None;
    }
    let upper = pattern.to_ascii_uppercase();
    let (mut rest, mut meant) = (upper.as_str(), String::new());
    while !rest.is_empty() {
        let field = FIELDS.iter().find(|(name, _)| rest.starts_with(name));
        let separator = || {
            let first = rest.get(..1).filter(|first| " -/:.,_".contains(first))?;
            Some((first, first))
        };
        let (name, field) = field.copied().or_else(separator)?;
        meant += field;
        rest = rest.strip_prefix(name)?;
    }
    Some(meant)
}

#[cfg(test)]
mod tests {
    use super::{translated, unprintable_field};

    #[test]
    fn the_first_unknown_field_is_found() {
        for (pattern, field) in [
            ("%Y-%m-%dT%H:%M:%S%.3f%:z %-d %_H %6f %q %+ 100%%Q", None),
            ("%Y %Q %J", Some("%Q")),
            ("%-é", Some("%-é")),
            ("%Y 100%", Some("%")),
        ] {
            assert_eq!(
                unprintable_field(pattern, Some("+00:00")),
                field,
                "{pattern}"
            );
        }
    }

    #[test]
    fn only_patterns_of_known_fields_get_a_proposal() {
        for (pattern, meant) in [
            ("YYYY-MM-DD HH24:MI:SS.MS", Some("%Y-%m-%d %H:%M:%S.%3f")),
            ("yyyy-MM-dd HH:mm:ss", Some("%Y-%m-%d %H:%M:%S")),
            ("FMDay, DD Mon YY", Some("%A, %d %b %y")),
            ("YYYY-J", None),
            ("é", None),
            ("", None),
        ] {
            assert_eq!(translated(pattern).as_deref(), meant, "{pattern}");
        }
    }
}
