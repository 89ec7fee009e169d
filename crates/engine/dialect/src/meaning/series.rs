//! `generate_series` and `range`. DataFusion takes only a BIGINT or a time in nanoseconds, and calls the column `value`.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, TableReference};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, cast};
use datafusion::sql::sqlparser::ast::{
    self, FunctionArg, FunctionArgExpr, Ident, Query, TableAlias, TableAliasColumnDef, TableFactor,
    VisitorMut,
};
use mainstem_syntax::statement::normal;
use mainstem_syntax::walk;

use super::intervals::{INTERVAL, is_interval};
use super::quoted::{self, is_number, text_of};
use super::rewrite::type_of;
use super::zoned::{Kind, LOCAL_MARK, Zoned};
use crate::tree::Tree;

const SERIES: &str = "generate_series";

/// Has the session's time zone.
#[derive(Debug)]
pub(crate) struct Series(pub(crate) Option<Tz>);

impl RelationPlanner for Series {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if let TableFactor::Table {
            name,
            alias,
            args: Some(arguments),
            ..
        } = &relation
            && let name @ (SERIES | "range") = &*name.to_string().to_lowercase()
            && let Some(arguments) = planned(&arguments.args, context)
        {
            let plan = self.scan(name, arguments, context)?;
            let planned = PlannedRelation::new(plan, alias.clone());
            return Ok(RelationPlanning::Planned(Box::new(planned)));
        }
        Ok(RelationPlanning::Original(Box::new(relation)))
    }
}

/// `None` leaves the error to DataFusion.
fn planned(all: &[FunctionArg], context: &mut dyn RelationPlannerContext) -> Option<Vec<Expr>> {
    let planned = all.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => {
            (context.sql_expr_to_logical_expr(value.clone(), &DFSchema::empty())).ok()
        }
        _ => None,
    });
    planned.collect()
}

fn nanoseconds(zone: Option<&str>) -> DataType {
    DataType::Timestamp(TimeUnit::Nanosecond, zone.map(Into::into))
}

/// The arguments are computed before the corrections run, and DataFusion reads few spellings of a time.
fn with_all_spellings(time: Expr) -> Result<Expr> {
    let corrected = time.rewrite_up(|part| {
        let own = type_of(&part, &DFSchema::empty());
        let corrected = quoted::correct(&part, &DFSchema::empty())?;
        Ok(corrected.map_or(Transformed::no(part), |it| Transformed::yes(cast(it, own))))
    });
    Ok(corrected?.data)
}

impl Series {
    fn scan(
        &self,
        name: &str,
        arguments: Vec<Expr>,
        context: &dyn RelationPlannerContext,
    ) -> Result<LogicalPlan> {
        let (schema, mut zone) = (DFSchema::empty(), None);
        let is_length = |it: &Expr| {
            is_interval(&type_of(it, &schema)) || (text_of(it).is_some() && !is_number(it))
        };
        let whole = |value: Expr| match type_of(&value, &schema) {
            found if found.is_integer() || found.is_string() => {
                value.cast_to(&DataType::Int64, &schema)
            }
            _ => Ok(value),
        };
        let arguments = match &arguments[..] {
            [start, end, step] if is_length(step) => {
                let mut all = self.bounds([start.clone(), end.clone()], &mut zone)?;
                all.push(step.clone().cast_to(&INTERVAL, &schema)?);
                all
            }
            _ => arguments.into_iter().map(whole).collect::<Result<_>>()?,
        };
        let source = (context.context_provider()).get_table_function_source(name, arguments)?;
        let table = TableReference::bare(format!("{name}()"));
        let scan = LogicalPlanBuilder::scan(table.clone(), source, None)?;
        if zone.is_none() {
            return scan.build();
        }
        let value = Expr::from(scan.schema().qualified_field(0));
        let value = cast(value, nanoseconds(None)).alias_qualified(Some(table), "value");
        scan.project([value])?.build()
    }

    /// Sets `named` if the start has the session's zone in its type, by which DataFusion then adds days.
    fn bounds(&self, mut bounds: [Expr; 2], named: &mut Option<String>) -> Result<Vec<Expr>> {
        let schema = DFSchema::empty();
        let Some(zone) = self.0 else {
            let time = |it: Expr| match type_of(&it, &schema) {
                DataType::Timestamp(_, zone) => cast(it, nanoseconds(zone.as_deref())),
                found if found.is_numeric() => it,
                _ => cast(it, nanoseconds(None)),
            };
            return bounds
                .map(time)
                .into_iter()
                .map(with_all_spellings)
                .collect();
        };
        let mut zoned = Zoned::new(zone);
        for bound in &mut bounds {
            *bound = zoned.tree(std::mem::take(bound), &schema)?;
        }
        let kinds = bounds.iter().map(|it| Kind::of(it, &schema));
        let marked = |it: Expr| cast(it, nanoseconds(Some(LOCAL_MARK)));
        if kinds.max() == Some(Kind::Local) {
            let local = |it: &Expr| marked(zoned.as_kind(it, Kind::Local, &schema));
            return Ok(bounds.iter().map(local).collect());
        }
        let in_zone = nanoseconds(Some(named.insert(zone.to_string()).as_str()));
        // Arrow keeps the instant only in a cast from one zone to another.
        let time = |it: Expr| cast(marked(zoned.instant(&it, &schema)), in_zone.clone());
        Ok(bounds.map(time).into())
    }
}

/// The query with PostgreSQL's name for the column of each series. `None` if it has no series. `are_used` chooses the series whose name
/// the query uses as a column, or the others. Those keep DataFusion's name if the query uses that.
pub(super) fn with_column_names(query: &Query, are_used: bool) -> Option<Box<Query>> {
    let found = walk::relations(query, |name| {
        match name.to_string().eq_ignore_ascii_case(SERIES) {
            true => Break(()),
            false => Continue(()),
        }
    });
    found.break_value()?;
    let mut used = BTreeSet::new();
    let _: ControlFlow<()> = walk::expressions(query, |expr| {
        match expr {
            ast::Expr::Identifier(name) => used.extend([normal(name.clone())]),
            ast::Expr::CompoundIdentifier(parts) => used.extend(parts.last().cloned().map(normal)),
            _ => {}
        }
        Continue(())
    });
    if !are_used && used.contains("value") {
        return None;
    }
    let mut renamed = Box::new(query.clone());
    let _ = walk::visit_mut(&mut renamed, &mut Names(used, are_used));
    Some(renamed)
}

/// The names of the columns that a query uses, and whether a series must have one of them.
struct Names(BTreeSet<String>, bool);

impl VisitorMut for Names {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table {
            name,
            alias,
            args: Some(_),
            ..
        } = table
            && name.to_string().eq_ignore_ascii_case(SERIES)
            && alias.as_ref().is_none_or(|it| it.columns.is_empty())
        {
            let name = alias
                .as_ref()
                .map_or(Ident::new(SERIES), |it| it.name.clone());
            if self.0.contains(&normal(name.clone())) == self.1 {
                *alias = Some(TableAlias {
                    explicit: true,
                    name: name.clone(),
                    columns: vec![TableAliasColumnDef {
                        name,
                        data_type: None,
                    }],
                    at: None,
                });
            }
        }
        Continue(())
    }
}
