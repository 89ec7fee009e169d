//! Corrects the syntax tree, for what the plan wouldn't show any more.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CharacterLength, DataType, ExactNumberInfo, Expr, LimitClause, Query, Select,
    SelectItem, SetExpr, TableFactor, Value, VisitorMut,
};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{arguments_of, call, cast, is_too_large, take};
use mainstem_syntax::walk;

use super::precedence::regroup_all;
use super::rows::{Expander, too_large};
use super::{ignored, spellings, using, zones};

/// The most digits of a DECIMAL.
const PRECISION: i64 = 38;

#[derive(Default)]
struct Corrector {
    rows: Expander,
}

pub(super) fn correct(query: &mut Query) -> Result<(), SqlError> {
    // A pass of its own, because the next one turns operators into calls.
    regroup_all(query);
    let mut corrector = Corrector::default();
    if let ControlFlow::Break(error) = walk::visit_mut(query, &mut corrector) {
        return Err(error);
    }
    // Each use of a CTE or an alias repeats the copies.
    match corrector.rows.copied > 0 && is_too_large(query) {
        true => Err(too_large()),
        false => Ok(()),
    }
}

impl VisitorMut for Corrector {
    type Break = SqlError;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<SqlError> {
        ignored::check_select(select)
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<SqlError> {
        if let TableFactor::Table {
            name,
            args: Some(_),
            ..
        } = table
        {
            spellings::drop_schema(name);
        }
        ignored::check_table(table)
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<SqlError> {
        let recursive = query.with.iter_mut().filter(|with| with.recursive);
        for cte in recursive.flat_map(|with| &mut with.cte_tables) {
            hide_casts(&mut cte.query.body);
        }
        fetch_as_limit(query);
        using::merge(query).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        match self.rows.expand(expr) {
            Ok(Some(expanded)) => *expr = expanded,
            Ok(None) => {}
            Err(error) => return ControlFlow::Break(error),
        }
        respell(expr).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

/// Turns `FETCH FIRST 3 ROWS ONLY` into `LIMIT 3`. The planner refuses the other forms.
fn fetch_as_limit(query: &mut Query) {
    let offset = match &query.limit_clause {
        None => None,
        Some(LimitClause::LimitOffset {
            limit: None,
            offset,
            limit_by,
        }) if limit_by.is_empty() => offset.clone(),
        Some(_) => return,
    };
    if let Some(fetch) = query.fetch.take_if(|it| !it.with_ties && !it.percent) {
        let one = || Expr::value(Value::Number("1".to_owned(), false));
        let limit = Some(fetch.quantity.unwrap_or_else(one));
        query.limit_clause = Some(LimitClause::LimitOffset {
            limit,
            offset,
            limit_by: Vec::new(),
        });
    }
}

/// The planner casts the repeated part of a recursive query to the types of the first part. This keeps the user's casts apart from those.
fn hide_casts(body: &mut SetExpr) {
    let SetExpr::SetOperation { right, .. } = body else {
        return;
    };
    let SetExpr::Select(select) = &mut **right else {
        return;
    };
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
            && matches!(expr, Expr::Cast { .. })
        {
            *expr = call("coalesce", vec![take(expr)]);
        }
    }
}

fn respell(expr: &mut Expr) -> Result<(), SqlError> {
    spellings::respell(expr)?;
    crate::builtin::respell(expr)?;
    super::domains::respell(expr)?;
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
        Expr::Cast {
            data_type:
                float @ DataType::Float(ExactNumberInfo::None | ExactNumberInfo::Precision(25..)),
            ..
        } => {
            *float = DataType::DoublePrecision;
            return Ok(());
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
