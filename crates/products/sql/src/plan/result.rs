//! The columns of a view's result. A topic must be able to store them.

use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder};
use mainstem_dialect::meaning::stored_as;
use mainstem_dialect::tree::Tree;
use mainstem_rows::schema::{Column, ColumnType, SYSTEM_COLUMNS, storage_type};
use mainstem_syntax::error::SqlError;

/// Returns the columns of a result, with the domains in `types`. Fails if a topic can't store one of them.
pub(crate) fn columns(
    schema: &Schema,
    types: &[Option<ColumnType>],
    never_null: &[usize],
) -> Result<Vec<Column>, SqlError> {
    let (mut columns, mut names) = (Vec::new(), std::collections::BTreeSet::new());
    for (at, field) in schema.fields().iter().enumerate() {
        let name = field.name();
        let taken = if !names.insert(name) {
            Some(format!("the result has two columns \"{name}\""))
        } else if SYSTEM_COLUMNS.iter().any(|(system, _)| system == name) {
            Some(format!("every view has the column \"{name}\" already"))
        } else {
            None
        };
        if let Some(message) = taken {
            let hint = "give it another name: SELECT ... AS other_name";
            return Err(SqlError::new(message).hint(hint));
        }
        let Some(column_type) = ColumnType::of(field.data_type()) else {
            let found = field.data_type();
            let message = format!("column \"{name}\" has type {found}, which a topic can't store");
            let hint = "CAST it to BIGINT, DOUBLE, DECIMAL(p,s), TEXT or TIMESTAMP";
            return Err(SqlError::new(message).hint(hint));
        };
        let own = types.get(at).cloned().flatten();
        let column_type = own
            .filter(|it| it.base() == column_type)
            .unwrap_or(column_type);
        column_type
            .check()
            .map_err(|error| SqlError::new(format!("in column \"{name}\", {error}")))?;
        columns.push(Column {
            name: name.clone(),
            column_type,
            nullable: !never_null.contains(&at),
        });
    }
    Ok(columns)
}

/// Casts columns whose type is a variant of one that topics can store.
pub(crate) fn storable(plan: LogicalPlan) -> Result<LogicalPlan> {
    let plan = with_storable_groups(plan)?.data;
    let schema = plan.schema().clone();
    let mut is_storable = true;
    let columns = schema.iter().map(|(qualifier, field)| {
        let column = Expr::from((qualifier, field));
        match storage_type(field.data_type()) {
            Some(data_type) => {
                is_storable = false;
                stored_as(column, field.data_type(), data_type)
                    .alias_qualified(qualifier.cloned(), field.name())
            }
            None => column,
        }
    });
    let columns: Vec<Expr> = columns.collect();
    match is_storable {
        true => Ok(plan),
        false => LogicalPlanBuilder::from(plan).project(columns)?.build(),
    }
}

/// Casts the expressions of each GROUP BY. They become the result's key, and a later cast could give two rows the same one.
///
/// Example: `to_timestamp(day)` has nanoseconds, and a topic stores microseconds.
fn with_storable_groups(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let below = plan.rewrite_children(with_storable_groups)?;
    let below = match below.transformed {
        true => below.map_data(LogicalPlan::recompute_schema)?,
        false => below,
    };
    below.transform_data(|plan| {
        let LogicalPlan::Aggregate(aggregate) = &plan else {
            return Ok(Transformed::no(plan));
        };
        let groups = aggregate.group_expr.iter().zip(aggregate.schema.iter());
        let groups =
            groups.map(
                |(group, (qualifier, field))| match storage_type(field.data_type()) {
                    Some(data_type) if !matches!(group, Expr::GroupingSet(_)) => {
                        stored_as(group.clone(), field.data_type(), data_type)
                            .alias_qualified(qualifier.cloned(), field.name())
                    }
                    _ => group.clone(),
                },
            );
        let groups: Vec<Expr> = groups.collect();
        if groups == aggregate.group_expr {
            return Ok(Transformed::no(plan));
        }
        let cast =
            Aggregate::try_new(aggregate.input.clone(), groups, aggregate.aggr_expr.clone())?;
        Ok(Transformed::yes(LogicalPlan::Aggregate(cast)))
    })
}
