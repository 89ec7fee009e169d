//! A table for the planner, which uses the index if a query's filters name whole primary keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    BinaryExpr, Expr, Operator, TableProviderFilterPushDown, TableType,
};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::streaming::StreamingTableExec;
use futures::future::BoxFuture;
use mainstem_exec::history::History;
use mainstem_exec::index::Key;
use mainstem_rows::codec::RowWriter;
use mainstem_rows::schema::Column;

use crate::limits::LOOKUP_KEYS_MAX;

#[derive(Debug)]
pub(crate) struct IndexedTable(pub(crate) History);

impl IndexedTable {
    fn plan(
        &self,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let history = Arc::new(History {
            keys: self.keys(filters),
            ..self.0.clone()
        });
        let (schema, is_infinite) = (self.schema(), false);
        let scan =
            StreamingTableExec::try_new(schema, vec![history], projection, [], is_infinite, limit)?;
        Ok(Arc::new(scan))
    }

    fn key_columns(&self) -> impl Iterator<Item = &Column> {
        let schema = &self.0.schema;
        schema.primary_key.iter().map(|at| &schema.columns[*at])
    }

    /// All keys whose rows can pass the filters. `None` if they are too many.
    fn keys(&self, filters: &[Expr]) -> Option<BTreeSet<Key>> {
        self.key_columns()
            .try_fold(BTreeSet::from([Key::new()]), |starts, column| {
                let choices = filters.iter().filter_map(|filter| values(filter, column));
                let values = choices.min_by_key(Vec::len)?;
                let extend = |start| values.iter().map(move |value| [start, &value[..]].concat());
                (starts.len() * values.len() <= LOOKUP_KEYS_MAX)
                    .then(|| starts.iter().map(Vec::as_slice).flat_map(extend).collect())
            })
    }
}

impl TableProvider for IndexedTable {
    fn schema(&self) -> SchemaRef {
        self.0.visible.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    /// The plan keeps every filter, so a scan can always stand in for the index.
    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support =
            |filter: &&Expr| match self.key_columns().any(|it| values(filter, it).is_some()) {
                true => TableProviderFilterPushDown::Inexact,
                false => TableProviderFilterPushDown::Unsupported,
            };
        Ok(filters.iter().map(support).collect())
    }

    // This is the signature that `async_trait` generates. An `async` body would capture the filters, and under these bounds the compiler
    // can't cache its slow proof that an `Expr` is `Send`.
    fn scan<'table: 'scan, 'state: 'scan, 'projection: 'scan, 'filters: 'scan, 'scan>(
        &'table self,
        _: &'state dyn Session,
        projection: Option<&'projection Vec<usize>>,
        filters: &'filters [Expr],
        limit: Option<usize>,
    ) -> BoxFuture<'scan, Result<Arc<dyn ExecutionPlan>>> {
        Box::pin(std::future::ready(self.plan(projection, filters, limit)))
    }
}

/// The values that a filter allows for a column. `None` if it allows any.
fn values(filter: &Expr, column: &Column) -> Option<Vec<Key>> {
    let is_column = |it: &Expr| matches!(it, Expr::Column(found) if found.name == column.name);
    let value = |it: &Expr| encoded(it.as_literal()?, column);
    let truth = |it: bool| Some(vec![encoded(&it.into(), column)?]);
    match filter {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::Eq if is_column(left) => Some(vec![value(right)?]),
            Operator::Eq if is_column(right) => Some(vec![value(left)?]),
            Operator::Or => Some([values(left, column)?, values(right, column)?].concat()),
            Operator::And => values(left, column).or_else(|| values(right, column)),
            _ => None,
        },
        Expr::InList(test) if !test.negated && is_column(&test.expr) => {
            test.list.iter().map(value).collect()
        }
        // The optimizer turns `b = true` into `b`.
        Expr::Not(inner) if is_column(inner) => truth(false),
        _ if is_column(filter) => truth(true),
        _ => None,
    }
}

fn encoded(value: &ScalarValue, column: &Column) -> Option<Key> {
    if value.data_type() != column.column_type.arrow() {
        return None;
    }
    let mut key = Key::new();
    RowWriter::new([&value.to_array().ok()?])
        .ok()?
        .write(0, &mut key);
    Some(key)
}
