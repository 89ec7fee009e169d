//! Finds the domain of each expression, and applies it to operators, casts and subqueries.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result, plan_err};
use datafusion::logical_expr::{
    BinaryExpr, Case, Cast, Expr, LogicalPlan, LogicalPlanBuilder, Operator, Subquery, TryCast,
    binary_expr, lit,
};
use mainstem_rows::schema::{ColumnType, Domain, Strength};

use super::comparisons::{
    Known, Operand, chosen, compare, dominant, inherited, is_constant, search, search_strength,
};
use super::keys::Purpose;
use super::markers::{Pending, typed};
use super::numbers::{Arithmetic, Real};
use super::texts::{BytesAs, Invalid, TextMap};
use super::{Typer, calls, groups, long_numbers};
use crate::builtin::named;
use crate::meaning::kernel::Kernel;
use crate::meaning::rewrite::type_of;
use crate::tree::Tree;

impl Typer<'_> {
    /// Rewrites an expression with all its parts. Its type in Arrow stays the same.
    pub(super) fn expression(&self, expr: &mut Expr, schema: &DFSchema) -> Result<Known> {
        let mut stack: Vec<Known> = Vec::new();
        let rewritten = std::mem::take(expr).rewrite_up(|mut part| {
            let mut first = stack.len();
            part.walk_children(|_| {
                first -= 1;
                Ok(TreeNodeRecursion::Continue)
            })?;
            let known = self.part(&mut part, &stack.split_off(first), schema)?;
            stack.push(known);
            Ok(Transformed::yes(part))
        })?;
        *expr = rewritten.data;
        Ok(stack.pop().unwrap_or_default())
    }

    /// `parts` is what is known about its children, which are rewritten already.
    fn part(&self, expr: &mut Expr, parts: &[Known], schema: &DFSchema) -> Result<Known> {
        if let Some((Pending(op), _)) = Pending::of(expr) {
            return pending(*op, expr, parts);
        }
        if long_numbers::resolve(expr, parts)? {
            // A window may still be ordered by another domain.
            groups::call(expr, parts)?;
            return Ok(Known::of(Some(Domain::Numeric)));
        }
        if typed(expr).is_some() {
            return Ok(parts[0].clone());
        }
        match expr {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => {
                let found = schema.maybe_index_of_column(column);
                let full = found.map(|at| Column::from(schema.qualified_field(at)));
                let own = self.seen.get(column).or_else(|| self.seen.get(&full?));
                return Ok(Known::of(own.cloned()));
            }
            Expr::Alias(_) => return Ok(parts[0].clone()),
            Expr::ScalarSubquery(subquery) => return self.subquery(subquery),
            Expr::Exists(exists) => drop(self.subquery(&mut exists.subquery)?),
            Expr::InSubquery(test) => {
                let value = (&mut *test.expr, &parts[0]);
                self.compare_with(value, Purpose::Equality, &mut test.subquery, schema)?;
            }
            Expr::SetComparison(test) => {
                let purpose = purpose_of(test.op).unwrap_or(Purpose::Equality);
                let value = (&mut *test.expr, &parts[0]);
                self.compare_with(value, purpose, &mut test.subquery, schema)?;
            }
            Expr::Cast(Cast { expr: value, .. }) | Expr::TryCast(TryCast { expr: value, .. })
                if typed(value).is_some() =>
            {
                return cast_to_domain(expr, &parts[0], schema);
            }
            Expr::ScalarFunction(_) => return calls::call(self, expr, parts, schema),
            _ if parts.iter().all(|it| it.column_type.is_none()) => {}
            _ => return with_domains(expr, parts, schema),
        }
        Ok(Known::default())
    }

    fn subquery(&self, subquery: &mut Subquery) -> Result<Known> {
        let plan = LogicalPlan::clone(&subquery.subquery);
        let (plan, types) = self.clone().plan(plan)?;
        subquery.subquery = Arc::new(plan);
        Ok(Known::of(types.into_iter().next().flatten()))
    }

    fn compare_with(
        &self,
        (value, known): (&mut Expr, &Known),
        purpose: Purpose,
        subquery: &mut Subquery,
        schema: &DFSchema,
    ) -> Result<()> {
        let known = [known.clone(), self.subquery(subquery)?];
        let plan = LogicalPlan::clone(&subquery.subquery);
        let Some(plain) = plan.schema().iter().next().map(Expr::from) else {
            return Ok(());
        };
        let (mut both, mut column) = (schema.clone(), plain.clone());
        both.merge(plan.schema());
        compare(
            &mut Operand::all([value, &mut column], &known),
            purpose,
            &both,
        )?;
        if column != plain {
            let keyed =
                LogicalPlanBuilder::from(plan).project([column.alias("key of subquery")])?;
            subquery.subquery = Arc::new(keyed.build()?);
        }
        Ok(())
    }
}

/// An expression with a domain among its children.
fn with_domains(expr: &mut Expr, parts: &[Known], schema: &DFSchema) -> Result<Known> {
    match expr {
        Expr::BinaryExpr(_) => return binary(expr, parts, schema),
        Expr::Between(it) => {
            let all = [&mut *it.expr, &mut *it.low, &mut *it.high];
            compare(&mut Operand::all(all, parts), Purpose::Comparison, schema)?;
        }
        // In PostgreSQL, several constants take the type of the value.
        Expr::InList(it)
            if parts[0].is(&Domain::Real)
                && it.list.len() > 1
                && it.list.iter().all(is_constant) =>
        {
            it.list.iter_mut().for_each(|it| Real::Nearest.wrap(it));
        }
        Expr::InList(it) => {
            let all = [&mut *it.expr].into_iter().chain(&mut it.list);
            compare(&mut Operand::all(all, parts), Purpose::Equality, schema)?;
        }
        Expr::Like(_) | Expr::SimilarTo(_) if parts[0].is(&Domain::Bytea) => {
            return plan_err!("a pattern can't search a BYTEA; search encode(..., 'escape')");
        }
        Expr::Like(it) | Expr::SimilarTo(it) => {
            let mut both = Operand::all([&mut *it.expr, &mut *it.pattern], parts);
            let is_plain = matches!(it.escape_char, None | Some('\0'..='@' | '['..='`'));
            let has_own_case = it.case_insensitive || !is_plain;
            let ignores_case = search_strength(&both).0 != Strength::Case;
            both[0].pad()?;
            if !has_own_case {
                search(&mut both)?;
            }
            it.case_insensitive |= has_own_case && ignores_case;
        }
        Expr::Case(case) => return choice(case, parts, schema),
        Expr::Negative(value) if parts[0].is(&Domain::Numeric) => {
            let sides = vec![lit("0"), std::mem::take(&mut **value)];
            *expr = Arithmetic::Numeric(Operator::Minus).call(sides, DataType::Utf8);
            return Ok(parts[0].clone());
        }
        Expr::Negative(_) if parts[0].is(&Domain::Real) => return Ok(parts[0].clone()),
        Expr::Cast(Cast { expr: value, field }) | Expr::TryCast(TryCast { expr: value, field }) => {
            match (parts[0].domain(), field.data_type()) {
                (Some(Domain::Real), DataType::Float64) => Real::Exact.wrap(value),
                (Some(Domain::Bits), to) if to.is_numeric() => TextMap::BitsAsNumber.wrap(value)?,
                (Some(Domain::Real), to) if to.is_string() => {
                    **value = datafusion::logical_expr::cast(
                        std::mem::take(&mut **value),
                        DataType::Float32,
                    );
                }
                (Some(_), to) if to.is_string() => {
                    return Ok(Known::of(inherited(parts[0].column_type.iter())));
                }
                _ => {}
            }
        }
        Expr::AggregateFunction(_) | Expr::WindowFunction(_) => return groups::call(expr, parts),
        Expr::Unnest(_) => {
            if let Some(ColumnType::Array(element)) = &parts[0].column_type {
                return Ok(Known::of(Some((**element).clone())));
            }
        }
        _ => {}
    }
    Ok(Known::default())
}

pub(super) fn purpose_of(op: Operator) -> Option<Purpose> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    match op {
        Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom => Some(Purpose::Equality),
        Lt | LtEq | Gt | GtEq => Some(Purpose::Comparison),
        _ => None,
    }
}

fn cast_to_domain(expr: &mut Expr, from: &Known, schema: &DFSchema) -> Result<Known> {
    let (marker, invalid) = match &*expr {
        Expr::TryCast(it) => (&it.expr, Invalid::Null),
        Expr::Cast(it) => (&it.expr, Invalid::Error),
        _ => return Ok(Known::default()),
    };
    let Some((value, domain)) = typed(marker) else {
        return Ok(Known::default());
    };
    let own = type_of(value, schema);
    if own.is_nested() {
        return plan_err!(
            "an array or a row can't be cast to {domain}; for JSON, write to_jsonb(...)"
        );
    }
    let is_text = own.is_string();
    *expr = value.clone();
    let is_explicit = matches!(domain, Domain::Collated(_));
    // `COLLATE` changes only the collation.
    let domain = match (domain, from.domain()) {
        (Domain::Collated(name), Some(&Domain::Char { length, .. })) => Domain::Char {
            length,
            collation: Some(name),
        },
        (domain, _) => domain,
    };
    if !is_text || !(domain.is_verbatim() || is_explicit || from.is(&domain)) {
        TextMap::Canonical(domain.clone(), invalid).wrap(expr)?;
    }
    Ok(Known {
        is_explicit,
        ..Known::of(Some(domain))
    })
}

fn choice(case: &mut Case, parts: &[Known], schema: &DFSchema) -> Result<Known> {
    let (mut tested, mut results, mut parts) = (Vec::new(), Vec::new(), parts.iter());
    let mut next = |value| parts.next().map(|known| Operand { value, known });
    let has_operand = case.expr.is_some();
    tested.extend(case.expr.as_deref_mut().and_then(&mut next));
    for (when, then) in &mut case.when_then_expr {
        tested.extend(next(when));
        results.extend(next(then));
    }
    results.extend(case.else_expr.as_deref_mut().and_then(&mut next));
    if has_operand {
        compare(&mut tested, Purpose::Equality, schema)?;
    }
    chosen(&mut results, schema)
}

fn binary(expr: &mut Expr, parts: &[Known], schema: &DFSchema) -> Result<Known> {
    let is_time = || matches!(type_of(expr, schema), DataType::Timestamp(..));
    if parts.iter().any(|it| it.is(&Domain::LocalTimestamp)) {
        return Ok(Known::of(is_time().then_some(Domain::LocalTimestamp)));
    }
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else {
        return Ok(Known::default());
    };
    let mut both = Operand::all([&mut **left, &mut **right], parts);
    if let Some(purpose) = purpose_of(*op) {
        return compare(&mut both, purpose, schema).map(|_| Known::default());
    }
    match *op {
        Operator::StringConcat => return concatenation(expr, parts),
        Operator::RegexMatch | Operator::RegexNotMatch => {
            both[0].pad()?;
            if search_strength(&both).0 != Strength::Case {
                *op = match op {
                    Operator::RegexMatch => Operator::RegexIMatch,
                    _ => Operator::RegexNotIMatch,
                };
            }
        }
        Operator::RegexIMatch | Operator::RegexNotIMatch => both[0].pad()?,
        // DataFusion has taken a side such as `coalesce(price, 0)` for a number.
        op if op.is_numerical_operators() && parts.iter().any(|it| it.is(&Domain::Numeric)) => {
            let sides = [left, right].map(|it| std::mem::take(&mut **it));
            *expr = Arithmetic::Numeric(op).call(sides.into(), DataType::Utf8);
            return Ok(Known::of(Some(Domain::Numeric)));
        }
        _ => {
            both.retain(|it| it.known.is(&Domain::Real));
            both.iter_mut().for_each(|it| Real::Exact.wrap(it.value));
            if both.len() == 2 {
                Real::Nearest.wrap(expr);
                return Ok(Known::of(Some(Domain::Real)));
            }
        }
    }
    Ok(Known::default())
}

fn concatenation(expr: &mut Expr, parts: &[Known]) -> Result<Known> {
    let Expr::BinaryExpr(BinaryExpr { left, right, .. }) = expr else {
        return Ok(Known::default());
    };
    let mut both = Operand::all([&mut **left, &mut **right], parts);
    let is_own = |domain: &&Domain| {
        matches!(domain, Domain::Jsonb | Domain::Bytea | Domain::Bits)
            && both
                .iter()
                .all(|it| it.known.is(domain) || is_constant(it.value))
    };
    let Some(domain) = dominant(&both).filter(is_own).cloned() else {
        let types = parts.iter().filter_map(|it| it.column_type.as_ref());
        return Ok(Known::of(inherited(types)));
    };
    for operand in both.iter_mut().filter(|it| !it.known.is(&domain)) {
        TextMap::Canonical(domain.clone(), Invalid::Error).wrap(operand.value)?;
    }
    match domain {
        Domain::Bytea => TextMap::Bytes(BytesAs::Hex).wrap(right)?,
        Domain::Jsonb => {
            let sides = [left, right].map(|it| std::mem::take(&mut **it));
            *expr = named("jsonb_concat").call(sides.into());
        }
        _ => {}
    }
    Ok(Known::of(Some(domain)))
}

/// For any other text, this restores the operator, so that the usual error names its types.
fn pending(op: Operator, expr: &mut Expr, parts: &[Known]) -> Result<Known> {
    let Expr::ScalarFunction(call) = std::mem::replace(expr, lit(0)) else {
        return Ok(Known::default());
    };
    let (mut sides, is_bitwise) = (call.args, !op.is_numerical_operators());
    let has = |domain: &Domain| parts.iter().any(|it| it.is(domain));
    let (planned, domain) = if op == Operator::Minus && parts[0].is(&Domain::Jsonb) {
        (named("jsonb_delete").call(sides), Domain::Jsonb)
    } else if has(&Domain::Numeric) && !is_bitwise {
        let computed = Arithmetic::Numeric(op).call(sides, DataType::Utf8);
        (computed, Domain::Numeric)
    } else if has(&Domain::Bits) && is_bitwise {
        for (side, known) in sides.iter_mut().zip(parts) {
            if !known.is(&Domain::Bits) {
                TextMap::Canonical(Domain::Bits, Invalid::Error).wrap(side)?;
            }
        }
        let computed = Arithmetic::Bits(op).call(sides, DataType::Utf8);
        (computed, Domain::Bits)
    } else {
        let right = sides.pop().unwrap_or_default();
        *expr = binary_expr(sides.pop().unwrap_or_default(), op, right);
        return Ok(Known::default());
    };
    *expr = planned;
    Ok(Known::of(Some(domain)))
}
