//! Prints the clauses of a query for Flink. Our planner has accepted the query, so only what Flink lacks is refused here.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, JoinConstraint, JoinOperator, LimitClause, ObjectName,
    OrderByExpr, OrderByKind, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, SetExpr,
    SetQuantifier, TableAlias, TableFactor, TableVersion, TableWithJoins,
};
use mainstem_rows::schema::{ColumnType, TopicSchema};
use mainstem_syntax::statement::{Emit, WindowCall, generated, normal};

use super::{Difference, Differences, Sql, bounded, commas, name, refusal};

const BOUNDS: [&str; 2] = ["window_start", "window_end"];

#[derive(Default)]
pub(super) struct Printer {
    /// The columns and fields of the inputs, and the types that each name has.
    pub(super) known: BTreeMap<String, Vec<ColumnType>>,
    /// What to print for these columns. Only set while a computed column is printed.
    pub(super) columns: BTreeMap<String, String>,
    /// The tables that are joined `FOR SYSTEM_TIME AS OF`.
    pub(super) versioned: BTreeSet<String>,
    pub(super) differences: Differences,
    emit: Option<Emit>,
}

impl Printer {
    pub(super) fn new<'a>(query: &Query, inputs: impl Iterator<Item = &'a TopicSchema>) -> Self {
        let mut printer = Self {
            emit: Emit::of(query),
            ..Self::default()
        };
        let mut left: Vec<_> = inputs
            .flat_map(|rows| &rows.columns)
            .map(|it| (&it.name, &it.column_type))
            .collect();
        while let Some((called, of)) = left.pop() {
            printer
                .known
                .entry(called.clone())
                .or_default()
                .push(of.clone());
            match of {
                ColumnType::Row(fields) => {
                    left.extend(fields.iter().map(|(called, of)| (called, of)));
                }
                ColumnType::Array(inner) | ColumnType::Map(_, inner) => left.push((called, inner)),
                _ => {}
            }
        }
        printer
    }

    pub(super) fn note_if(&mut self, applies: bool, difference: Difference) {
        self.differences.extend(applies.then_some(difference));
    }

    /// Flink never ignores case. A name without quotes is lower case, unless the inputs have it only as it is written.
    pub(super) fn spelling(&self, ident: &Ident) -> String {
        let word = normal(ident.clone());
        let is_as_written =
            !self.known.contains_key(&word) && self.known.contains_key(&ident.value);
        if is_as_written {
            ident.value.clone()
        } else {
            word
        }
    }

    pub(super) fn ident(&self, ident: &Ident) -> String {
        name(&self.spelling(ident))
    }

    pub(super) fn list<'a, T: 'a>(
        &mut self,
        items: impl IntoIterator<Item = &'a T>,
        print: impl Fn(&mut Self, &T) -> Sql,
    ) -> Sql {
        items.into_iter().try_fold(String::new(), |all, item| {
            let comma = if all.is_empty() { "" } else { ", " };
            bounded(all + comma + &print(self, item)?)
        })
    }

    /// A keyword and its expressions, or nothing if there are none.
    pub(super) fn clause<'a>(
        &mut self,
        keyword: &str,
        items: impl IntoIterator<Item = &'a Expr>,
    ) -> Sql {
        Ok(after(keyword, &self.list(items, Self::expr)?))
    }

    /// The expression of a computed column.
    pub(super) fn formula(&mut self, text: &str) -> Sql {
        let query = self.query(&*generated(&format!("SELECT {text}"))?)?;
        Ok(query.trim_start_matches("SELECT ").to_owned())
    }

    pub(super) fn query(&mut self, query: &Query) -> Sql {
        let mut query = query.clone();
        mainstem_dialect::meaning::regroup_all(&mut query);
        self.subquery(&query)
    }

    pub(super) fn subquery(&mut self, query: &Query) -> Sql {
        let parts = query.with.iter().flat_map(|with| &with.cte_tables);
        let parts = self.list(parts, |this, part| {
            Ok(format!(
                "{} AS ({})",
                this.named(&part.alias),
                this.subquery(&part.query)?
            ))
        })?;
        let order = match query.order_by.as_ref().map(|it| &it.kind) {
            Some(OrderByKind::Expressions(order)) => &order[..],
            Some(OrderByKind::All(_)) => return Err(refusal("ORDER BY ALL")),
            None => &[],
        };
        let (limit, offset) = match &query.limit_clause {
            _ if query.fetch.is_some() => return Err(refusal("FETCH").hint("write LIMIT")),
            Some(LimitClause::LimitOffset { limit, offset, .. }) => {
                (limit.as_ref(), offset.as_ref().map(|it| &it.value))
            }
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (Some(limit), Some(offset)),
            None => (None, None),
        };
        let mut sql = format!(
            "{} {}",
            after("WITH", &parts),
            self.body(&query.body, order)?
        );
        if limit.or(offset).is_some() {
            sql = sql
                + &self.order(order)?
                + &self.clause("LIMIT", limit)?
                + &self.clause("OFFSET", offset)?;
        }
        Ok(sql.trim_start().to_owned())
    }

    /// NULL is our greatest value, and Flink's least.
    pub(super) fn order(&mut self, order: &[OrderByExpr]) -> Sql {
        self.note_if(!order.is_empty(), Difference::Ties);
        let keys = self.list(order, |this, key| {
            let falls = key.options.asc == Some(false);
            let nulls = if key.options.nulls_first.unwrap_or(falls) {
                "FIRST"
            } else {
                "LAST"
            };
            Ok(format!(
                "{}{} NULLS {nulls}",
                this.expr(&key.expr)?,
                if falls { " DESC" } else { "" }
            ))
        });
        Ok(after("ORDER BY", &keys?))
    }

    fn body(&mut self, body: &SetExpr, order: &[OrderByExpr]) -> Sql {
        match body {
            SetExpr::Select(select) => self.select(select, order),
            SetExpr::Query(query) => Ok(format!("({})", self.subquery(query)?)),
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier:
                    all @ (SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None),
                right,
            } => Ok(format!(
                "{} {op} {all} {}",
                self.body(left, &[])?,
                self.body(right, &[])?
            )),
            other => Err(refusal(other)),
        }
    }

    fn select(&mut self, select: &Select, order: &[OrderByExpr]) -> Sql {
        let distinct = if select.distinct == Some(Distinct::Distinct) {
            "DISTINCT "
        } else {
            ""
        };
        let mut sql = format!(
            "SELECT {distinct}{}",
            self.list(&select.projection, Self::item)?
        );
        sql += &after("FROM", &self.list(&select.from, Self::joins)?);
        sql += &self.clause("WHERE", &select.selection)?;
        sql += &self.groups(select)?;
        sql += &self.clause("HAVING", &select.having)?;
        let windows = self.list(&select.named_window, Self::named_window)?;
        sql += &after("WINDOW", &windows);
        sql += &self.clause("QUALIFY", &select.qualify)?;
        let Some(Distinct::On(key)) = &select.distinct else {
            return Ok(sql);
        };
        let key: Vec<&Expr> = key.iter().map(|it| self.selected(it, select)).collect();
        let order = order.iter().map(|it| OrderByExpr {
            expr: self.selected(&it.expr, select).clone(),
            ..it.clone()
        });
        let order: Vec<_> = order.filter(|it| !key.contains(&&it.expr)).collect();
        self.note_if(order.is_empty(), Difference::Copies);
        let order = if order.is_empty() {
            " ORDER BY PROCTIME()".to_owned()
        } else {
            self.order(&order)?
        };
        Ok(format!(
            "{sql} QUALIFY ROW_NUMBER() OVER (PARTITION BY {}{order}) = 1",
            self.list(key, Self::expr)?
        ))
    }

    fn item(&mut self, item: &SelectItem) -> Sql {
        match item {
            SelectItem::UnnamedExpr(expr) => self.expr(expr),
            SelectItem::ExprWithAlias { expr, alias } => {
                Ok(format!("{} AS {}", self.expr(expr)?, self.ident(alias)))
            }
            SelectItem::Wildcard(options) if options.to_string().is_empty() => Ok("*".to_owned()),
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(table),
                options,
            ) if options.to_string().is_empty() => Ok(format!("{}.*", name(&relation(table)))),
            other => Err(refusal(other).hint("list the columns")),
        }
    }

    /// The expression that a position or an alias of the SELECT list stands for. A column hides an alias.
    fn selected<'a>(&self, key: &'a Expr, select: &'a Select) -> &'a Expr {
        let item = match key {
            Expr::Value(position) => position.to_string().parse::<usize>().ok().and_then(|at| select.projection.get(at.checked_sub(1)?)),
            Expr::Identifier(word) if !self.known.contains_key(&self.spelling(word)) => select.projection.iter().find(|item| {
                // In `n / 10 AS n`, the name is also a column of a subquery.
                matches!(item, SelectItem::ExprWithAlias { expr, alias } if self.spelling(alias) == self.spelling(word) && !self.names_in(expr).contains(&self.spelling(word)))
            }),
            _ => None,
        };
        match item {
            Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => expr,
            _ => key,
        }
    }

    /// Flink closes a window if, and only if, the query groups by both of its bounds.
    fn groups(&mut self, select: &Select) -> Sql {
        let keys = match &select.group_by {
            GroupByExpr::Expressions(keys, modifiers) if modifiers.is_empty() => keys,
            other => return Err(refusal(other).hint("list the columns")),
        };
        let keys = keys.iter().map(|key| self.expr(self.selected(key, select)));
        let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
        let window = select.from.first().and_then(|from| match &from.relation {
            TableFactor::Table { with_hints, .. } => WindowCall::from_hints(with_hints),
            _ => None,
        });
        let (named, missing): (Vec<_>, Vec<_>) = BOUNDS
            .map(name)
            .into_iter()
            .partition(|bound| keys.iter().any(|key| key.ends_with(bound)));
        match (window, self.emit) {
            (Some(_), Some(Emit::Changes)) => {
                return Err(refusal("EMIT CHANGES over windows").hint(
                    "leave it out, or GROUP BY date_trunc('minute', ...), which never closes",
                ));
            }
            // All windows of CUMULATE in one period have the same start.
            (Some(call), _)
                if !named.is_empty()
                    && ["tumble", "hop"].contains(&&*call.name.value.to_lowercase()) =>
            {
                keys.extend(missing);
            }
            _ => {}
        }
        Ok(after("GROUP BY", &commas(keys)))
    }

    fn joins(&mut self, from: &TableWithJoins) -> Sql {
        use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
        let mut sql = self.table(&from.relation)?;
        for join in &from.joins {
            let (kind, constraint) = match &join.join_operator {
                Join(on) | Inner(on) => ("INNER", on),
                Left(on) | LeftOuter(on) => ("LEFT", on),
                Right(on) | RightOuter(on) => ("RIGHT", on),
                FullOuter(on) => ("FULL", on),
                CrossJoin(on) => ("CROSS", on),
                _ => return Err(refusal(join).hint("write EXISTS or NOT EXISTS")),
            };
            let constraint = match constraint {
                JoinConstraint::On(condition) => self.clause("ON", [condition])?,
                JoinConstraint::Using(columns) => format!(
                    " USING ({})",
                    commas(columns.iter().map(|it| name(&relation(it))))
                ),
                JoinConstraint::None => String::new(),
                JoinConstraint::Natural => {
                    return Err(refusal("NATURAL JOIN").hint("name the columns with USING"));
                }
            };
            sql = format!(
                "{sql} {kind} JOIN {}{constraint}",
                self.table(&join.relation)?
            );
        }
        Ok(sql)
    }

    fn table(&mut self, factor: &TableFactor) -> Sql {
        let (sql, alias) = match factor {
            TableFactor::Table {
                name: table,
                alias,
                args: None,
                with_hints,
                version,
                sample: None,
                ..
            } => {
                let called = name(&relation(table));
                let sql = match (WindowCall::from_hints(with_hints), version) {
                    (Some(call), None) if alias.is_none() => {
                        format!("{} AS {called}", self.windows(&called, &call)?)
                    }
                    (Some(call), None) => self.windows(&called, &call)?,
                    (None, Some(TableVersion::ForSystemTimeAsOf(time))) => {
                        self.versioned.insert(relation(table));
                        self.differences.insert(Difference::Versions);
                        called + &self.clause("FOR SYSTEM_TIME AS OF", [time])?
                    }
                    (None, None) if with_hints.is_empty() => called,
                    _ => return Err(refusal(factor)),
                };
                (sql, alias)
            }
            TableFactor::Derived {
                lateral: false,
                subquery,
                alias,
                sample: None,
            } => (format!("({})", self.subquery(subquery)?), alias),
            TableFactor::NestedJoin {
                table_with_joins,
                alias,
            } => (format!("({})", self.joins(table_with_joins)?), alias),
            TableFactor::UNNEST {
                alias,
                array_exprs,
                with_offset: false,
                with_ordinality,
                ..
            } => {
                let numbered = if *with_ordinality {
                    " WITH ORDINALITY"
                } else {
                    ""
                };
                (
                    format!("UNNEST({}){numbered}", self.list(array_exprs, Self::expr)?),
                    alias,
                )
            }
            other => return Err(refusal(other)),
        };
        Ok(sql
            + &after(
                "AS",
                &alias.as_ref().map(|it| self.named(it)).unwrap_or_default(),
            ))
    }

    fn windows(&mut self, table: &str, call: &WindowCall) -> Sql {
        let (function, slide) = match call.name.value.to_uppercase().as_str() {
            "TUMBLE" => ("TUMBLE", None),
            "SESSION" => ("SESSION", None),
            "HOP" => ("HOP", Some(&call.slide)),
            "CUMULATE" => ("CUMULATE", Some(&call.slide)),
            other => return Err(refusal(other)),
        };
        self.note_if(function == "SESSION", Difference::Sessions);
        let keys = match self.list(&call.keys, Self::expr)? {
            keys if keys.is_empty() => keys,
            keys => format!(" PARTITION BY ({keys})"),
        };
        let lengths = self.list(
            slide.into_iter().chain([&call.size]).chain(&call.offset),
            Self::expr,
        )?;
        Ok(format!(
            "TABLE({function}(TABLE {table}{keys}, DESCRIPTOR({}), {lengths}))",
            self.expr(&call.time)?
        ))
    }

    fn named(&self, alias: &TableAlias) -> String {
        match commas(alias.columns.iter().map(|it| self.ident(&it.name))) {
            columns if columns.is_empty() => self.ident(&alias.name),
            columns => format!("{} ({columns})", self.ident(&alias.name)),
        }
    }
}

/// The name in our catalog. It is one word for Flink, so it can't name another catalog.
fn relation(table: &ObjectName) -> String {
    let words = Vec::from_iter(
        table
            .0
            .iter()
            .filter_map(|part| part.as_ident().cloned().map(normal)),
    );
    match &words[..] {
        [.., schema, last] if schema == "public" => last.clone(),
        all => all.join("."),
    }
}

fn after(keyword: &str, sql: &str) -> String {
    if sql.is_empty() {
        String::new()
    } else {
        format!(" {keyword} {sql}")
    }
}
