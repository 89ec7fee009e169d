//! Corrects the syntax tree, for what the plan wouldn't show any more.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, CharacterLength, DataType, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName, Query, Value,
    VisitMut, VisitorMut, visit_expressions_mut,
};

use super::precedence::{regroup, take};
use super::{using, zones};
use crate::error::SqlError;

/// The most digits of a DECIMAL.
const PRECISION: i64 = 38;

struct Corrector;

pub(super) fn correct(query: &mut Query) -> Result<(), SqlError> {
    // A pass of its own, because the next one turns operators into calls.
    let _ = visit_expressions_mut(query, |expr| {
        regroup(expr);
        ControlFlow::<()>::Continue(())
    });
    query
        .visit(&mut Corrector)
        .break_value()
        .map_or(Ok(()), Err)
}

impl VisitorMut for Corrector {
    type Break = SqlError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<SqlError> {
        using::merge(query).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        respell(expr).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

fn respell(expr: &mut Expr) -> Result<(), SqlError> {
    let double = |expr: Expr| cast(expr, DataType::DoublePrecision);
    *expr = match expr {
        Expr::AtTimeZone {
            timestamp,
            time_zone,
        } => zones::converted(take(timestamp), take(time_zone))?,
        Expr::BinaryOp {
            left,
            op: BinaryOperator::BitwiseXor,
            right,
        } => call("power", vec![double(take(left)), double(take(right))]),
        Expr::Function(function) if function.name.to_string().eq_ignore_ascii_case("mod") => {
            let [left, right] = arguments_of(function)[..] else {
                return Err(SqlError::new("mod takes two numbers"));
            };
            Expr::Nested(Box::new(Expr::BinaryOp {
                left: Box::new(left.clone()),
                op: BinaryOperator::Modulo,
                right: Box::new(right.clone()),
            }))
        }
        Expr::Value(constant) => match &constant.value {
            Value::Number(text, _) if is_double(text) => {
                double(Expr::value(Value::SingleQuotedString(text.clone())))
            }
            _ => return Ok(()),
        },
        Expr::Cast {
            data_type:
                DataType::Varchar(Some(CharacterLength::IntegerLength { length, .. }))
                | DataType::Char(Some(CharacterLength::IntegerLength { length, .. })),
            ..
        } => {
            let length = Expr::value(Value::Number(length.to_string(), false));
            cast(call("left", vec![take(expr), length]), DataType::Text)
        }
        _ => return Ok(()),
    };
    Ok(())
}

/// True for a number whose exponent moves the point out of what a DECIMAL can hold, such as `1e6` or `1e-300`.
fn is_double(number: &str) -> bool {
    let Some((digits, exponent)) = number.split_once(['e', 'E']) else {
        return false;
    };
    let fraction = digits.split_once('.').map_or(0, |(_, after)| after.len());
    let scale = i64::try_from(fraction)
        .ok()
        .zip(exponent.parse::<i32>().ok());
    scale.is_none_or(|(fraction, exponent)| {
        !(0..=PRECISION).contains(&(fraction - i64::from(exponent)))
    })
}

fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(expr),
        data_type,
        array: false,
        format: None,
    }
}

pub(super) fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    let arguments = arguments.into_iter().map(FunctionArgExpr::Expr);
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args: arguments.map(FunctionArg::Unnamed).collect(),
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

pub(super) fn arguments_of(function: &Function) -> Vec<&Expr> {
    let FunctionArguments::List(list) = &function.args else {
        return Vec::new();
    };
    let plain = list.args.iter().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    plain.collect()
}
