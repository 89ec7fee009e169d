//! Decides whether a view corrects its windows. If it doesn't, it waits for a quiet partition.
//!
//! A window that can be corrected is planned like one with `EMIT CHANGES`, so the result is a TABLE. That must not change what the rest of the
//! query means or stores. So the view is planned with final windows first, and keeps that plan unless the other one is as simple.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast;
use mainstem_dialect::meaning::Edition;
use mainstem_jobs::IdlePartitions;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Emit;
use mainstem_views::planned::ViewPlan;
use mainstem_views::stage::Stage;

use super::walk::Walker;
use super::{Rules, plan_now};

pub(super) fn plan(
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    rules: Rules,
) -> Result<ViewPlan, SqlError> {
    let once = plan_now(query, topics, rules.clone(), true)?;
    if rules.edition < Edition::Correcting || Emit::of(query).is_some() || !may_wait(&once) {
        return Ok(once);
    }
    let rules = Rules {
        corrects: true,
        ..rules
    };
    Ok(match plan_now(query, topics, rules, true) {
        Ok(plan) if is_simple(&plan) => ViewPlan {
            edition: Edition::Correcting,
            ..plan
        },
        _ => once,
    })
}

/// True if its result is closed windows with a key, and a quiet partition would hold them back.
fn may_wait(plan: &ViewPlan) -> bool {
    let pipeline = &plan.pipeline;
    let mut timed = pipeline.sources.iter().filter(|it| it.is_timed);
    // With corrections, each row would be copied into all its windows.
    let cumulates = |it: &Stage| matches!(it, Stage::Cumulated(_));
    plan.closed.as_ref().is_some_and(|it| !it.key.is_empty())
        && timed.any(|it| it.schema.closed.is_none())
        && !pipeline.uses_wall_clock()
        && !pipeline.stages.iter().any(cumulates)
}

/// True if no stage waits, and nothing stores a window after it has closed.
fn is_simple(plan: &ViewPlan) -> bool {
    let pipeline = &plan.pipeline;
    let stages = pipeline.stages.iter();
    let mut last = stages.skip_while(|it| !matches!(it, Stage::Windowed(_)));
    pipeline.corrects()
        && pipeline.idle_partitions() == IdlePartitions::Kept
        && plan.missing_key.is_none()
        && last.all(|it| matches!(it, Stage::Windowed(_) | Stage::Rows(_)))
}

impl Walker {
    /// Names the remedy if a query that reads corrected windows is refused.
    pub(super) fn blame(
        &self,
        error: SqlError,
        topics: &BTreeMap<String, TopicSchema>,
    ) -> SqlError {
        let mut names = self.relations.iter().map(|it| &it.name);
        match names.find(|name| topics.get(*name).is_some_and(|it| it.has_corrections)) {
            Some(name) => error.hint(format!(
                "{name} corrects its windows, so it is a TABLE; for rows that never change, end its query with EMIT FINAL"
            )),
            None => error,
        }
    }
}
