//! Warns of syntax that means something else in PostgreSQL. It often does no harm, so it isn't refused.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{Distinct, Query, Select, TableFactor, Visitor};
use mainstem_syntax::walk;

const LOST_ORDER: &str = "the ORDER BY of a subquery or CTE without LIMIT has no effect; put it in the outer query, in OVER (...), or in the aggregate: string_agg(x, ',' ORDER BY y)";

pub fn syntax_warnings(query: &Query) -> Vec<String> {
    let mut warnings = SyntaxWarnings::default();
    let _ = walk::visit(query, &mut warnings);
    warnings.0.into_iter().collect()
}

#[derive(Default)]
struct SyntaxWarnings(BTreeSet<String>);

impl SyntaxWarnings {
    fn check_order(&mut self, inner: &Query) {
        let chooses = |select: &Select| matches!(select.distinct, Some(Distinct::On(_)));
        let is_used = inner.limit_clause.is_some() || inner.body.as_select().is_some_and(chooses);
        if inner.order_by.is_some() && !is_used {
            self.0.insert(LOST_ORDER.to_owned());
        }
    }
}

impl Visitor for SyntaxWarnings {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.check_order(&cte.query);
        }
        Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { subquery, .. } = table {
            self.check_order(subquery);
        }
        Continue(())
    }
}
