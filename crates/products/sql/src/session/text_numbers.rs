//! Warns of a query that orders decimals or enums as text. A decimal without a precision, or with too many digits, is TEXT in an undeclared topic.

use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, OrderByKind, Query,
    SelectItem, Visitor, WindowType,
};
use mainstem_dialect::computed::parse;
use mainstem_rows::schema::{ColumnType, identifier};
use mainstem_syntax::statement::{Statement, normal, relations};
use mainstem_syntax::walk;

use crate::catalog::definitions::Catalog;

const ORDERING_FUNCTIONS: [&str; 4] = ["min", "max", "least", "greatest"];

/// The warnings for a query of these names, and for the views that they come from.
pub(super) fn warnings(catalog: &Catalog, names: &[&str], query: Option<&Query>) -> Vec<String> {
    let origins = catalog.origins(names.iter().copied().map(str::to_owned));
    // Each name that a decimal has, with its source and its column there.
    let mut decimals = Vec::new();
    for (source, definition) in origins.iter().filter_map(|it| Some((it, catalog.get(it)?))) {
        let columns = definition.text_numbers.iter().chain(&definition.enums);
        decimals.extend(columns.map(|column| (column.clone(), source, column)));
    }
    if decimals.is_empty() {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    let mut check = |reader: &str, query: &Query| {
        let mut uses = Uses::default();
        let _ = walk::visit(query, &mut uses);
        let inputs = relations(query);
        let inputs = inputs
            .iter()
            .filter_map(|it| catalog.get(&it.text)?.schema.as_ref());
        let columns = Vec::from_iter(inputs.flat_map(|it| &it.columns));
        for (name, source, column) in decimals.clone() {
            let mut texts = columns
                .iter()
                .filter(|it| it.column_type == ColumnType::Text);
            if !texts.any(|it| it.name == name) || uses.casts.contains(&name) {
                continue;
            }
            let aliases = uses.aliases.iter().filter(|it| it.0 == name);
            let aliases = Vec::from_iter(aliases.map(|it| &it.1));
            let warning = warning(catalog, reader, source, column);
            let is_ordered = uses
                .ordered
                .iter()
                .any(|it| *it == name || aliases.contains(&it));
            if is_ordered && !warnings.contains(&warning) {
                warnings.push(warning);
            }
            decimals.extend(aliases.into_iter().map(|it| (it.clone(), source, column)));
        }
    };
    for (name, job) in catalog.writers_first(&origins) {
        let parsed = parse(&job.statement).ok().and_then(|mut it| it.pop());
        if let Some(Statement::CreateView { query, .. } | Statement::Insert { query, .. }) =
            parsed.map(|it| it.statement)
        {
            check(name, &query);
        }
    }
    if let Some(query) = query {
        check("the query", query);
    }
    warnings
}

fn warning(catalog: &Catalog, reader: &str, source: &str, column: &String) -> String {
    let name = identifier(source);
    let kind = match catalog
        .get(source)
        .is_some_and(|it| it.enums.contains(column))
    {
        true => "an enum; write its order with CASE".to_owned(),
        false => format!("a decimal; cast it to NUMERIC, or declare the topic: SHOW CREATE {name}"),
    };
    format!("{reader} compares column {column:?} of {name} as TEXT, although it is {kind}")
}

/// What a query does with the names of columns.
#[derive(Default)]
struct Uses {
    ordered: Vec<String>,
    /// A column, and another name for it.
    aliases: Vec<(String, String)>,
    /// The aliases of casts. They hide the columns of those names.
    casts: Vec<String>,
}

fn column(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Identifier(name) => Some(normal(name.clone())),
        Expr::CompoundIdentifier(parts) => parts.last().cloned().map(normal),
        Expr::Nested(inner) => column(inner),
        _ => None,
    }
}

impl Uses {
    fn order(&mut self, expr: &Expr) {
        self.ordered.extend(column(expr));
    }
}

impl Visitor for Uses {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let items = query.body.as_select().map_or(&[][..], |it| &it.projection);
        for item in items {
            if let SelectItem::ExprWithAlias { expr, alias } = item {
                let alias = normal(alias.clone());
                match expr {
                    Expr::Cast { .. } => self.casts.push(alias),
                    _ => self.aliases.extend(column(expr).map(|it| (it, alias))),
                }
            }
        }
        if let Some(OrderByKind::Expressions(keys)) = query.order_by.as_ref().map(|it| &it.kind) {
            for key in keys {
                let position = key.expr.to_string().parse::<usize>().ok();
                match position.and_then(|it| items.get(it.checked_sub(1)?)) {
                    Some(
                        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. },
                    ) => self.order(expr),
                    _ => self.order(&key.expr),
                }
            }
        }
        Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        use BinaryOperator::{Gt, GtEq, Lt, LtEq};
        match expr {
            Expr::BinaryOp {
                left,
                op: Gt | GtEq | Lt | LtEq,
                right,
            } => {
                self.order(left);
                self.order(right);
            }
            Expr::Between { expr, .. } => self.order(expr),
            Expr::Function(call) => {
                if let Some(WindowType::WindowSpec(window)) = &call.over {
                    window.order_by.iter().for_each(|it| self.order(&it.expr));
                }
                if let FunctionArguments::List(list) = &call.args
                    && ORDERING_FUNCTIONS.contains(&&*call.name.to_string().to_lowercase())
                {
                    for argument in &list.args {
                        if let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument {
                            self.order(expr);
                        }
                    }
                }
            }
            _ => {}
        }
        Continue(())
    }
}
