//! A view that Flink tries before it is defined. Pure.

use std::collections::BTreeMap;

use mainstem_access::own_names::PREFIX;
use mainstem_rows::schema::TopicSchema;
use serde::{Deserialize, Serialize};

use super::Definition;

/// A planned view on Flink, with the columns of its inputs. It needs no stored definition of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlinkTrial {
    pub(crate) view: String,
    pub(crate) definition: Definition,
    pub(crate) inputs: BTreeMap<String, TopicSchema>,
}

/// The job of a trial, and its topics.
pub(crate) struct TrialNames {
    pub(crate) job: String,
    pub(crate) rows: String,
    pub(crate) dead_letters: String,
    /// A number follows it in the topic of each input.
    input_prefix: String,
}

impl TrialNames {
    pub(crate) fn of(owner: &str) -> Self {
        Self::of_job(&format!("{owner}.trial"))
    }

    pub(crate) fn of_job(job: &str) -> Self {
        Self {
            job: job.to_owned(),
            rows: format!("{PREFIX}{job}.rows"),
            dead_letters: format!("{PREFIX}{job}.dlq"),
            input_prefix: format!("{PREFIX}{job}.input-"),
        }
    }

    pub(crate) fn input(&self, at: usize) -> String {
        format!("{}{at}", self.input_prefix)
    }

    /// True for the topics of its inputs and its DLQ.
    pub(crate) fn is_side_topic(&self, topic: &str) -> bool {
        let number = topic.strip_prefix(&self.input_prefix);
        topic == self.dead_letters || number.is_some_and(|it| it.parse::<usize>().is_ok())
    }
}
