//! Decides whether the next version of a view can start with the state of the old one. Pure.
//!
//! It can if both end with a `GROUP BY` over the same rows, and the stored groups have every total that the new one needs.

use mainstem_dialect::meaning::Edition;
use mainstem_syntax::statement::names_system_column;
use mainstem_views::body::ViewBody;
use mainstem_views::pipeline::QueryInput;
use mainstem_views::stage::Stage;

use super::rebuild::{Step, has_same_columns};
use crate::catalog::definitions::Catalog;
use crate::jobs::subject::Subject;

/// `before` is the catalog of the old version.
pub(crate) fn is_possible(step: &Step, before: &Catalog) -> bool {
    let (old, new) = (&step.old, &step.new);
    let is_ours = !old.is_on_flink() && !new.is_on_flink();
    let Some(stored) = old.query() else {
        return false;
    };
    let has_state = old.waits_for().is_none() && stored.edition != Edition::DataFusion;
    let Some(query) = step.query.as_ref().filter(|_| is_ours && has_state) else {
        return false;
    };
    let Ok(view) = Subject::of((&step.name, old), before).and_then(Subject::into_view) else {
        return false;
    };
    let reads_same_keys = !stored.has_raw_keys || !names_system_column(&view.query);
    reads_same_keys
        && view
            .plan()
            .is_ok_and(|(body, _)| has_same_groups(&body, &query.body))
}

fn has_same_groups(old: &ViewBody, new: &ViewBody) -> bool {
    let (was, now) = (&old.pipeline, &new.pipeline);
    let (Some((stored, count)), Some((needed, own))) = (was.last_aggregate(), now.last_aggregate())
    else {
        return false;
    };
    // The stages before the aggregate rest while it writes its rows, so they would miss a change of the time.
    let is_timeless = !now.uses_time() && !now.ticks() && now.processing.is_none();
    let is_same = |(old, new): (&Stage, &Stage)| {
        use Stage::{Aggregate, Dedupe, Distinct, Keyed, Lookup, Rows};
        match (old, new) {
            (Aggregate(old), Aggregate(new)) => old.calls == new.calls,
            // The plans, `EXPLAIN` and the layout together have all that decides the result of these.
            _ => matches!(
                new,
                Rows(_) | Keyed(_) | Lookup(_) | Dedupe(_) | Distinct(_)
            ),
        }
    };
    let earlier = count - was.sources.len();
    let earlier_stores = |layout: &str| {
        layout
            .trim_end()
            .rsplit_once('\n')
            .map(|it| it.0.to_owned())
    };
    let mut sources = was.sources.iter().zip(&now.sources);
    count == own
        && is_timeless
        && old.dedupe_within == new.dedupe_within
        && was.stages[..earlier].iter().zip(&now.stages).all(is_same)
        && Some(&was.plans[..earlier]) == now.plans.get(..earlier)
        && sources.all(|(was, now)| reads_same(was, now))
        && old.explain()[..count] == new.explain()[..count]
        && earlier_stores(&was.layout) == earlier_stores(&now.layout)
        && needed.can_follow(stored)
}

fn reads_same(old: &QueryInput, new: &QueryInput) -> bool {
    (old.schema == new.schema || old.schema.only_gains(&new.schema)) && has_same_columns(old, new)
}
