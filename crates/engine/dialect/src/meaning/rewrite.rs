//! Applies the corrections to a plan, from its tables to its result.
//!
//! It runs before DataFusion coerces types, so each cast in the plan is one that the user wrote.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion, TreeNodeRewriter};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::mixtures::Mixture;
use super::{
    average, coercion, conditions, doubles, formula, intervals, mixtures, printing, quoted,
    quotients, regexes, relations, statistics, subqueries, text, times, windows,
};
use crate::tree::{PlanTree, Tree};

/// Returns what replaces an expression whose arguments are correct already.
type Rule = fn(&Expr, &DFSchema) -> Result<Option<Expr>>;

/// Each rule gets the result of the one before.
const RULES: [(Rule, Effect); 12] = [
    (super::runnable::correct, Effect::Allows),
    (crate::nested::correct_cast, Effect::Corrects),
    (quoted::correct, Effect::Allows),
    (formula::correct, Effect::Corrects),
    (doubles::correct, Effect::Corrects),
    (intervals::correct, Effect::Corrects),
    (times::correct, Effect::Corrects),
    (text::correct, Effect::Corrects),
    (regexes::correct, Effect::Corrects),
    (conditions::correct, Effect::Corrects),
    (windows::correct, Effect::Corrects),
    (formula::fix_type, Effect::Allows),
];

/// What a replacement means for the results.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    /// At most, an error becomes a result. So a view of the older edition needs no warning.
    Allows,
    Corrects,
}

impl Effect {
    pub(super) fn unless(is_same: bool) -> Self {
        if is_same {
            Self::Allows
        } else {
            Self::Corrects
        }
    }
}

#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each of them is independent of the others"
)]
struct Rewriter {
    /// See [`super::AnalysedPlan::is_corrected`].
    is_corrected: bool,
    /// See [`has_quoted_result`].
    has_quoted_result: bool,
    /// The DOUBLE columns that aggregates have computed so far.
    aggregated: BTreeSet<Column>,
    warnings: BTreeSet<&'static str>,
    /// See [`super::Conventions::is_exact`].
    is_exact: bool,
    prints_time: bool,
}

pub(super) struct Rewritten {
    pub(super) plan: LogicalPlan,
    /// See [`super::AnalysedPlan::is_corrected`].
    pub(super) is_corrected: bool,
    /// True if it turns a timestamp into text.
    pub(super) prints_time: bool,
}

pub(super) fn correct(
    plan: Transformed<LogicalPlan>,
    is_exact: bool,
    warnings: &mut Vec<String>,
) -> Result<Rewritten> {
    plan.data.walk_with_subqueries(|node| {
        relations::check_recursion(node).map(|()| TreeNodeRecursion::Continue)
    })?;
    let mut rewriter = Rewriter {
        is_corrected: plan.transformed,
        is_exact,
        ..Rewriter::default()
    };
    let mut plan = plan
        .data
        .rewrite_up_with_subqueries(|node| rewriter.node(node))?;
    // A pass of its own, because the rules must see the types that they saw when a view was stored.
    if rewriter.has_quoted_result {
        let mut coerce = |expr: Expr, schema: &DFSchema| match has_quoted_result(&expr, schema) {
            true => TypeCoercionRewriter::new(schema).f_up(expr),
            false => Ok(Transformed::no(expr)),
        };
        plan = plan.data.rewrite_up_with_subqueries(|node| {
            let node = rewrite_all(node, &mut coerce)?;
            node.recompute_schema().map(Transformed::yes)
        })?;
    }
    warnings.extend(rewriter.warnings.into_iter().map(str::to_owned));
    Ok(Rewritten {
        plan: doubles::plain_result(plan.data)?,
        is_corrected: rewriter.is_corrected,
        prints_time: rewriter.prints_time,
    })
}

/// `Null` for an invalid expression, which DataFusion reports later.
pub(super) fn type_of(expr: &Expr, schema: &DFSchema) -> DataType {
    expr.get_type(schema).unwrap_or(DataType::Null)
}

/// Rewrites each expression of a node after its parts. The columns keep their names.
pub(super) fn rewrite_all(
    node: LogicalPlan,
    each: &mut dyn FnMut(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<LogicalPlan> {
    let (names, schema) = (NamePreserver::new(&node), merge_schema(&node.inputs()));
    let has_fixed_types = matches!(node, LogicalPlan::Values(_));
    let mut rewrite = |expr: Expr| {
        let name = names.save(&expr);
        let fixed = has_fixed_types.then(|| type_of(&expr, &schema));
        let expr = expr.rewrite_up(|expr| each(expr, &schema))?;
        match (expr.transformed, fixed) {
            (false, _) => Ok(expr),
            (true, Some(fixed)) => expr.map_data(|expr| expr.cast_to(&fixed, &schema)),
            (true, None) => Ok(expr.update_data(|expr| name.restore(expr))),
        }
    };
    let mapped = node.rewrite_expressions(|expr| match expr {
        // Each expression of a CUBE or ROLLUP is a column with its own name.
        Expr::GroupingSet(_) => expr.rewrite_children(&mut rewrite),
        _ => rewrite(expr),
    });
    Ok(mapped?.data)
}

impl Rewriter {
    fn note(&mut self, mixture: Option<Mixture>) -> Result<()> {
        match mixture {
            Some(mixture) if self.is_exact => return Err(super::refusal(mixture.refusal())),
            found => self.warnings.extend(found.map(Mixture::warning)),
        }
        Ok(())
    }

    fn node(&mut self, mut node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        node = rewrite_all(node, &mut |expr, schema| self.expression(expr, schema))?;
        self.note(mixtures::in_node(&node))?;
        // A rule sees only the top of what the one before returns, and the last one can put a join below a projection.
        for rule in [
            subqueries::correct,
            intervals::correct_node,
            relations::correct,
        ] {
            if let Some(corrected) = rule(&node)? {
                (node, self.is_corrected) = (corrected, true);
            }
        }
        // A correction can change the type of a column.
        node = relations::coerced(node)?.recompute_schema()?;
        self.aggregated.extend(doubles::aggregated(&node));
        Ok(Transformed::yes(node))
    }

    fn expression(&mut self, mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        self.note(mixtures::in_expression(&expr, schema))?;
        let mut is_changed = doubles::flatten(&mut expr);
        if let Some((converted, effect)) = coercion::convert(&expr, schema)? {
            (expr, is_changed) = (converted, true);
            self.is_corrected |= effect == Effect::Corrects;
        }
        if self.is_exact {
            let (is_printed, has_time) = printing::correct(&mut expr, schema);
            is_changed |= is_printed;
            self.prints_time |= has_time;
            if let Some(corrected) = quotients::correct(&expr, schema) {
                (expr, is_changed, self.is_corrected) = (corrected, true, true);
            }
            for rule in [
                statistics::correct,
                text::correct_case,
                windows::correct_range,
            ] {
                if let Some(corrected) = rule(&expr, schema) {
                    (expr, is_changed) = (corrected, true);
                }
            }
        }
        if let Some(rounded) = average::correct(&expr, schema, self.is_exact) {
            (expr, is_changed, self.is_corrected) = (rounded, true, true);
        }
        for (rule, effect) in RULES {
            if let Some(corrected) = rule(&expr, schema)? {
                (expr, is_changed) = (corrected, true);
                self.is_corrected |= effect == Effect::Corrects;
            }
        }
        if has_mixed_results(&expr, schema) {
            (expr, is_changed) = (TypeCoercionRewriter::new(schema).f_up(expr)?.data, true);
        }
        self.has_quoted_result |= has_quoted_result(&expr, schema);
        let is_aggregated = matches!(&expr, Expr::Column(name) if self.aggregated.contains(name));
        if is_aggregated || doubles::is_computed(&expr, schema) {
            let data_type = type_of(&expr, schema);
            (expr, is_changed) = (doubles::normal(expr, data_type), true);
        }
        Ok(Transformed::new_transformed(expr, is_changed))
    }
}

/// Until it is coerced, a CASE claims the type of its first result. That would mislead the rules for the expression around it.
fn has_mixed_results(expr: &Expr, schema: &DFSchema) -> bool {
    let Expr::Case(case) = expr else {
        return false;
    };
    let results = case.when_then_expr.iter().map(|(_, result)| result);
    let types = results.chain(&case.else_expr).map(|it| type_of(it, schema));
    let types: BTreeSet<DataType> = types.filter(DataType::is_numeric).collect();
    types.len() > 1
}

/// True for a CASE that claims to be a text, because its first result is a quoted date.
fn has_quoted_result(expr: &Expr, schema: &DFSchema) -> bool {
    let Expr::Case(case) = expr else {
        return false;
    };
    let results = case.when_then_expr.iter().map(|(_, result)| result);
    let mut types = results.chain(&case.else_expr).map(|it| type_of(it, schema));
    type_of(expr, schema).is_string() && types.any(|it| it.is_temporal())
}
