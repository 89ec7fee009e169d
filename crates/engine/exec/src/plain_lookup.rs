//! The simplest lookup, which skips the planner: `SELECT a, b AS c FROM t WHERE id = 7`.
//!
//! Invariant: it gives the same columns and rows as the planner. Any other shape, and any mistake, is left to the planner.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, GroupByExpr, Query, Select, SelectFlavor, SelectItem,
    TableFactor, UnaryOperator, Value, WildcardAdditionalOptions,
};
use mainstem_rows::codec::RowWriter;
use mainstem_rows::schema::{ColumnType, TopicSchema};
use mainstem_syntax::statement::normal;

use crate::index::{Index, IndexKey};
use crate::result::Rows;
use crate::snapshot::TopicEnd;

pub struct PlainLookup {
    pub table: String,
    /// Each column, with its name in the result. `None` for `*`.
    items: Option<Vec<(String, String)>>,
    equalities: Vec<(String, Operand)>,
}

enum Operand {
    Constant(Constant),
    /// `$1` has the index 0.
    Parameter(usize),
}

/// What a value means for a column of texts, and for one of integers.
pub struct Constant {
    text: Option<String>,
    integer: Option<i64>,
}

impl Constant {
    pub fn of(expr: &Expr) -> Self {
        Self {
            text: text(expr).map(str::to_owned),
            integer: integer::<i64>(expr),
        }
    }

    fn column(&self, column_type: &ColumnType) -> Option<ArrayRef> {
        let number = match column_type {
            ColumnType::Text => {
                return Some(Arc::new(StringArray::from(vec![self.text.as_deref()?])));
            }
            ColumnType::Domain(domain)
                if *domain.base() == ColumnType::Text && !domain.has_loose_equality() =>
            {
                let text = domain.canonical(self.text.as_deref()?.into())?;
                return Some(Arc::new(StringArray::from(vec![&*text])));
            }
            ColumnType::Int => self.integer.filter(|it| i32::try_from(*it).is_ok())?,
            ColumnType::BigInt => self.integer?,
            _ => return None,
        };
        Some(Arc::new(Int64Array::from(vec![number])))
    }
}

impl PlainLookup {
    pub fn of(query: &Query) -> Option<Self> {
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
        let qualifier = normal(alias.as_ref().map_or(table, |it| &it.name).clone());
        let mut equalities = Vec::new();
        add_equalities(select.selection.as_ref()?, &qualifier, &mut equalities)?;
        let items = match &select.projection[..] {
            [
                SelectItem::Wildcard(WildcardAdditionalOptions {
                    wildcard_token: _,
                    opt_ilike: None,
                    opt_exclude: None,
                    opt_except: None,
                    opt_replace: None,
                    opt_rename: None,
                    opt_alias: None,
                }),
            ] => None,
            items => Some(named(items, &qualifier)?),
        };
        Some(Self {
            table: normal(table.clone()),
            items,
            equalities,
        })
    }

    /// `None` unless the condition is exactly a primary key of integers and texts.
    pub fn key(&self, schema: &TopicSchema, parameters: &[Constant]) -> Option<IndexKey> {
        if self.equalities.len() != schema.primary_key.len() {
            return None;
        }
        let values = schema.primary_key.iter().map(|at| {
            let column = schema.shown().get(*at)?;
            let constant = match &self
                .equalities
                .iter()
                .find(|(name, _)| *name == column.name)?
                .1
            {
                Operand::Constant(constant) => constant,
                Operand::Parameter(at) => parameters.get(*at)?,
            };
            constant.column(&column.column_type)
        });
        let (values, mut key) = (values.collect::<Option<Vec<_>>>()?, IndexKey::new());
        RowWriter::new(&values).ok()?.write(0, &mut key);
        Some(key)
    }

    pub fn run(
        &self,
        (index, cut): (&Index, &TopicEnd),
        parameters: &[Constant],
        warnings: &[String],
    ) -> Option<Rows> {
        let schema = index.schema();
        let place = |name: &String| schema.shown().iter().position(|it| it.name == *name);
        let selected: Vec<_> = match &self.items {
            Some(items) => items
                .iter()
                .map(|(column, name)| Some((place(column)?, name)))
                .collect::<Option<_>>()?,
            None => schema
                .columns
                .iter()
                .map(|it| &it.name)
                .enumerate()
                .collect(),
        };
        let row = index.get(&self.key(schema, parameters)?, cut).ok()??;
        let columns = selected.into_iter().map(|(at, name)| {
            let field = Field::new(
                name,
                row[at].data_type().clone(),
                schema.columns[at].nullable,
            );
            let own = &schema.columns[at].column_type;
            match *own == own.base() {
                true => (field, row[at].clone()),
                false => (own.label(field), row[at].clone()),
            }
        });
        let (fields, columns): (Vec<_>, Vec<_>) = columns.unzip();
        let batch = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).ok()?;
        let batches =
            RecordBatchStreamAdapter::new(batch.schema(), futures::stream::iter([Ok(batch)]));
        Some(Rows {
            warnings: warnings.to_vec(),
            ..Rows::new(Box::pin(batches), index.broken.clone())
        })
    }
}

/// The column of each item, and its name in the result.
fn named(items: &[SelectItem], qualifier: &str) -> Option<Vec<(String, String)>> {
    let items = items.iter().map(|item| match item {
        SelectItem::UnnamedExpr(expr) => column(expr, qualifier).map(|it| (it.clone(), it)),
        SelectItem::ExprWithAlias { expr, alias } => {
            Some((column(expr, qualifier)?, normal(alias.clone())))
        }
        _ => None,
    });
    let items = items.collect::<Option<Vec<_>>>()?;
    let names = BTreeSet::from_iter(items.iter().map(|(_, name)| name));
    (names.len() == items.len()).then_some(items)
}

/// `qualifier` is the name that may stand before it.
fn column(expr: &Expr, qualifier: &str) -> Option<String> {
    let name = match expr {
        Expr::Identifier(name) => name,
        Expr::CompoundIdentifier(parts) => match &parts[..] {
            [table, name] if normal(table.clone()) == qualifier => name,
            _ => return None,
        },
        _ => return None,
    };
    Some(normal(name.clone()))
}

fn add_equalities(
    condition: &Expr,
    qualifier: &str,
    pairs: &mut Vec<(String, Operand)>,
) -> Option<()> {
    match condition {
        Expr::Nested(inner) => add_equalities(inner, qualifier, pairs)?,
        Expr::BinaryOp {
            left,
            op: BinaryOperator::And,
            right,
        } => {
            add_equalities(left, qualifier, pairs)?;
            add_equalities(right, qualifier, pairs)?;
        }
        Expr::BinaryOp {
            left,
            op: BinaryOperator::Eq,
            right,
        } => pairs.push((column(left, qualifier)?, operand(right)?)),
        _ => return None,
    }
    Some(())
}

fn operand(expr: &Expr) -> Option<Operand> {
    if let Expr::Value(constant) = expr
        && let Value::Placeholder(name) = &constant.value
    {
        let number: usize = name.strip_prefix('$')?.parse().ok()?;
        return number.checked_sub(1).map(Operand::Parameter);
    }
    let constant = Constant::of(expr);
    (constant.text.is_some() || constant.integer.is_some()).then_some(Operand::Constant(constant))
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
