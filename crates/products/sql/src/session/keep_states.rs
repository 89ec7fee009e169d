//! Decides which views of a replacement continue with their states.
//!
//! A view whose input has lost records does so whenever it can. Another does so if a backfill would give the same rows, and no backfill prolongs its pause.

use std::collections::BTreeMap;

use mainstem_client::Cluster;
use mainstem_syntax::error::SqlError;

use super::beside::{is_built, losses, new_rows};
use super::output::has_records;
use crate::catalog::definitions::Catalog;
use crate::define::kept_state;
use crate::define::rebuild::{StateUse, Step};
use crate::jobs::report::{JobReport, JobState, read_reports, replaced_inputs};

pub(super) async fn keep_states(
    cluster: &Cluster,
    steps: &mut [Step],
    all: &Catalog,
) -> Result<(), SqlError> {
    let replaced = replaced_inputs(cluster).await?;
    let reports = read_reports(cluster, &mut None).await?;
    let mut has_backfill = false;
    for at in 0..steps.len() {
        let step = &steps[at];
        let inputs = step.new.reads.iter();
        let inputs = inputs.filter_map(|it| new_rows(it, steps, all));
        let are_built = Vec::from_iter(inputs.map(|it| is_built(&it.topic, steps)));
        if step.query.is_none() || !are_built.contains(&false) {
            continue;
        }
        let has_lost = async || {
            let losses = losses(cluster, step, (steps, all), &replaced).await;
            losses.map(|it| !it.is_empty())
        };
        steps[at].state = if are_built.contains(&true) || !kept_state::is_possible(step, all) {
            StateUse::None
        } else if has_lost().await? {
            StateUse::SavesRows
        } else if equals_backfill(step, &reports)
            && !has_records(cluster, &step.old.dead_letters).await?
        {
            StateUse::SavesWork
        } else {
            StateUse::None
        };
        has_backfill |= !steps[at].keeps_state();
    }
    for step in steps.iter_mut().filter(|_| has_backfill) {
        if step.state == StateUse::SavesWork {
            step.state = StateUse::None;
        }
    }
    Ok(())
}

/// True if the old version has the state that the new one would compute. Users also replace a view to get rid of its problems.
fn equals_backfill(step: &Step, reports: &BTreeMap<String, JobReport>) -> bool {
    let (old, new) = (&step.old, &step.new);
    let is_healthy = |it: &JobReport| {
        (it.run, it.state) == (old.run(), JobState::Running)
            && it.problems.is_empty()
            && it.dead_letters.values().all(|count| *count == 0)
    };
    reports.get(&step.name).is_some_and(is_healthy)
        && (step.query.as_ref()).is_some_and(|it| it.body.is_timeless())
        && old.query().map(|it| (it.edition, &it.conventions))
            == new.query().map(|it| (it.edition, &it.conventions))
        && (old.functions(), old.heirs()) == (new.functions(), new.heirs())
}
