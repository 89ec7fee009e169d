//! A sink's table outlives the sink. These checks find where a plan would repeat or delete its rows.

use mainstem_sql::{Defined, ObjectKind};

use super::{Planner, Risk};
use crate::deploy::manifest::{Manifest, ResourceKind, find, label};
use crate::deploy::observed::Observed;
use crate::deploy::writer::{Output, Writer};

const NEW_TABLE: &str = "give the sink a new \"table\"";

impl Planner<'_> {
    /// A sink stores its position next to its table, under its own name and for one topic.
    pub(super) fn check_sink(&mut self, sink: &Defined) {
        self.check_table_is_free(sink);
        // A replacement removes only the rows that the sink has written, so it needs no consent.
        if self.effect(&sink.name).is_some() {
            return;
        }
        let table = Output::of_sink(sink);
        let is_same = |old: &Defined| old.name == sink.name && Output::of_sink(old) == table;
        if self.cluster.following_sinks.contains(&sink.name)
            && self.cluster.definitions.iter().any(is_same)
        {
            let cause = format!(
                "{} hasn't got the rows of its changed view yet, and a new sink couldn't remove the old ones",
                label(sink)
            );
            let remedy = format!(
                "resume or restart it, and wait until SHOW JOBS shows no lag, or {NEW_TABLE}"
            );
            self.plan.object(Risk::Conflict, cause, remedy);
        } else if self.starts_over(sink) {
            self.check_new_start(sink);
        }
    }

    fn check_new_start(&mut self, sink: &Defined) {
        let table = Output::of_sink(sink);
        let Some(old) = self
            .earlier()
            .find(|old| old.kind == ObjectKind::Sink && Output::of_sink(old) == table)
        else {
            let comes_back = |old: &Writer| old.name == sink.name && old.output == table;
            // Its topic may have been replaced since.
            if refills(sink) && self.removed.iter().any(comes_back) {
                self.check_refill(sink);
            }
            return self.check_successor("sink", &sink.name, &table);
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
            || self.empties(&after.topic)
            || !self.cluster.topics.contains_key(&after.topic);
        let has_other_types =
            !before.has_room_for(after) || before.changed_types(after).next().is_some();
        let name = label(sink);
        if old.name != sink.name {
            self.plan.object(
                Risk::Conflict,
                format!(
                    "{name} would copy the rows of {} into its table again",
                    label(old)
                ),
                format!("keep the name, or {NEW_TABLE}"),
            );
        } else if has_other_types {
            // A new sink doesn't know which columns the old one has made, so it widens none.
            self.plan.object(
                Risk::Conflict,
                format!("the table of {name} has another key or other column types"),
                NEW_TABLE,
            );
        } else if is_replaced && refills(sink) {
            self.check_refill(sink);
        } else if is_replaced {
            let connector = sink.option("connector").map(|name| name.to_lowercase());
            let remedy = match connector.as_deref() {
                Some("sqlite" | "postgres" | "mysql" | "mariadb") => format!(
                    "{NEW_TABLE}, or replace all rows with \"refill: true\" and --allow-data-loss"
                ),
                Some("file") => "give the sink a new \"path\"".to_owned(),
                _ => NEW_TABLE.to_owned(),
            };
            let remedy = match old.text == sink.text {
                true => remedy,
                false => {
                    format!("apply the change of its input before that of the sink, or {remedy}")
                }
            };
            self.plan.object(
                Risk::Conflict,
                format!("the table of {name} has the old rows of {}", before.topic),
                remedy,
            );
        }
    }

    /// Only a worker reaches the database, so a plan can't know who wrote the rows of a table.
    fn check_refill(&mut self, sink: &Defined) {
        let name = label(sink);
        let cause = match self.gap_before(sink) {
            Some(gap) => {
                format!("{name} would empty its table, and can't refill it in full: {gap}")
            }
            None => format!(
                "{name} would delete all rows of its table, even those that it didn't write"
            ),
        };
        self.plan.object(Risk::DataLoss, cause, NEW_TABLE);
    }

    /// SQL refuses a second sink for a table, but only in the middle of the apply.
    fn check_table_is_free(&mut self, sink: &Defined) {
        let table = Output::resolved(sink, &self.cluster.directory);
        for other in &self.cluster.definitions {
            let Some(directory) = self.cluster.sink_directories.get(&other.name) else {
                continue;
            };
            if self.owns(ResourceKind::Definition, &other.name)
                || Output::resolved(other, directory) != table
            {
                continue;
            }
            let owner = self.other_owner(&ResourceKind::Definition.named(&other.name));
            let owner = owner.map(|owner| format!(" of pipeline {}", owner.manifest.name));
            let (name, other, owner) = (label(sink), label(other), owner.unwrap_or_default());
            let cause = format!("{other}{owner} writes to the table of {name} already");
            self.plan.object(Risk::Conflict, cause, NEW_TABLE);
        }
    }
}

/// True if the plan creates the topic of a sink with `refill`. Only a new sink refills, so the plan must replace it.
pub(super) fn needs_refill(sink: &Defined, wanted: &Manifest, cluster: &Observed) -> bool {
    let mut topics =
        (sink.reads.iter()).filter_map(|name| find(&wanted.definitions, name)?.topic());
    topics.any(|topic| wanted.topics.contains_key(topic) && !cluster.topics.contains_key(topic))
        && refills(sink)
}

fn refills(sink: &Defined) -> bool {
    sink.option("refill")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
}
