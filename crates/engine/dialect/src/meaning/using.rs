//! The column that `JOIN ... USING` makes of two. DataFusion takes that of one side, which is NULL if an outer join finds no row there.
//!
//! Example: after `a FULL JOIN b USING (id)`, the name `id` becomes `coalesce(a.id, b.id)`, also in `*`.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, JoinConstraint, JoinOperator, ObjectName,
    OrderBy, OrderByKind, Query, ReplaceSelectElement, ReplaceSelectItem, Select, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, TableFactor, TableWithJoins, VisitorMut,
    WildcardAdditionalOptions,
};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{call, normal};
use mainstem_syntax::walk;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kept {
    Pairs,
    Left,
    Right,
    Both,
}

/// A column of `USING`.
#[derive(Default)]
struct Merged {
    /// The table in whose place `*` shows it. `None` if it can be any of several.
    first: Option<String>,
    /// The value is the first of these tables' that isn't NULL. Empty if it is that of an unknown `first`.
    tables: Vec<String>,
    /// The tables whose column `*` leaves out.
    others: Vec<String>,
}

/// What the `FROM` of one `SELECT` has.
#[derive(Default)]
struct Scope {
    /// `None` for a table without a name.
    tables: Vec<Option<String>>,
    columns: BTreeMap<String, Merged>,
    /// True if DataFusion's `*` would show a column of the wrong side. It takes that of the table whose name sorts first.
    is_misleading: bool,
    /// How deep the visitor is in subqueries, whose names are their own.
    depth: usize,
}

pub(super) fn merge(query: &mut Query) -> Result<(), SqlError> {
    let mut bodies = vec![(&mut *query.body, query.order_by.as_mut())];
    while let Some((body, order)) = bodies.pop() {
        match body {
            SetExpr::Select(select) => merge_in(select, order)?,
            SetExpr::SetOperation { left, right, .. } => {
                bodies.extend([(&mut **left, None), (&mut **right, None)]);
            }
            _ => {}
        }
    }
    Ok(())
}

fn unsupported(what: &str) -> SqlError {
    SqlError::new(format!("an outer join {what} isn't supported"))
        .hint("write JOIN ... ON a.id = b.id, and select coalesce(a.id, b.id) AS id")
}

fn merge_in(select: &mut Select, order: Option<&mut OrderBy>) -> Result<(), SqlError> {
    let is_star = |item: &SelectItem| matches!(item, SelectItem::Wildcard(_));
    let has_star = select.projection.iter().any(is_star);
    let mut scope = Scope::default();
    let mut from = std::mem::take(&mut select.from);
    for joined in &mut from {
        scope.add(joined, has_star)?;
    }
    let mut outputs = Vec::new();
    for item in &mut select.projection {
        match item {
            SelectItem::UnnamedExpr(Expr::Identifier(name)) => {
                outputs.push(normal(name.clone()));
                if let Some(expr @ Expr::Function(_)) = scope.value(name) {
                    let alias = name.clone();
                    *item = SelectItem::ExprWithAlias { expr, alias };
                }
            }
            SelectItem::ExprWithAlias { alias, .. } => outputs.push(normal(alias.clone())),
            _ => {}
        }
    }
    if !scope.columns.is_empty() {
        let _ = walk::visit_mut(select, &mut scope);
        if let Some(OrderByKind::Expressions(keys)) = order.map(|order| &mut order.kind) {
            for key in keys {
                // A plain name means a column of the result, if there is one.
                if !matches!(&key.expr, Expr::Identifier(name) if outputs.contains(&normal(name.clone())))
                {
                    let _ = walk::visit_mut(key, &mut scope);
                }
            }
        }
    }
    select.from = from;
    if has_star && scope.is_misleading {
        for item in std::mem::take(&mut select.projection) {
            match item {
                SelectItem::Wildcard(options) => select.projection.extend(scope.star(&options)?),
                other => select.projection.push(other),
            }
        }
    }
    Ok(())
}

pub(super) fn name_of(table: &TableFactor) -> Option<String> {
    let name = match table {
        TableFactor::Table {
            alias: Some(alias), ..
        }
        | TableFactor::Derived {
            alias: Some(alias), ..
        }
        | TableFactor::NestedJoin {
            alias: Some(alias), ..
        }
        | TableFactor::UNNEST {
            alias: Some(alias), ..
        } => &alias.name,
        TableFactor::Table { name, .. } => name.0.last()?.as_ident()?,
        _ => return None,
    };
    Some(normal(name.clone()))
}

pub(super) fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

pub(super) fn column(table: &str, name: &str) -> Expr {
    Expr::CompoundIdentifier(vec![quoted(table), quoted(name)])
}

pub(super) fn parts(operator: &mut JoinOperator) -> Option<(Kept, &mut JoinConstraint)> {
    Some(match operator {
        JoinOperator::Join(on) | JoinOperator::Inner(on) => (Kept::Pairs, on),
        JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (Kept::Left, on),
        JoinOperator::Right(on) | JoinOperator::RightOuter(on) => (Kept::Right, on),
        JoinOperator::FullOuter(on) => (Kept::Both, on),
        _ => return None,
    })
}

impl Merged {
    fn value(&self, name: &str) -> Option<Expr> {
        let mut columns: Vec<Expr> = self.tables.iter().map(|it| column(it, name)).collect();
        match columns.len() {
            0 | 1 => columns.pop(),
            _ => Some(call("coalesce", columns)),
        }
    }

    fn is_first(&self) -> bool {
        self.tables == self.first.as_slice()
    }
}

impl Scope {
    fn add(&mut self, joined: &mut TableWithJoins, has_star: bool) -> Result<(), SqlError> {
        let start = self.tables.len();
        self.add_table(&mut joined.relation, has_star)?;
        for join in &mut joined.joins {
            let right = self.tables.len();
            self.add_table(&mut join.relation, has_star)?;
            let Some((kept, constraint)) = parts(&mut join.join_operator) else {
                continue;
            };
            let sorts_first = self.tables[start..right].iter().max() > self.tables.get(right);
            let is_misleading =
                matches!(kept, Kept::Right | Kept::Both) || (kept == Kept::Left && sorts_first);
            match constraint {
                JoinConstraint::On(condition) => {
                    let _ = walk::visit_mut(condition, self);
                }
                JoinConstraint::Natural if is_misleading && (has_star || kept != Kept::Left) => {
                    let error = unsupported("with NATURAL");
                    return Err(error.hint("name the columns: JOIN ... USING (id)"));
                }
                JoinConstraint::Using(names) => {
                    self.is_misleading |= is_misleading;
                    if let Some(condition) = self.using(names, kept, start..right)? {
                        *constraint = JoinConstraint::On(condition);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn add_table(&mut self, table: &mut TableFactor, has_star: bool) -> Result<(), SqlError> {
        if let TableFactor::NestedJoin {
            table_with_joins, ..
        } = table
        {
            let mut inner = Self::default();
            inner.add(table_with_joins, has_star)?;
            if (inner.is_misleading && has_star) || !inner.columns.values().all(Merged::is_first) {
                return Err(unsupported("with USING in brackets"));
            }
        }
        self.tables.push(name_of(table));
        Ok(())
    }

    /// Merges the columns of the last table with those of the tables in `left`. Returns a condition if `USING` would compare the wrong ones.
    fn using(
        &mut self,
        names: &[ObjectName],
        kept: Kept,
        left: std::ops::Range<usize>,
    ) -> Result<Option<Expr>, SqlError> {
        let only = self.tables[left.start].clone().filter(|_| left.len() == 1);
        let right = self.tables[left.end].clone();
        let unknown = || unsupported("with USING, whose column could be that of several tables,");
        let (mut conditions, mut is_wrong) = (Vec::new(), false);
        for name in names.iter().filter_map(|name| name.0.last()?.as_ident()) {
            let name = normal(name.clone());
            let merged = self.columns.entry(name.clone()).or_insert_with(|| Merged {
                first: only.clone(),
                tables: Vec::from_iter(only.clone()),
                others: Vec::new(),
            });
            is_wrong |= !merged.is_first();
            let sides = merged.value(&name).zip(right.as_ref());
            conditions.push(sides.map(|(left, right)| (left, column(right, &name))));
            match (kept, &right) {
                (Kept::Pairs | Kept::Left, _) => {}
                (Kept::Right, Some(right)) => merged.tables = vec![right.clone()],
                (Kept::Both, Some(right)) if !merged.tables.is_empty() => {
                    merged.tables.push(right.clone());
                }
                _ => return Err(unknown()),
            }
            merged.others.extend(right.clone());
        }
        if !is_wrong {
            return Ok(None);
        }
        let binary = |left, op, right| Expr::BinaryOp {
            left: Box::new(left),
            op,
            right: Box::new(right),
        };
        let pairs: Option<Vec<_>> = conditions.into_iter().collect();
        let pairs = pairs.ok_or_else(unknown)?.into_iter();
        let equal = pairs.map(|(left, right)| binary(left, BinaryOperator::Eq, right));
        Ok(equal.reduce(|all, next| binary(all, BinaryOperator::And, next)))
    }

    fn value(&self, name: &Ident) -> Option<Expr> {
        let name = normal(name.clone());
        self.columns.get(&name)?.value(&name)
    }

    /// What replaces `*`.
    fn star(&self, options: &WildcardAdditionalOptions) -> Result<Vec<SelectItem>, SqlError> {
        let mut columns = self.columns.values();
        let has_places = columns.all(|merged| merged.first.is_some() || merged.is_first());
        let tables: Option<Vec<&String>> = self.tables.iter().map(Option::as_ref).collect();
        let is_plain = *options == WildcardAdditionalOptions::default();
        let Some(tables) = tables.filter(|_| has_places && is_plain) else {
            return Err(unsupported("with USING and this \"*\""));
        };
        let all_of = |table: &String| {
            let (mut excluded, mut items) = (Vec::new(), Vec::new());
            for (name, merged) in &self.columns {
                if merged.others.contains(table) {
                    excluded.push(ObjectName::from(vec![quoted(name)]));
                } else if merged.first.as_ref() == Some(table) && !merged.is_first() {
                    items.extend(merged.value(name).map(|expr| ReplaceSelectElement {
                        expr,
                        column_name: quoted(name),
                        as_keyword: true,
                    }));
                }
            }
            let items: Vec<_> = items.into_iter().map(Box::new).collect();
            let options = WildcardAdditionalOptions {
                opt_exclude: (!excluded.is_empty())
                    .then_some(ExcludeSelectItem::Multiple(excluded)),
                opt_replace: (!items.is_empty()).then_some(ReplaceSelectItem { items }),
                ..WildcardAdditionalOptions::default()
            };
            let table = ObjectName::from(vec![quoted(table)]);
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(table),
                options,
            )
        };
        Ok(tables.into_iter().map(all_of).collect())
    }
}

impl VisitorMut for Scope {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let (0, Expr::Identifier(name)) = (self.depth, &*expr)
            && let Some(value) = self.value(name)
        {
            *expr = value;
        }
        ControlFlow::Continue(())
    }
}
