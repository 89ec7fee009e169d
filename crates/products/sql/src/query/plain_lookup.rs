//! The simplest look-up, which skips the planner: `SELECT a, b AS c FROM t WHERE id = 7`.
//!
//! Invariant: it gives the same columns and rows as the planner. Any other shape, and any mistake, is left to the planner.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, GroupByExpr, Query, Select, SelectFlavor, SelectItem,
    TableFactor, UnaryOperator, Value, WildcardAdditionalOptions,
};
use mainstem_exec::index::{Index, Key};
use mainstem_rows::codec::RowWriter;
use mainstem_rows::schema::{Column, ColumnType, TopicSchema};
use mainstem_syntax::statement::normal;

pub(crate) struct PlainLookup<'a> {
    pub(crate) table: String,
    /// The name that may stand before a column.
    qualifier: String,
    items: &'a [SelectItem],
    condition: &'a Expr,
}

impl<'a> PlainLookup<'a> {
    pub(crate) fn of(query: &'a Query) -> Option<Self> {
        let select = plain_select(query)?;
        let [from] = &select.from[..] else {
            return None;
        };
        let TableFactor::Table {
            name,
            alias,
            args: None,
            with_hints,
            version: None,
            with_ordinality: false,
            partitions,
            json_path: None,
            sample: None,
            index_hints,
        } = &from.relation
        else {
            return None;
        };
        let lists = [
            from.joins.len(),
            with_hints.len(),
            partitions.len(),
            index_hints.len(),
        ];
        let renames = alias
            .as_ref()
            .is_some_and(|it| !it.columns.is_empty() || it.at.is_some());
        if lists != [0; 4] || renames || name.0.len() != 1 {
            return None;
        }
        let table = name.0[0].as_ident()?;
        Some(Self {
            table: normal(table.clone()),
            qualifier: normal(alias.as_ref().map_or(table, |it| &it.name).clone()),
            items: &select.projection,
            condition: select.selection.as_ref()?,
        })
    }

    /// `None` unless the condition is exactly a primary key of integers and texts.
    pub(crate) fn key(&self, schema: &TopicSchema) -> Option<Key> {
        let mut pairs = Vec::new();
        self.equalities(self.condition, schema, &mut pairs)?;
        if pairs.len() != schema.primary_key.len() {
            return None;
        }
        let values = schema.primary_key.iter().map(|at| {
            let (_, value) = pairs.iter().find(|(column, _)| column == at)?;
            constant(value, &schema.columns[*at])
        });
        let (values, mut key) = (values.collect::<Option<Vec<_>>>()?, Key::new());
        RowWriter::new(&values).ok()?.write(0, &mut key);
        Some(key)
    }

    pub(crate) fn run(&self, index: &Index) -> Option<RecordBatch> {
        let schema = index.schema();
        let selected = self.selected(schema)?;
        let row = index.get(&self.key(schema)?).ok()??;
        let columns = selected.into_iter().map(|(at, name)| {
            let field = Field::new(
                name,
                row[at].data_type().clone(),
                schema.columns[at].nullable,
            );
            (field, row[at].clone())
        });
        let (fields, columns): (Vec<_>, Vec<_>) = columns.unzip();
        RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).ok()
    }

    /// The index and the name of each column of the result.
    fn selected(&self, schema: &TopicSchema) -> Option<Vec<(usize, String)>> {
        let named = |at: usize| (at, schema.columns[at].name.clone());
        let mut selected = Vec::new();
        for item in self.items {
            match item {
                SelectItem::UnnamedExpr(expr) => selected.push(named(self.column(expr, schema)?)),
                SelectItem::ExprWithAlias { expr, alias } => {
                    selected.push((self.column(expr, schema)?, normal(alias.clone())));
                }
                SelectItem::Wildcard(options)
                    if self.items.len() == 1
                        && *options == WildcardAdditionalOptions::default() =>
                {
                    selected.extend((0..schema.columns.len()).map(named));
                }
                _ => return None,
            }
        }
        let names = BTreeSet::from_iter(selected.iter().map(|(_, name)| name));
        (names.len() == selected.len()).then_some(selected)
    }

    fn column(&self, expr: &Expr, schema: &TopicSchema) -> Option<usize> {
        let name = match expr {
            Expr::Identifier(name) => name,
            Expr::CompoundIdentifier(parts) => match &parts[..] {
                [table, name] if normal(table.clone()) == self.qualifier => name,
                _ => return None,
            },
            _ => return None,
        };
        let name = normal(name.clone());
        schema.shown().iter().position(|column| column.name == name)
    }

    fn equalities(
        &self,
        condition: &'a Expr,
        schema: &TopicSchema,
        pairs: &mut Vec<(usize, &'a Expr)>,
    ) -> Option<()> {
        match condition {
            Expr::Nested(inner) => self.equalities(inner, schema, pairs)?,
            Expr::BinaryOp { left, op, right } if *op == BinaryOperator::And => {
                self.equalities(left, schema, pairs)?;
                self.equalities(right, schema, pairs)?;
            }
            Expr::BinaryOp { left, op, right } if *op == BinaryOperator::Eq => {
                pairs.push((self.column(left, schema)?, &**right));
            }
            _ => return None,
        }
        Some(())
    }
}

/// The patterns name every field, so that a new clause of the parser can't be ignored here.
fn plain_select(query: &Query) -> Option<&Select> {
    let Query {
        with: None,
        body,
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks,
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators,
    } = query
    else {
        return None;
    };
    let select @ Select {
        select_token: _,
        optimizer_hints: _,
        distinct: None,
        select_modifiers: None,
        top: None,
        top_before_distinct: _,
        projection: _,
        exclude: None,
        into: None,
        from: _,
        lateral_views,
        prewhere: None,
        selection: _,
        connect_by,
        group_by: GroupByExpr::Expressions(groups, modifiers),
        cluster_by,
        distribute_by,
        sort_by,
        having: None,
        named_window,
        qualify: None,
        window_before_qualify: _,
        value_table_mode: None,
        flavor: SelectFlavor::Standard,
    } = body.as_select()?
    else {
        return None;
    };
    let clauses = (locks.len() + pipe_operators.len() + lateral_views.len() + connect_by.len())
        + (groups.len() + modifiers.len() + cluster_by.len() + distribute_by.len())
        + (sort_by.len() + named_window.len());
    (clauses == 0).then_some(select)
}

fn constant(expr: &Expr, column: &Column) -> Option<ArrayRef> {
    let number = match column.column_type {
        ColumnType::Text => return Some(Arc::new(StringArray::from(vec![text(expr)?]))),
        ColumnType::Int => integer::<i32>(expr)?,
        ColumnType::BigInt => integer::<i64>(expr)?,
        _ => return None,
    };
    Some(Arc::new(Int64Array::from(vec![number])))
}

fn text(expr: &Expr) -> Option<&str> {
    match (expr, cast(expr)) {
        (Expr::Value(constant), _) => match &constant.value {
            Value::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        (Expr::Nested(inner), _) => text(inner),
        (_, Some((inner, DataType::Text | DataType::Varchar(None)))) => text(inner),
        _ => None,
    }
}

/// `None` unless it fits into `T`.
fn integer<T: TryFrom<i64>>(expr: &Expr) -> Option<i64> {
    let number = match (expr, cast(expr)) {
        (Expr::Value(constant), _) => match &constant.value {
            Value::Number(digits, false) | Value::SingleQuotedString(digits) => digits.parse().ok(),
            _ => None,
        },
        (Expr::UnaryOp { op, expr }, _) if *op == UnaryOperator::Minus && text(expr).is_none() => {
            integer::<i64>(expr).filter(|it| *it >= 0)?.checked_neg()
        }
        (Expr::Nested(inner), _) => integer::<i64>(inner),
        (_, Some((inner, DataType::SmallInt(None)))) => integer::<i16>(inner),
        (_, Some((inner, DataType::Int(None) | DataType::Integer(None)))) => integer::<i32>(inner),
        (_, Some((inner, DataType::BigInt(None)))) => integer::<i64>(inner),
        _ => None,
    };
    number.filter(|it| T::try_from(*it).is_ok())
}

fn cast(expr: &Expr) -> Option<(&Expr, &DataType)> {
    match expr {
        Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon,
            expr,
            data_type,
            array: false,
            format: None,
        } => Some((expr, data_type)),
        _ => None,
    }
}
