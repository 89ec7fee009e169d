//! The only place that knows the wording of the errors of DataFusion, Arrow and sqlparser. They have no variant for these errors.
//!
//! `dialect/testdata/error_texts.txt` has a query for each row. So an upgrade that rewords an error fails a test.

use std::borrow::Cow;

use datafusion_common::arrow::error::ArrowError;
use datafusion_common::{DataFusionError, SchemaError};

use crate::error::{ErrorClass, SqlError};

const WILDCARD: &str = "{}";

macro_rules! table {
    ($($name:ident, $class:ident, $pattern:literal;)*) => {
        /// A known wording of an error.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ErrorText {
            $($name,)*
        }

        impl ErrorText {
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// [`ErrorClass::Other`] if the wording doesn't decide it.
            pub fn class(self) -> ErrorClass {
                match self {
                    $(Self::$name => ErrorClass::$class,)*
                }
            }

            fn pattern(self) -> &'static str {
                match self {
                    $(Self::$name => $pattern,)*
                }
            }
        }
    };
}

// A pattern matches the start of a message, and `{}` stands for any text. The first row with a class decides it. Such a row starts
// with fixed words, so that a name or a value can't choose the class.
table! {
    UnknownTable,          NoTable,     "table '{}' not found";
    UnknownTableFunction,  NoFunction,  "table function '";
    UnknownFunction,       NoFunction,  "Invalid function '{}'.\nDid you mean '{}'?";
    UnfitArguments,        NoFunction,  "Failed to coerce arguments";
    UnfitArithmetic,       NoFunction,  "Cannot coerce arithmetic";
    UnfitComparison,       NoFunction,  "Cannot infer common argument type";
    NoResultType,          NoFunction,  "Cannot get result type";
    UngroupedColumn,       Grouping,    "Column in {} column \"{}\" must appear in the GROUP BY clause";
    AggregateMisuse,       Grouping,    "Aggregate function";
    MisplacedAggregate,    Grouping,    "Physical plan does not support logical expression AggregateFunction";
    WindowMisuse,          Windowing,   "Window function";
    MisplacedWindow,       Windowing,   "Physical plan does not support logical expression WindowFunction";
    NonBooleanFilter,      Types,       "Cannot create filter with non-boolean";
    UnfitUnion,            Types,       "Incompatible inputs for Union";
    UnfitBranches,         Types,       "Failed to coerce";
    NoImplicitCast,        Cast,        "Cannot automatically convert";
    NoCast,                Cast,        "Unsupported CAST";
    NoArrowCast,           Cast,        "Cast error: Casting from";
    UnknownType,           NoType,      "Unsupported SQL type";
    UnionWidth,            Syntax,      "UNION queries have different number";
    SeveralRows,           SeveralRows, "Scalar subquery returned more than one row";
    OrderPosition,         Position,    "Order by column out of bounds";
    MissingParameter,      NoParameter, "Placeholder '";
    NegativeLimit,         Limit,       "LIMIT must be";
    InvalidRegex,          Pattern,     "regex parse error";
    NegativeLength,        Substring,   "negative count not allowed";
    UnknownGranularity,    Argument,    "Unsupported date_trunc granularity";
    CastOverflow,          Range,       "Cast error: Can't cast value";
    DecimalOverflow,       Range,       "Invalid argument error: {} is too {} to store in a Decimal";
    InvalidDate,           TimeText,    "Cast error: Cannot cast string '{}' to value of Date32 type";

    UnfitOperands,         Other,       "Cannot infer common";
    UnfitLike,             Other,       "There isn't a common type";
    UnfitCall,             Other,       "{}matches the given name and argument types '{}'. You might need";
    LongTableName,         Other,       "Unsupported compound identifier '{}'. Expected";
    DotWithoutField,       Other,       "Dot access not supported";
    UnaggregatedSubquery,  Other,       "Correlated scalar subquery must be aggregated";
    CorrelatedSubquery,    Other,       "Physical plan does not support logical expression ScalarSubquery";
    MisplacedIn,           Other,       "Physical plan does not support logical expression InSubquery";
    MisplacedExists,       Other,       "Physical plan does not support logical expression Exists";
    MisplacedAny,          Other,       "Physical plan does not support logical expression SetComparison";
    ApproxDistinctType,    Other,       "Support for 'approx_distinct' for";
    Fetch,                 Other,       "FETCH";
    DuplicateExpression,   Other,       "{}require unique expression names";
    DuplicateField,        Other,       "{}duplicate unqualified field";
    CastFailed,            Other,       "{}Cast error";
    CannotCast,            Other,       "{}Cannot cast";
    ParseFailed,           Other,       "{}Parser error";
    CastTarget,            Other,       "{}' to value of {} type";

    // Parts of a plan in Rust's notation, and the request to report a bug to DataFusion.
    OuterColumnNotation,   Other,       "{}OuterReferenceColumn(";
    OuterRefNotation,      Other,       "{}outer_ref(";
    FieldNotation,         Other,       "{}Field { ";
    ColumnNotation,        Other,       "{}Column { ";
    IdentNotation,         Other,       "{}Ident { ";
    SpanNotation,          Other,       "{}span: Span";
    InternalError,         Other,       "{}Internal error: ";

    SyntaxPlace,           Other,       "{} at Line: {}, Column: ";
    SyntaxExpected,        Other,       "{}Expected: ";
    SyntaxFound,           Other,       "{}, found: ";
}

impl ErrorText {
    pub fn is_in(self, message: &str) -> bool {
        self.parts::<0>(message).is_some()
    }

    /// The first `N` of these texts: what each wildcard matches, and then the rest of the message. Earlier wildcards match as much as they can.
    pub fn parts<const N: usize>(self, message: &str) -> Option<[&str; N]> {
        let mut words = Vec::from_iter(self.pattern().split(WILDCARD)).into_iter();
        let mut rest = message.strip_prefix(words.next()?)?;
        let mut parts = Vec::new();
        for word in words.rev() {
            let (before, after) = rest.rsplit_once(word)?;
            parts.insert(0, after);
            rest = before;
        }
        parts.insert(0, rest);
        parts.first_chunk().copied()
    }

    /// The texts around the first match of a pattern such as `{}words`.
    pub(crate) fn split_once(self, message: &str) -> Option<(&str, &str)> {
        message.split_once(self.pattern().strip_prefix(WILDCARD)?)
    }
}

/// The text that the rows are matched with.
pub fn message(error: &DataFusionError) -> Cow<'_, str> {
    match error {
        DataFusionError::Plan(message)
        | DataFusionError::Execution(message)
        | DataFusionError::NotImplemented(message) => message.into(),
        DataFusionError::ArrowError(cause, _) => cause.to_string().into(),
        DataFusionError::External(cause) => cause.to_string().into(),
        other => other.strip_backtrace().into(),
    }
}

pub fn class(error: &DataFusionError) -> ErrorClass {
    let by_variant = match error {
        DataFusionError::SchemaError(error, _) => match **error {
            SchemaError::FieldNotFound { .. } => ErrorClass::NoColumn,
            SchemaError::AmbiguousReference { .. } => ErrorClass::AmbiguousColumn,
            _ => ErrorClass::AliasTwice,
        },
        DataFusionError::ArrowError(error, _) => arrow_class(error),
        DataFusionError::ResourcesExhausted(_) => ErrorClass::Memory,
        DataFusionError::SQL(..) => ErrorClass::Syntax,
        DataFusionError::NotImplemented(_) => ErrorClass::Unsupported,
        DataFusionError::Shared(inner) => return class(inner.find_root()),
        DataFusionError::External(cause) if let Some(ours) = cause.downcast_ref::<SqlError>() => {
            return ours.fault;
        }
        _ => ErrorClass::Other,
    };
    let message = message(error);
    let mut rows = ErrorText::ALL.iter();
    let row = rows.find(|it| it.class() != ErrorClass::Other && it.is_in(&message));
    row.map_or(by_variant, |it| it.class())
}

fn arrow_class(error: &ArrowError) -> ErrorClass {
    match error {
        ArrowError::DivideByZero => ErrorClass::DivisionByZero,
        ArrowError::ArithmeticOverflow(_) => ErrorClass::Range,
        ArrowError::CastError(_) => ErrorClass::Text,
        ArrowError::ParseError(_) => ErrorClass::TimeText,
        ArrowError::InvalidArgumentError(_) => ErrorClass::Argument,
        ArrowError::ExternalError(cause) => cause.downcast_ref().map_or(ErrorClass::Other, class),
        _ => ErrorClass::Other,
    }
}
