//! A connector's configuration, checked and taken apart: the connector, its converters and transforms, and its handling of errors.
//!
//! Invariant: validation and tasks use the same [`check()`], so what is valid also starts.

mod check;
pub(crate) mod classes;
pub(crate) mod options;
pub(crate) mod secrets;

use mainstem_access::{Denied, Operation, Permissions, Resource};
use mainstem_plugin::{
    Config, Connector, Converter, Direction, Files, InvalidOption, Part, Plugin, Predicate,
    Transform,
};
use mainstem_protocol::Str;
use mainstem_stdx::Secret;
use regex::Regex;

use crate::limits::TASKS_MAX;
pub(crate) use check::{Section, check};
use classes::Connectors;
use secrets::{Secrets, Variables};

/// How the default name of a dead-letter topic starts.
const LETTERS_PREFIX: &str = "connect-dlq.";

/// The transforms of a source that `reconcile` follows.
pub(crate) const ROUTER: &str = "org.apache.kafka.connect.transforms.RegexRouter";
const UNWRAP: &str = "io.debezium.transforms.ExtractNewRecordState";

/// What a worker offers to connectors.
#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) connectors: Connectors,
    pub(crate) files: Files,
    pub(crate) variables: Variables,
    /// The default of `schema.registry.url`. For a task, it contains the owner's pass.
    pub(crate) registry_url: Option<Secret>,
}

/// A valid configuration.
pub(crate) struct Plan {
    pub(crate) connector: &'static Connector,
    /// The connector's own options.
    pub(crate) config: Config,
    /// [`options::COMMON`].
    pub(crate) common: Config,
    /// [`options::ERRORS`].
    pub(crate) errors: Config,
    /// [`options::SINK`] or [`options::SOURCE`].
    pub(crate) transport: Config,
    /// `topics.regex` of a sink.
    pub(crate) pattern: Option<Regex>,
    pub(crate) key: Chosen<dyn Converter>,
    pub(crate) value: Chosen<dyn Converter>,
    pub(crate) header: Chosen<dyn Converter>,
    pub(crate) transforms: Vec<Step>,
    pub(crate) secrets: Secrets,
}

/// A transform, and when it applies.
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) transform: Chosen<dyn Transform>,
    pub(crate) predicate: Option<Chosen<dyn Predicate>>,
    pub(crate) is_negated: bool,
}

impl Step {
    /// The option with which `ExtractNewRecordState` leaves no trace of a delete.
    fn dropping_option(&self) -> Option<&'static str> {
        const MODE: &str = "delete.tombstone.handling.mode";
        if self.transform.plugin.class != UNWRAP {
            return None;
        }
        // These count only without the first.
        let [deletes, tombstones] = ["delete.handling.mode", "drop.tombstones"];
        match [MODE, deletes, tombstones].map(|name| self.transform.config.text(name)) {
            ["drop", _, _] => Some(MODE),
            ["", "drop", "" | "true"] => Some(deletes),
            ["", "", "true"] => Some(tombstones),
            _ => None,
        }
    }
}

/// A plugin with its options.
pub(crate) struct Chosen<T: ?Sized + 'static> {
    pub(crate) plugin: &'static Plugin<T>,
    config: Config,
    part: Part,
}

impl<T: ?Sized> Chosen<T> {
    pub(crate) fn build(&self) -> Result<Box<T>, InvalidOption> {
        (self.plugin.new)(&self.config, self.part)
    }
}

impl<T: ?Sized> Clone for Chosen<T> {
    fn clone(&self) -> Self {
        Self {
            config: self.config.clone(),
            ..*self
        }
    }
}

impl Plan {
    pub(crate) fn name(&self) -> &str {
        self.common.text("name")
    }

    pub(crate) fn tasks(&self) -> usize {
        let useful = (self.connector.tasks_max)(&self.config);
        useful
            .min(self.common.number("tasks.max"))
            .clamp(1, TASKS_MAX)
    }

    /// The path that ties the connector to a machine: that of its data, or else that of a secret.
    pub(crate) fn local_path(&self) -> Option<String> {
        (self.connector.local_path)(&self.config).or_else(|| self.secrets.file.clone())
    }

    /// See [`options::SQL_DISCARD`].
    pub(crate) fn discards(&self) -> bool {
        self.common.get(options::SQL_DISCARD).is_some()
    }

    /// True if its topics may need a repair. A recovery can leave a replication slot ahead of the offsets.
    pub(crate) fn may_drift(&self) -> bool {
        self.repairs_drift()
            || self
                .connector
                .options
                .iter()
                .any(|it| it.name == "slot.name")
    }

    pub(crate) fn repairs_drift(&self) -> bool {
        matches!(self.connector.direction, Direction::Source(_))
            && self.transport.boolean(options::AUTO_REPAIR)
    }

    pub(crate) fn tolerates_errors(&self) -> bool {
        self.errors.text("errors.tolerance") == "all"
    }

    /// The topic for bad records, if they are kept.
    pub(crate) fn dead_letters(&self) -> Option<Str> {
        let is_illegal = |letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter);
        match self.errors.get("errors.deadletterqueue.topic.name") {
            Some("") => None,
            Some(topic) => Some(Str::from(topic)),
            None => self.tolerates_errors().then(|| {
                format!("{LETTERS_PREFIX}{}", self.name().replace(is_illegal, "_")).into()
            }),
        }
    }

    /// True if this sink reads the topic. It never reads its own dead letters.
    pub(crate) fn reads(&self, topic: &str) -> bool {
        match &self.pattern {
            // A sink must not copy the rows that its own repair has saved.
            Some(_) if mainstem_jobs::reconcile::is_journal(topic) => false,
            Some(pattern) => {
                // Otherwise two sinks with broad patterns would pass a bad record back and forth until the disk is full.
                let is_meant =
                    !topic.starts_with(LETTERS_PREFIX) || pattern.as_str().contains("dlq");
                is_meant && pattern.is_match(topic) && self.dead_letters().as_deref() != Some(topic)
            }
            None => self.transport.list("topics").contains(&topic),
        }
    }

    /// Checks the rights that the configuration alone shows to be needed. Patterns and transforms decide on further topics later.
    pub(crate) fn permit(&self, rights: &Permissions) -> Result<(), Denied> {
        if matches!(self.connector.direction, Direction::Sink(_)) {
            for topic in self.transport.list("topics") {
                rights.require(Operation::Read, Resource::topic(topic))?;
            }
            rights.require(Operation::Read, Resource::group(&self.group()))?;
        }
        let letters = self.dead_letters();
        letters.map_or(Ok(()), |topic| {
            rights.require(Operation::Write, Resource::topic(&topic))
        })
    }

    /// The problem, if both connectors need something that only one may use.
    pub(crate) fn clash(&self, other: &Self) -> Option<InvalidOption> {
        let exclusive = self
            .connector
            .options
            .iter()
            .filter(|option| option.is_exclusive);
        let names: Vec<&str> = exclusive.map(|option| option.name).collect();
        // Without a value, each connector picks its own.
        let last = names
            .last()
            .filter(|last| self.config.get(last).is_some())?;
        let is_same = self.connector.class == other.connector.class
            && names
                .iter()
                .all(|name| self.config.get(name) == other.config.get(name));
        let message = format!(
            "connector {} has the same {}; choose another {last}",
            other.name(),
            names.join(", ")
        );
        is_same.then(|| InvalidOption::new(last, message))
    }

    /// The first transform of a source whose effect on a row `reconcile` can't repeat.
    pub(crate) fn opaque_transform(&self) -> Option<&'static str> {
        let is_followed = |step: &&Step| match step.transform.plugin.class {
            _ if step.predicate.is_some() => false,
            ROUTER => true,
            UNWRAP => {
                step.transform.config.text("add.fields.prefix") == "__"
                    && step.transform.config.text("route.by.field").is_empty()
            }
            _ => false,
        };
        let opaque = self.transforms.iter().find(|step| !is_followed(step))?;
        Some(opaque.transform.plugin.class)
    }

    /// The option with which a source leaves changes out on purpose.
    ///
    /// Truncates are skipped by default, and few users know that. So they count as differences.
    pub(crate) fn omitting_option(&self) -> Option<String> {
        let skipped = self.config.with_prefix("skipped.").remove("operations");
        let mut codes = skipped.iter().flat_map(|list| list.split(','));
        if codes.any(|code| matches!(code.trim(), "c" | "u" | "d")) {
            return Some("skipped.operations".to_owned());
        }
        self.transforms.iter().find_map(|step| {
            let option = step.dropping_option()?;
            Some(format!("transforms.{}.{option}", step.name))
        })
    }

    /// The consumer group of this sink.
    pub(crate) fn group(&self) -> Str {
        group(self.name(), self.transport.get(GROUP))
    }
}

/// The option that names the consumer group of a sink.
pub(crate) const GROUP: &str = "consumer.override.group.id";

pub(crate) fn group(connector: &str, chosen: Option<&str>) -> Str {
    chosen.map_or_else(|| format!("connect-{connector}").into(), Str::from)
}
