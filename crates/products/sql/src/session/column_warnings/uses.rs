//! What a query does with the names of columns.

use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr,
    JoinConstraint, JoinOperator, OrderByKind, Query, Select, SelectItem, SetExpr, Visitor,
    WindowType,
};
use mainstem_syntax::statement::normal;
use mainstem_syntax::walk;

const ORDERING_FUNCTIONS: [&str; 4] = ["min", "max", "least", "greatest"];

#[derive(Default)]
pub(super) struct Uses {
    pub(super) named: Vec<String>,
    pub(super) has_wildcard: bool,
    pub(super) ordered: Vec<String>,
    /// Those whose equality matters.
    pub(super) matched: Vec<String>,
    /// A column, and another name for it.
    pub(super) aliases: Vec<(String, String)>,
    /// The aliases of casts. They hide the columns of those names.
    pub(super) casts: Vec<String>,
}

fn column(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Identifier(name) => Some(normal(name.clone())),
        Expr::CompoundIdentifier(parts) => parts.last().cloned().map(normal),
        Expr::Nested(inner) => column(inner),
        _ => None,
    }
}

/// The column of a key in `GROUP BY` or `ORDER BY`, which can be the position of an item.
fn key_column(key: &Expr, items: &[SelectItem]) -> Option<String> {
    let position = key.to_string().parse::<usize>().ok();
    match position.and_then(|it| items.get(it.checked_sub(1)?)) {
        Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => {
            column(expr)
        }
        _ => column(key),
    }
}

impl Uses {
    pub(super) fn of(query: &Query) -> Self {
        let mut uses = Self::default();
        let _ = walk::visit(query, &mut uses);
        uses
    }

    fn order(&mut self, expr: &Expr) {
        self.ordered.extend(column(expr));
    }

    fn match_on(&mut self, expr: &Expr) {
        self.matched.extend(column(expr));
    }

    /// `is_distinct` is true if an operator around the body removes equal rows.
    fn note_body(&mut self, body: &SetExpr, is_distinct: bool) {
        match body {
            SetExpr::Select(select) => self.note_select(select, is_distinct),
            SetExpr::SetOperation {
                left,
                right,
                op,
                set_quantifier,
            } => {
                let is_distinct = is_distinct || format!("{op} {set_quantifier}") != "UNION ALL";
                self.note_body(left, is_distinct);
                self.note_body(right, is_distinct);
            }
            _ => {}
        }
    }

    fn note_select(&mut self, select: &Select, is_distinct: bool) {
        use JoinOperator::{FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
        let has_all_keys = is_distinct
            || select.distinct.is_some()
            || matches!(select.group_by, GroupByExpr::All(_));
        for item in &select.projection {
            let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item
            else {
                self.has_wildcard = true;
                continue;
            };
            if has_all_keys {
                self.match_on(expr);
            }
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                let alias = normal(alias.clone());
                match expr {
                    Expr::Cast { .. } => self.casts.push(alias),
                    _ => self.aliases.extend(column(expr).map(|it| (it, alias))),
                }
            }
        }
        if let GroupByExpr::Expressions(keys, _) = &select.group_by {
            for key in keys {
                self.matched.extend(key_column(key, &select.projection));
            }
        }
        for table in &select.from {
            for join in &table.joins {
                if let Join(on) | Inner(on) | Left(on) | LeftOuter(on) | Right(on) | RightOuter(on)
                | FullOuter(on) = &join.join_operator
                    && let JoinConstraint::Using(names) = on
                {
                    for name in names {
                        let name = name.0.last().and_then(|it| it.as_ident());
                        self.matched.extend(name.cloned().map(normal));
                    }
                }
            }
        }
    }
}

impl Visitor for Uses {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.note_body(&query.body, false);
        let items = query.body.as_select().map_or(&[][..], |it| &it.projection);
        if let Some(OrderByKind::Expressions(keys)) = query.order_by.as_ref().map(|it| &it.kind) {
            for key in keys {
                self.ordered.extend(key_column(&key.expr, items));
            }
        }
        Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        self.named.extend(column(expr));
        match expr {
            Expr::BinaryOp {
                left,
                op: Gt | GtEq | Lt | LtEq,
                right,
            } => {
                self.order(left);
                self.order(right);
            }
            Expr::BinaryOp {
                left,
                op: Eq | NotEq,
                right,
            }
            | Expr::IsDistinctFrom(left, right)
            | Expr::IsNotDistinctFrom(left, right) => {
                self.match_on(left);
                self.match_on(right);
            }
            Expr::InList { expr, .. }
            | Expr::InSubquery { expr, .. }
            | Expr::Like { expr, .. }
            | Expr::Case {
                operand: Some(expr),
                ..
            } => self.match_on(expr),
            Expr::Between { expr, .. } => self.order(expr),
            Expr::Function(call) => {
                if let Some(WindowType::WindowSpec(window)) = &call.over {
                    window.order_by.iter().for_each(|it| self.order(&it.expr));
                    window.partition_by.iter().for_each(|it| self.match_on(it));
                }
                let FunctionArguments::List(list) = &call.args else {
                    return Continue(());
                };
                let is_ordering =
                    ORDERING_FUNCTIONS.contains(&&*call.name.to_string().to_lowercase());
                for argument in &list.args {
                    match argument {
                        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) if is_ordering => {
                            self.order(expr);
                        }
                        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
                            if list.duplicate_treatment.is_some() =>
                        {
                            self.match_on(expr);
                        }
                        _ => {}
                    }
                }
            }
            _ => {}
        }
        Continue(())
    }
}
