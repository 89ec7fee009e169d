//! Plans the computed columns of a source or table. The decoder fills them, so every reader sees them as plain columns.
//!
//! Invariant: an expression depends only on its record. Reading the record again gives the same row.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::datasource::empty::EmptyTable;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Volatility};
use datafusion::prelude::SessionContext;
use mainstem_rows::schema::{
    Column, ColumnType, PROCESSING_TIME, TopicSchema, storage_type, type_name,
};
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Computed, Parsed, generated, parse_with};

use crate::meaning::{declare_domains, stored_as};
use crate::memory;
use crate::now::run_now;
use crate::planner::{frame_by, planner};
use crate::tree::Tree;

const TABLE: &str = "record";

/// What the next expression can name: the stored columns, the system columns, and the computed columns so far.
pub struct ColumnScope {
    context: SessionContext,
    fields: Vec<Field>,
    /// The same without the system columns.
    columns: Vec<Column>,
}

/// An optimized expression.
pub struct Planned {
    pub expr: Expr,
    pub input: DFSchema,
    pub column_type: ColumnType,
}

/// Parses statements that are separated by semicolons, and finds the types of their computed columns.
pub fn parse(text: &str) -> Result<Vec<Parsed>, SqlError> {
    parse_with(text, add_columns)
}

/// Adds the columns to a schema that has only the stored ones, and no key or watermark yet.
fn add_columns(schema: &mut TopicSchema, columns: Vec<Computed>) -> Result<(), SqlError> {
    let Some(first) = columns.first() else {
        return Ok(());
    };
    if schema.columns.is_empty() {
        let error = SqlError::new("all columns are computed");
        return Err(error
            .hint("declare the fields of the records too")
            .at(first.name.place));
    }
    let mut scope = ColumnScope::new(schema);
    for Computed { name, place, text } in columns {
        let planned = scope
            .add(&name.text, &text)
            .map_err(|error| explain(&error, &[]).at(name.place))?;
        schema.computed.insert(name.text.clone(), text);
        let column = Column {
            name: name.text,
            column_type: planned.column_type,
            nullable: true,
        };
        schema.columns.insert(place, column);
    }
    Ok(())
}

impl ColumnScope {
    pub fn new(topic: &TopicSchema) -> Self {
        let stored = topic.stored().arrow();
        let fields = stored.fields().iter();
        Self {
            context: planner(),
            columns: topic.stored_columns().cloned().collect(),
            fields: fields
                .map(|it| Field::clone(it).with_nullable(true))
                .collect(),
        }
    }

    /// Plans a column, and adds it to the scope.
    pub fn add(&mut self, name: &str, text: &str) -> Result<Planned> {
        let schema = Arc::new(Schema::new(self.fields.clone()));
        let input = DFSchema::try_from_qualified_schema(TABLE, &schema)?;
        self.context.deregister_table(TABLE)?;
        self.context
            .register_table(TABLE, Arc::new(EmptyTable::new(schema)))?;
        let text = if text == PROCESSING_TIME {
            "_time"
        } else {
            text
        };
        // The text can end with a comment.
        let query =
            generated(&format!("SELECT {text}\nAS \"$value\" FROM {TABLE}")).map_err(refusal)?;
        declare_domains(&self.context, [(TABLE, &self.columns[..])]);
        let planned = run_now(frame_by(&self.context, &query, (false, None)))?;
        let (state, plan) = planned.frame.into_parts();
        check(&over_table(&plan, 0)?)?;
        let expr = over_table(&memory::optimize(&state, &plan)?, 0)?;
        let own = expr.get_type(&input)?;
        let expr = match storage_type(&own) {
            Some(stored) => stored_as(expr, &own, stored),
            None => expr,
        };
        let found = expr.get_type(&input)?;
        let Some(column_type) = ColumnType::of(&found).filter(|it| it.check().is_ok()) else {
            let error = SqlError::new(format!(
                "a column can't have the type {}",
                type_name(&found)
            ));
            return Err(refusal(error.hint("CAST it to another type")));
        };
        let column_type = ColumnType::of_label(planned.result.field(0)).unwrap_or(column_type);
        self.columns.push(Column {
            name: name.to_owned(),
            column_type: column_type.clone(),
            nullable: true,
        });
        self.fields
            .push(Field::new(name, column_type.arrow(), true));
        Ok(Planned {
            expr,
            input,
            column_type,
        })
    }
}

/// A column of a plan as one expression over its table. The optimizer moves repeated parts into projections of their own.
fn over_table(plan: &LogicalPlan, column: usize) -> Result<Expr> {
    let projection = match plan {
        LogicalPlan::Projection(projection) => projection,
        LogicalPlan::TableScan(_) => return Ok(plan.schema().qualified_field(column).into()),
        _ => return Err(refusal(beyond_record("an aggregate, OVER or UNNEST"))),
    };
    let input = &projection.input;
    let inlined = projection.expr[column].clone().rewrite_up(|part| {
        Ok(match part {
            Expr::Alias(alias) => Transformed::yes(*alias.expr),
            Expr::Column(name) => {
                Transformed::yes(over_table(input, input.schema().index_of_column(&name)?)?)
            }
            other => Transformed::no(other),
        })
    });
    Ok(inlined?.data)
}

fn check(expr: &Expr) -> Result<()> {
    let checked = expr.any_node(|part| match part {
        Expr::ScalarFunction(call) if call.func.signature().volatility != Volatility::Immutable => {
            Err(refusal(beyond_record(&format!("{}()", call.name()))))
        }
        Expr::Exists(_)
        | Expr::InSubquery(_)
        | Expr::ScalarSubquery(_)
        | Expr::SetComparison(_) => Err(refusal(beyond_record("a subquery"))),
        Expr::Placeholder(_) => Err(refusal(beyond_record("a parameter"))),
        _ => Ok(false),
    });
    checked.map(drop)
}

fn beyond_record(what: &str) -> SqlError {
    SqlError::new(format!(
        "{what} isn't allowed, because a computed column has one fixed value for each record"
    ))
    .hint("compute it in a query; the time of the record is _time")
}
