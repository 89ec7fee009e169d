//! Refuses patterns of times that have no field, such as PostgreSQL's `YYYY-MM-DD`. `to_char` would return them as they are.
//!
//! The error proposes a pattern of `strftime`. Nothing is translated silently, because dialects disagree: `mm` is a month or a minute.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;
use datafusion::prelude::SessionContext;

use crate::error::SqlError;
use crate::limits::CAUSE_BYTES_MAX;

/// All their arguments but the first are patterns.
const FUNCTIONS: &str = "to_char to_date to_time to_unixtime to_timestamp to_timestamp_seconds \
    to_timestamp_millis to_timestamp_micros to_timestamp_nanos";

/// Fields of PostgreSQL and Java, in upper case. The first one that fits counts.
const FIELDS: [(&str, &str); 25] = [
    ("YYYY", "%Y"),
    ("YY", "%y"),
    ("IYYY", "%G"),
    ("IW", "%V"),
    ("MONTH", "%B"),
    ("MMMM", "%B"),
    ("MON", "%b"),
    ("MMM", "%b"),
    (":MM", ":%M"),
    ("MM", "%m"),
    ("DAY", "%A"),
    ("DY", "%a"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%H"),
    ("MI", "%M"),
    ("SS", "%S"),
    ("MS", "%3f"),
    ("US", "%6f"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("FM", ""),
    ("\"T\"", "T"),
];

pub(crate) fn install(context: &SessionContext) {
    context.add_analyzer_rule(Arc::new(CheckTimePatterns));
}

#[derive(Debug)]
struct CheckTimePatterns;

impl AnalyzerRule for CheckTimePatterns {
    fn name(&self) -> &str {
        "check_time_patterns"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.apply_with_subqueries(|node| node.apply_expressions(|expr| expr.apply(check)))?;
        Ok(plan)
    }
}

fn check(expr: &Expr) -> Result<TreeNodeRecursion> {
    if let Expr::ScalarFunction(call) = expr
        && FUNCTIONS.split(' ').any(|name| name == call.name())
        && let Some(pattern) = call.args.iter().skip(1).find_map(without_field)
    {
        let message = format!(
            "{} takes the patterns of strftime, whose fields start with %",
            call.name()
        );
        let hint = match translated(pattern) {
            Some(meant) => format!("write '{meant}' instead of '{pattern}'"),
            None => "for example: '%Y-%m-%d %H:%M:%S'".to_owned(),
        };
        let error = SqlError::new(message).hint(hint);
        return Err(DataFusionError::External(Box::new(error)));
    }
    Ok(TreeNodeRecursion::Continue)
}

fn without_field(argument: &Expr) -> Option<&str> {
    let pattern = argument.as_literal()?.try_as_str()??;
    (!pattern.contains('%')).then_some(pattern)
}

/// `None` if a part of the pattern is unknown.
fn translated(pattern: &str) -> Option<String> {
    if !(1..=CAUSE_BYTES_MAX).contains(&pattern.len()) {
        return None;
    }
    let upper = pattern.to_ascii_uppercase();
    let (mut rest, mut meant) = (upper.as_str(), String::new());
    while !rest.is_empty() {
        let field = FIELDS.iter().find(|(name, _)| rest.starts_with(name));
        let separator = || {
            let first = rest.get(..1).filter(|first| " -/:.,_".contains(first))?;
            Some((first, first))
        };
        let (name, field) = field.copied().or_else(separator)?;
        meant += field;
        rest = rest.strip_prefix(name)?;
    }
    Some(meant)
}

#[cfg(test)]
mod tests {
    use super::translated;

    #[test]
    fn only_patterns_of_known_fields_get_a_proposal() {
        for (pattern, meant) in [
            ("YYYY-MM-DD HH24:MI:SS.MS", Some("%Y-%m-%d %H:%M:%S.%3f")),
            ("yyyy-MM-dd HH:mm:ss", Some("%Y-%m-%d %H:%M:%S")),
            ("FMDay, DD Mon YY", Some("%A, %d %b %y")),
            ("YYYY-J", None),
            ("é", None),
            ("", None),
        ] {
            assert_eq!(translated(pattern).as_deref(), meant, "{pattern}");
        }
    }
}
