//! Builds and inspects the expressions of a syntax tree.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentList, FunctionArguments, Ident, ObjectName, Value,
};

pub(crate) fn null() -> Expr {
    Expr::value(Value::Null)
}

pub(crate) fn quoted(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_owned()))
}

pub(crate) fn truth(is_true: bool) -> Expr {
    Expr::value(Value::Boolean(is_true))
}

pub(crate) fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(expr),
        data_type,
        array: false,
        format: None,
    }
}

pub(crate) fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    let args = arguments
        .into_iter()
        .map(|it| FunctionArg::Unnamed(FunctionArgExpr::Expr(it)));
    Expr::Function(Function {
        name: vec![Ident::new(name)].into(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args: args.collect(),
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

pub(crate) fn take(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, null())
}

pub(crate) fn value_of(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::Value(value) => Some(&value.value),
        Expr::Nested(inner) => value_of(inner),
        _ => None,
    }
}

pub(crate) fn normal(ident: &Ident) -> String {
    match ident.quote_style {
        Some(_) => ident.value.clone(),
        None => ident.value.to_lowercase(),
    }
}

/// A part of a name, counted from its end. Empty if there is none.
pub(crate) fn part(name: &ObjectName, from_end: usize) -> String {
    let ident = name
        .0
        .iter()
        .nth_back(from_end)
        .and_then(|it| it.as_ident());
    ident.map(normal).unwrap_or_default()
}

/// The sides of `a = ANY(b)`, or with `true` those of `a <> ALL(b)`.
pub(crate) fn membership(expr: &mut Expr) -> Option<(&mut Expr, &mut Expr, bool)> {
    match expr {
        Expr::AnyOp {
            left,
            compare_op: BinaryOperator::Eq,
            right,
            ..
        } => Some((&mut **left, &mut **right, false)),
        Expr::AllOp {
            left,
            compare_op: BinaryOperator::NotEq,
            right,
        } => Some((&mut **left, &mut **right, true)),
        _ => None,
    }
}

pub(crate) fn in_list(expr: Expr, list: Vec<Expr>, negated: bool) -> Expr {
    match list.is_empty() {
        true => truth(negated),
        false => Expr::InList {
            expr: Box::new(expr),
            list,
            negated,
        },
    }
}
