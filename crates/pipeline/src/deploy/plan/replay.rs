//! A job that is created again reads its input from the start. These checks find where that would lose or repeat rows.

use mainstem_sql::{Defined, Kind, TopicSchema};

use super::{Planner, Risk};
use crate::deploy::manifest::{ResourceKind, find, label, result_topic};

const NEW_VIEW: &str = "keep the view and add the new query under another name";

impl<'a> Planner<'a> {
    /// A fresh view starts with an empty topic, or its rows would be there twice.
    pub(super) fn remove_old_results(&mut self) {
        for view in &self.wanted.definitions {
            let Some(name) = result_topic(view).filter(|_| !self.keeps(&view.name)) else {
                continue;
            };
            let Some(topic) = self.cluster.topics.get(name) else {
                continue;
            };
            self.delete_topic(name)
                .push(format!("{} fills it again", label(view)));
            // Without results, a view can still have state, such as an open window.
            if topic.has_records || self.cluster.job_states.contains(&view.name) {
                for input in view
                    .reads
                    .iter()
                    .filter_map(|name| find(&self.wanted.definitions, name))
                {
                    if let Some(gap) = self.gap(input) {
                        self.plan.object(
                            Risk::DataLoss,
                            format!("{} can't be rebuilt in full: {gap}", label(view)),
                            NEW_VIEW,
                        );
                    }
                }
            }
            if !topic.has_records {
                continue;
            }
            if self.earlier().all(|old| result_topic(old) != Some(name)) {
                let cause = format!(
                    "topic {name} has records that {} would replace",
                    label(view)
                );
                self.plan
                    .object(Risk::DataLoss, cause, "give the view another topic");
            }

            for reader in self.applications(name) {
                self.plan.object(
                    Risk::Duplicates,
                    format!("{reader} would read all of topic {name} again"),
                    NEW_VIEW,
                );
            }
        }
    }

    /// Why an input no longer has all of its rows.
    fn gap(&self, input: &Defined) -> Option<String> {
        if input.kind == Kind::View && !self.keeps(&input.name) {
            return None; // checked on its own
        }
        let rows = input.schema.as_ref()?;
        let name = &rows.topic;
        match self.cluster.topics.get(name) {
            None if self.earlier_rows(Some(&input.name)).is_none() => None,
            None => Some(format!("topic {name} starts empty")),
            Some(topic) if topic.is_truncated && topic.has_policy("delete") => {
                Some(format!("records of topic {name} have expired"))
            }
            Some(topic) if topic.has_policy("compact") && !rows.is_table() => {
                Some(format!("topic {name} is compacted"))
            }
            Some(_) => None,
        }
    }

    pub(super) fn check_replay(&mut self, new: &Defined) {
        match new.kind {
            Kind::Insert => self.check_insert(new),
            Kind::Sink => self.check_sink(new),
            Kind::Source | Kind::Table | Kind::View => {}
        }
    }

    /// The target of an insert may have other writers, so its old rows stay.
    fn check_insert(&mut self, insert: &Defined) {
        let target = insert
            .writes
            .as_ref()
            .and_then(|name| find(&self.wanted.definitions, name));
        let Some(name) = target.and_then(Defined::topic) else {
            return;
        };
        let has_records = self
            .cluster
            .topics
            .get(name)
            .is_some_and(|topic| topic.has_records);
        let wrote_there = |old: &Defined| {
            self.earlier_rows(old.writes.as_ref())
                .is_some_and(|rows| rows.topic == name)
        };
        // A deleted pipeline leaves no record, so a new one may have run before.
        let may_have_run = self.applied.claims.is_empty()
            || self
                .earlier()
                .any(|old| wrote_there(old) && !self.keeps(&old.name));
        if has_records && may_have_run {
            let cause = format!(
                "{} starts from the beginning, and may repeat rows of topic {name}",
                label(insert)
            );
            self.plan
                .object(Risk::Duplicates, cause, "insert into a new topic");
        }
    }

    /// A sink stores its position next to its table, under its own name and for one topic.
    fn check_sink(&mut self, sink: &Defined) {
        let table = table_of(sink);
        let Some(old) = self
            .earlier()
            .find(|old| old.kind == Kind::Sink && table_of(old) == table)
        else {
            return;
        };
        let input = sink
            .reads
            .first()
            .and_then(|name| find(&self.wanted.definitions, name));
        let after = input.and_then(|input| input.schema.as_ref());
        let (Some(before), Some(after)) = (self.earlier_rows(old.reads.first()), after) else {
            return;
        };
        let is_replaced = before.topic != after.topic
            || self.deleted.contains(&after.topic)
            || !self.cluster.topics.contains_key(&after.topic);
        let (name, new_table) = (label(sink), "give the sink a new \"table\"");
        if old.name != sink.name {
            self.plan.object(
                Risk::Conflict,
                format!(
                    "{name} would copy the rows of {} into its table again",
                    label(old)
                ),
                format!("keep the name, or {new_table}"),
            );
        } else if !fits(before, after) {
            self.plan.object(
                Risk::Conflict,
                format!("the table of {name} has another key or other column types"),
                new_table,
            );
        } else if is_replaced
            && sink
                .option("refill")
                .is_some_and(|value| value.eq_ignore_ascii_case("true"))
        {
            self.plan
                .notes
                .push(format!("{name} empties its table and fills it again"));
        } else if is_replaced {
            let remedy = match sink.option("connector").as_deref() {
                Some("iceberg") => new_table.to_owned(),
                _ => format!("{new_table}, or \"refill: true\" to replace the rows"),
            };
            self.plan.object(
                Risk::Conflict,
                format!("the table of {name} has the old rows of {}", before.topic),
                remedy,
            );
        }
    }

    /// The pipeline's definitions before this plan. An interrupted apply may have removed some from the cluster.
    pub(super) fn earlier(&self) -> impl Iterator<Item = &'a Defined> {
        let existing = self
            .cluster
            .definitions
            .iter()
            .filter(|old| self.owns(ResourceKind::Definition, &old.name));
        existing.chain(&self.applied.last_finished().definitions)
    }

    fn earlier_rows(&self, name: Option<&String>) -> Option<&'a TopicSchema> {
        self.earlier()
            .find(|old| Some(&old.name) == name)?
            .schema
            .as_ref()
    }
}

/// Identifies the table that a sink writes.
fn table_of(sink: &Defined) -> ([Option<String>; 3], String) {
    (
        ["path", "url", "warehouse"].map(|name| sink.option(name)),
        sink.option("table").unwrap_or_else(|| sink.name.clone()),
    )
}

/// Whether a table for the old rows can hold the new ones. Sinks add columns, but don't change them.
fn fits(old: &TopicSchema, new: &TopicSchema) -> bool {
    let key = |rows: &TopicSchema| -> Vec<String> {
        rows.primary_key
            .iter()
            .filter_map(|at| Some(rows.columns.get(*at)?.name.clone()))
            .collect()
    };
    key(old) == key(new)
        && old.columns.iter().all(|old| {
            new.columns
                .iter()
                .all(|new| new.name != old.name || new.column_type == old.column_type)
        })
}
