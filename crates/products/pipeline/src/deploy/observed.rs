//! The state of a cluster, as far as one pipeline's plan depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use mainstem_monitor::alerts::RuleDefinition;
use mainstem_schema::SchemaType;
use mainstem_sql::{Defined, ReplacedInputs};

use super::manifest::{Applied, Properties};
use super::plan::Group;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Observed {
    pub pipelines: BTreeMap<String, Applied>,
    pub topics: BTreeMap<String, ObservedTopic>,
    pub subjects: BTreeMap<String, ObservedSubject>,
    /// All definitions, in the order of their creation.
    pub definitions: Vec<Defined>,
    /// Where the relative paths of each sink start.
    pub sink_directories: BTreeMap<String, PathBuf>,
    /// The sinks whose targets still have rows from before a replacement.
    pub following_sinks: Vec<String>,
    /// The same for the sinks that the plan creates.
    pub directory: PathBuf,
    /// The jobs that have a state topic or committed offsets.
    pub job_states: BTreeSet<String>,
    pub replaced_inputs: ReplacedInputs,
    /// The sources that only gain columns, and whose readers can go on. The flag is true if no record can have the new fields yet.
    pub extended: Vec<(String, bool)>,
    /// The changed definitions that SQL can replace.
    pub groups: Vec<Group>,
    pub connectors: BTreeMap<String, Properties>,
    pub alerts: BTreeMap<String, RuleDefinition>,
    /// True for Apache Kafka.
    pub lacks_contracts: bool,
    pub lacks_workers: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ObservedTopic {
    pub partitions: i32,
    /// The values that the topic sets itself.
    pub configs: Properties,
    /// The cluster's values for the other properties.
    pub defaults: Properties,
    pub has_records: bool,
    /// The offsets before the starts of its partitions.
    pub expired: i64,
    /// The groups with committed offsets, except those of SQL jobs.
    pub groups: BTreeSet<String>,
}

impl ObservedTopic {
    pub fn value(&self, property: &str) -> Option<&str> {
        self.configs
            .get(property)
            .or(self.defaults.get(property))
            .map(String::as_str)
    }

    pub fn has_policy(&self, policy: &str) -> bool {
        self.value("cleanup.policy")
            .unwrap_or("delete")
            .contains(policy)
    }
}

/// A subject with its latest version.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ObservedSubject {
    pub version: i32,
    pub kind: SchemaType,
    pub text: String,
    pub compatibility: String,
    /// The version that equals the pipeline's schema.
    pub matching: Option<i32>,
    /// Why the registry would reject the pipeline's schema at the current level.
    pub objections: Vec<String>,
}
