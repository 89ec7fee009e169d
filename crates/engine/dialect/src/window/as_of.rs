//! `JOIN rates FOR SYSTEM_TIME AS OF o.ts`: each event meets the version that its key had at that time.
//!
//! Only the key and the time choose the version. The join's condition is checked afterwards, or it would select an older version that fits.

use std::any::Any;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, Result};
use datafusion::datasource::empty::EmptyTable;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Extension, Join, LogicalPlan, LogicalPlanBuilder, Operator,
    TableSource, ident, lit, try_cast, when,
};
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, JoinConstraint, JoinOperator, TableFactor, TableVersion,
};
use mainstem_rows::schema::{ColumnType, TopicSchema};
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::statement::call;

use super::marker::Marker;
use super::versions::{self, DELETED, SINCE};
use super::{Declared, Pairing, ProcessingTime, renamed};
use crate::tree::Tree;

pub(super) const MARKER: &str = "$as_of";
const EXAMPLE: &str =
    "FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.ts r ON r.currency = o.currency";

/// A table that is read as of a processing time. The optimizer moves joins and conditions, but keeps the source of a scan.
struct LookedUp(SchemaRef);

impl TableSource for LookedUp {
    fn schema(&self) -> SchemaRef {
        self.0.clone()
    }
}

/// True for a scan that a view joins `FOR SYSTEM_TIME AS OF` a processing time.
pub fn is_looked_up(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::TableScan(scan) if (&*scan.source as &dyn Any).is::<LookedUp>())
}

fn looked_up(side: LogicalPlan) -> Result<LogicalPlan> {
    let marked = side.rewrite_up(|node| {
        Ok(match node {
            LogicalPlan::TableScan(mut scan) => {
                scan.source = Arc::new(LookedUp(scan.source.schema()));
                Transformed::yes(LogicalPlan::TableScan(scan))
            }
            other => Transformed::no(other),
        })
    });
    Ok(marked?.data)
}

/// Moves the clause into the condition of its join.
pub(super) fn mark(tables: &mut ast::TableWithJoins) {
    for join in &mut tables.joins {
        if let JoinOperator::Join(on)
        | JoinOperator::Inner(on)
        | JoinOperator::Left(on)
        | JoinOperator::LeftOuter(on) = &mut join.join_operator
            && let JoinConstraint::On(condition) = on
            && let TableFactor::Table { version, .. } = &mut join.relation
            && let Some(TableVersion::ForSystemTimeAsOf(time)) = version.take()
        {
            *condition = ast::Expr::BinaryOp {
                left: Box::new(call(MARKER, vec![time])),
                op: BinaryOperator::And,
                right: Box::new(ast::Expr::Nested(Box::new(condition.clone()))),
            };
        }
    }
}

pub(super) fn misplaced() -> SqlError {
    SqlError::new("FOR SYSTEM_TIME AS OF belongs to the right side of a JOIN or LEFT JOIN with ON")
        .hint(EXAMPLE)
}

pub(super) fn lower(join: &Join, declared: &Declared) -> Result<Option<LogicalPlan>> {
    let conditions = join
        .filter
        .as_ref()
        .map(split_conjunction)
        .unwrap_or_default();
    let Some((MARKER, [time])) = conditions.first().and_then(|it| Marker::of(it)) else {
        return Ok(None);
    };
    let conditions = &conditions[1..];
    let condition = conjunction(conditions.iter().copied().cloned()).unwrap_or(lit(true));
    if ProcessingTime::is_origin_of(time, &join.left) {
        if let Some((name, _)) =
            topic_of(&join.right, declared).filter(|(_, rows)| !rows.is_table())
        {
            let error = SqlError::new(format!("SOURCE {name} has no current rows to look up"));
            return Err(refusal(
                error.hint("declare it as a TABLE with a PRIMARY KEY"),
            ));
        }
        let right = match declared.is_view {
            true => Arc::new(looked_up(LogicalPlan::clone(&join.right))?),
            false => join.right.clone(),
        };
        return Ok(Some(LogicalPlan::Join(Join {
            right,
            filter: Some(condition),
            ..join.clone()
        })));
    }
    if !matches!(
        time.get_type(join.left.schema()),
        Ok(DataType::Timestamp(..))
    ) {
        let message = format!(
            "FOR SYSTEM_TIME AS OF needs a TIMESTAMP of the left side, and {time} isn't one"
        );
        return Err(refusal(SqlError::new(message).hint(EXAMPLE)));
    }
    let time = time
        .clone()
        .cast_to(&ColumnType::Timestamp.arrow(), join.left.schema())?;
    let mut rows = paired(join, &time, conditions, declared)?;
    let mut columns: Vec<Expr> = join.schema.iter().map(Expr::from).collect();
    if join.join_type == JoinType::Inner {
        rows = rows.filter(condition)?;
    } else {
        const FITS: &str = "$fits";
        rows = rows.project(columns.iter().cloned().chain([condition.alias(FITS)]))?;
        for column in &mut columns[join.left.schema().fields().len()..] {
            *column = when(ident(FITS), column.clone()).end()?;
        }
    }
    rows.project(renamed(columns, &join.schema))?
        .build()
        .map(Some)
}

/// Each row of the left side with its version, or with nulls.
fn paired(
    join: &Join,
    time: &Expr,
    conditions: &[&Expr],
    declared: &Declared,
) -> Result<LogicalPlanBuilder> {
    let table = topic_of(&join.right, declared);
    let Some((name, table)) = table.filter(|(_, table)| table.has_versions()) else {
        let error =
            SqlError::new("FOR SYSTEM_TIME AS OF an event time needs a TABLE with a WATERMARK");
        return Err(refusal(error.hint("declare one over the topic, with WATERMARK FOR the time of a change; for the current row, write AS OF PROCTIME()")));
    };
    let (keys, primary_key): (Vec<Expr>, Vec<Expr>) = table
        .primary_key
        .iter()
        .map(|at| key_pair(join, *at, conditions))
        .collect::<Result<_>>()?;
    let reader = declared.versions.get(name);
    let provider = reader
        .cloned()
        .unwrap_or_else(|| Arc::new(EmptyTable::new(versions::schema(table))));
    let scan = LogicalPlanBuilder::scan(
        datafusion::sql::TableReference::bare(name.as_str()),
        provider_as_source(provider),
        None,
    )?;
    let mut columns = renamed(scan.schema().iter().map(Expr::from), join.right.schema());
    columns.extend([SINCE, DELETED].map(|name| ident(name).alias(name)));
    let scan = match reader {
        Some(_) => Pairing::last_of_each_time(scan, &table.primary_key)?,
        None => scan,
    };
    let inputs = [
        LogicalPlan::clone(&join.left),
        scan.project(columns)?.build()?,
    ];
    let pairing = Pairing::new(inputs, [vec![time.clone()], keys, primary_key].concat())?;
    match reader {
        Some(_) => pairing.by_sorting(),
        None => Ok(LogicalPlan::Extension(Extension {
            node: Arc::new(pairing),
        })
        .into()),
    }
}

fn topic_of<'a>(
    plan: &LogicalPlan,
    declared: &'a Declared,
) -> Option<(&'a String, &'a TopicSchema)> {
    match plan {
        LogicalPlan::TableScan(scan) => declared.topics.get_key_value(scan.table_name.table()),
        LogicalPlan::SubqueryAlias(alias) => topic_of(&alias.input, declared),
        _ => None,
    }
}

/// The value of the left side that the conditions equate with a column of the primary key, and that column.
fn key_pair(join: &Join, at: usize, conditions: &[&Expr]) -> Result<(Expr, Expr)> {
    let (left, column) = (join.left.schema(), join.right.schema().qualified_field(at));
    let (key, wanted) = (Expr::from(column), column.1.data_type());
    let mut partners = conditions.iter().filter_map(|condition| match condition {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::Eq,
            right,
        }) if **left == key => Some(&**right),
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::Eq,
            right,
        }) if **right == key => Some(&**left),
        _ => None,
    });
    let Some(value) = partners.find(|it| it.column_refs().iter().all(|it| left.has_column(it)))
    else {
        let error =
            SqlError::new("a join FOR SYSTEM_TIME AS OF needs \"=\" for the whole PRIMARY KEY");
        return Err(refusal(error.hint(format!("add it to ON: {key} = ..."))));
    };
    let value = match value {
        Expr::Column(_) if value.get_type(left)? == *wanted => value.clone(),
        _ => try_cast(value.clone(), wanted.clone()),
    };
    Ok((value, key))
}
