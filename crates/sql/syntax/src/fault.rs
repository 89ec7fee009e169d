//! The kinds of DataFusion's errors. Where it has no variant for one, the fixed start of its message decides, and never a word that a user chose.

use datafusion_common::arrow::error::ArrowError;
use datafusion_common::{DataFusionError, SchemaError};

use crate::error::Fault;

pub(crate) const MISPLACED_AGGREGATE: &str =
    "Physical plan does not support logical expression AggregateFunction";
pub(crate) const MISPLACED_WINDOW: &str =
    "Physical plan does not support logical expression WindowFunction";

const STARTS: &[(&str, Fault)] = &[
    ("table '", Fault::NoTable),
    ("table function '", Fault::NoFunction),
    ("Invalid function '", Fault::NoFunction),
    ("Failed to coerce arguments", Fault::NoFunction),
    ("the arguments don't fit the function", Fault::NoFunction),
    ("Cannot coerce arithmetic", Fault::NoFunction),
    ("Cannot infer common argument type", Fault::NoFunction),
    ("Cannot get result type", Fault::NoFunction),
    ("Column in ", Fault::Grouping),
    ("Aggregate function", Fault::Grouping),
    ("Window function", Fault::Windowing),
    ("Cannot create filter with non-boolean", Fault::Types),
    ("Incompatible inputs for Union", Fault::Types),
    ("Failed to coerce", Fault::Types),
    ("Cannot automatically convert", Fault::Cast),
    ("Unsupported CAST", Fault::Cast),
    ("Unsupported SQL type", Fault::NoType),
    ("UNION queries have different number", Fault::Syntax),
    (
        "Scalar subquery returned more than one row",
        Fault::SeveralRows,
    ),
    ("Order by column out of bounds", Fault::Position),
    ("Placeholder '", Fault::NoParameter),
    ("LIMIT must be", Fault::Limit),
    ("regex parse error", Fault::Pattern),
    ("negative count not allowed", Fault::Substring),
    (MISPLACED_AGGREGATE, Fault::Grouping),
    (MISPLACED_WINDOW, Fault::Windowing),
    ("Unsupported date_trunc granularity", Fault::Argument),
];

pub(crate) fn of(error: &DataFusionError) -> Fault {
    let by_start = |message: &str| {
        STARTS
            .iter()
            .find(|it| message.starts_with(it.0))
            .map(|it| it.1)
    };
    match error {
        DataFusionError::SchemaError(error, _) => match **error {
            SchemaError::FieldNotFound { .. } => Fault::NoColumn,
            SchemaError::AmbiguousReference { .. } => Fault::AmbiguousColumn,
            _ => Fault::AliasTwice,
        },
        DataFusionError::ArrowError(error, _) => of_arrow(error),
        DataFusionError::ResourcesExhausted(_) => Fault::Memory,
        DataFusionError::SQL(..) => Fault::Syntax,
        DataFusionError::Shared(inner) => of(inner.find_root()),
        DataFusionError::Plan(message) | DataFusionError::Execution(message) => {
            by_start(message).unwrap_or(Fault::Other)
        }
        DataFusionError::NotImplemented(message) => by_start(message).unwrap_or(Fault::Unsupported),
        DataFusionError::External(cause) => by_start(&cause.to_string()).unwrap_or(Fault::Other),
        _ => Fault::Other,
    }
}

fn of_arrow(error: &ArrowError) -> Fault {
    match error {
        ArrowError::DivideByZero => Fault::DivisionByZero,
        ArrowError::ArithmeticOverflow(_) => Fault::Range,
        ArrowError::CastError(message) if message.starts_with("Can't cast value") => Fault::Range,
        ArrowError::CastError(message) if message.starts_with("Casting from") => Fault::Cast,
        ArrowError::CastError(message) if message.ends_with("Date32 type") => Fault::TimeText,
        ArrowError::CastError(_) => Fault::Text,
        ArrowError::ParseError(_) => Fault::TimeText,
        // A value that is too large for its DECIMAL. The message starts with the number.
        ArrowError::InvalidArgumentError(message)
            if message.starts_with(|it: char| it == '-' || it.is_ascii_digit()) =>
        {
            Fault::Range
        }
        ArrowError::InvalidArgumentError(_) => Fault::Argument,
        ArrowError::ExternalError(cause) => cause.downcast_ref().map_or(Fault::Other, of),
        _ => Fault::Other,
    }
}
