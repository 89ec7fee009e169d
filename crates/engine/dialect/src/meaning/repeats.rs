//! Syntax whose result must not depend on chance: the order of a `DISTINCT` aggregate, and a CTE with random values that is read twice.

use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::sql::sqlparser::ast::{
    DuplicateTreatment, Expr, FunctionArgumentClause, FunctionArguments, OrderByExpr,
    OrderByOptions, Query, VisitorMut,
};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{arguments_of, normal};
use mainstem_syntax::walk;

const RANDOM: [&str; 4] = ["random", "rand", "uuid", "gen_random_uuid"];

struct Corrector;

pub(super) fn correct(query: &mut Query) -> Result<(), SqlError> {
    walk::visit_mut(query, &mut Corrector)
        .break_value()
        .map_or(Ok(()), Err)
}

impl VisitorMut for Corrector {
    type Break = SqlError;

    /// DataFusion computes a CTE for each use, so each would get other values.
    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<SqlError> {
        let mut random = Vec::new();
        for cte in query
            .with
            .iter()
            .filter(|it| !it.recursive)
            .flat_map(|it| &it.cte_tables)
        {
            if calls_random(&cte.query) || random.iter().any(|it: &String| uses(&cte.query, it) > 0)
            {
                random.push(normal(cte.alias.name.clone()));
            }
        }
        match random.iter().find(|it| uses(query, it) > 1) {
            Some(name) => Break(
                SqlError::new(format!(
                    "{name} has random values, so a query can read it only once"
                ))
                .hint("store its rows first: CREATE TABLE ... AS SELECT ..."),
            ),
            None => Continue(()),
        }
    }

    /// PostgreSQL finds the distinct values by sorting them.
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        if let Expr::Function(call) = expr
            && let name = call.name.to_string().to_lowercase()
            && matches!(&*name, "string_agg" | "array_agg")
            && call.over.is_none()
            && call.within_group.is_empty()
            && let Some(value) = arguments_of(call).first().map(|it| (*it).clone())
            && let FunctionArguments::List(list) = &mut call.args
            && list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
            && list.clauses.is_empty()
        {
            list.clauses
                .push(FunctionArgumentClause::OrderBy(vec![OrderByExpr {
                    expr: value,
                    options: OrderByOptions::default(),
                    with_fill: None,
                }]));
        }
        Continue(())
    }
}

fn calls_random(query: &Query) -> bool {
    let found = walk::expressions(query, |expr| match expr {
        Expr::Function(call) if RANDOM.contains(&&*call.name.to_string().to_lowercase()) => {
            Break(())
        }
        _ => Continue(()),
    });
    found.is_break()
}

fn uses(query: &Query, table: &str) -> usize {
    let mut count = 0;
    let _: ControlFlow<()> = walk::relations(query, |name| {
        let only = name
            .0
            .first()
            .filter(|_| name.0.len() == 1)
            .and_then(|it| it.as_ident());
        count += usize::from(only.is_some_and(|it| normal(it.clone()) == table));
        Continue(())
    });
    count
}
