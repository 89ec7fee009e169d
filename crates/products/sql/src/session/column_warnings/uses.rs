//! What a query does with the names of columns.

use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, GroupByExpr, JoinConstraint, JoinOperator, OrderByKind, Query, Select,
    SelectItem, SetExpr, TableFactor, Visitor, WindowType,
};
use mainstem_syntax::statement::normal;
use mainstem_syntax::walk;

const ORDERING_FUNCTIONS: [&str; 4] = ["min", "max", "least", "greatest"];
/// Those that compare their arguments for equality.
const MATCHING_FUNCTIONS: [&str; 4] = ["nullif", "strpos", "instr", "starts_with"];
/// Those whose result has the collation of their arguments. `lower` and `upper` aren't among them, because they end a warning.
const TEXT_FUNCTIONS: &str = "coalesce nullif ifnull nvl concat concat_ws substr left right ltrim rtrim btrim replace lpad rpad split_part \
    reverse initcap regexp_replace min max least greatest first_value last_value any_value lag lead";

#[derive(Default)]
pub(super) struct Uses {
    pub(super) named: Vec<String>,
    /// The last parts of the names that a `*` selects from. An empty one stands for any name.
    starred: Vec<String>,
    pub(super) ordered: Vec<String>,
    /// Those whose equality matters.
    pub(super) matched: Vec<String>,
    /// Those that are compared with a constant fraction.
    pub(super) tested: Vec<String>,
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

/// The columns whose texts, and so whose collation, the value of an expression has.
fn origins(expr: &Expr) -> Vec<String> {
    let (mut open, mut found) = (vec![expr], Vec::new());
    while let Some(expr) = open.pop() {
        match expr {
            Expr::Nested(expr) | Expr::Trim { expr, .. } | Expr::Substring { expr, .. } => {
                open.push(expr);
            }
            Expr::BinaryOp {
                left,
                op: BinaryOperator::StringConcat,
                right,
            } => open.extend([&**left, right]),
            Expr::Tuple(parts) => open.extend(parts),
            Expr::Case {
                conditions,
                else_result,
                ..
            } => {
                open.extend(conditions.iter().map(|it| &it.result));
                open.extend(else_result.as_deref());
            }
            Expr::Function(call) => {
                let name = call.name.to_string().to_lowercase();
                if TEXT_FUNCTIONS.split(' ').any(|it| it == name) {
                    open.extend(arguments(call));
                }
            }
            other => found.extend(column(other)),
        }
    }
    found
}

fn arguments(call: &Function) -> Vec<&Expr> {
    let FunctionArguments::List(list) = &call.args else {
        return Vec::new();
    };
    Vec::from_iter(list.args.iter().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    }))
}

/// The origins of a key in `GROUP BY` or `ORDER BY`, which can be the position of an item.
fn key_origins(key: &Expr, items: &[SelectItem]) -> Vec<String> {
    let position = key.to_string().parse::<usize>().ok();
    match position.and_then(|it| items.get(it.checked_sub(1)?)) {
        Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => {
            origins(expr)
        }
        _ => origins(key),
    }
}

/// A subquery is left out, because it has select items of its own.
fn direct_inputs(select: &Select) -> impl Iterator<Item = String> {
    let joined = select.from.iter().flat_map(|it| &it.joins);
    let first = select.from.iter().map(|it| &it.relation);
    (first.chain(joined.map(|it| &it.relation))).filter_map(|input| match input {
        TableFactor::Table {
            name, args: None, ..
        } => name.0.last()?.as_ident().cloned().map(normal),
        TableFactor::Derived { .. } => None,
        _ => Some(String::new()),
    })
}

impl Uses {
    pub(super) fn of(query: &Query) -> Self {
        let mut uses = Self::default();
        let _ = walk::visit(query, &mut uses);
        uses
    }

    pub(super) fn has_wildcard_on(&self, input: &str) -> bool {
        self.starred.iter().any(|it| input.ends_with(it))
    }

    fn order(&mut self, expr: &Expr) {
        self.ordered.extend(origins(expr));
    }

    fn match_on(&mut self, expr: &Expr) {
        self.matched.extend(origins(expr));
    }

    fn note_call(&mut self, call: &Function) {
        let (name, mut keys) = (
            call.name.to_string().to_lowercase(),
            Vec::from_iter(&call.within_group),
        );
        let mut is_matching = MATCHING_FUNCTIONS.contains(&&*name);
        if let Some(WindowType::WindowSpec(window)) = &call.over {
            keys.extend(&window.order_by);
            window.partition_by.iter().for_each(|it| self.match_on(it));
        }
        if let FunctionArguments::List(list) = &call.args {
            is_matching |= list.duplicate_treatment.is_some();
            for clause in &list.clauses {
                if let FunctionArgumentClause::OrderBy(own) = clause {
                    keys.extend(own);
                }
            }
        }
        keys.iter().for_each(|it| self.order(&it.expr));
        for argument in arguments(call) {
            if ORDERING_FUNCTIONS.contains(&&*name) {
                self.order(argument);
            } else if is_matching {
                self.match_on(argument);
            }
        }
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
                self.starred.extend(direct_inputs(select));
                continue;
            };
            if has_all_keys {
                self.match_on(expr);
            }
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                let alias = normal(alias.clone());
                match expr {
                    Expr::Cast { .. } => self.casts.push(alias),
                    _ => self
                        .aliases
                        .extend(origins(expr).into_iter().map(|it| (it, alias.clone()))),
                }
            }
        }
        if let GroupByExpr::Expressions(keys, _) = &select.group_by {
            for key in keys {
                self.matched.extend(key_origins(key, &select.projection));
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
                self.ordered.extend(key_origins(&key.expr, items));
            }
        }
        Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        self.named.extend(column(expr));
        if let Expr::BinaryOp {
            left,
            op: Eq | NotEq | Gt | GtEq | Lt | LtEq,
            right,
        } = expr
        {
            for (one, other) in [(left, right), (right, left)] {
                let is_fraction =
                    matches!(**other, Expr::Value(_)) && other.to_string().contains('.');
                self.tested.extend(column(one).filter(|_| is_fraction));
            }
        }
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
            Expr::Position { r#in, .. } => self.match_on(r#in),
            Expr::Function(call) => self.note_call(call),
            _ => {}
        }
        Continue(())
    }
}
