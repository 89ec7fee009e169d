//! A cluster in memory. It panics on a step that a real cluster would refuse, or that would mix old and new results.

use mainstem_client::ConfigChange;
use mainstem_sql::Defined;

use crate::deploy::manifest::{Applied, Manifest, ResourceKind, find, result_topic, subject};
use crate::deploy::observed::{Observed, ObservedTopic};
use crate::deploy::plan::{Goal, Plan};
use crate::deploy::step::{Operation, Step};
use crate::load::tests::load;

impl Observed {
    pub(super) fn plan(&self, goal: Goal, wanted: &Manifest) -> Plan {
        let mut seen = self.clone();
        for (topic, schema) in &wanted.schemas {
            if let Some(found) = seen.subjects.get_mut(&subject(topic)) {
                found.matching = (found.text == schema.text).then_some(found.version);
            }
        }
        Plan::new(goal, wanted, &seen)
    }

    /// Records the intent and sends at most this many requests, two per step. Returns how many it has sent.
    pub(super) fn start(&mut self, plan: &Plan, requests: usize) -> usize {
        let applied = self.pipelines.entry(plan.pipeline.clone()).or_default();
        *applied = applied.clone().begin(plan.manifest.clone());
        let requests = requests.min(plan.steps.len() * 2);
        for at in 0..requests {
            match at % 2 {
                0 => self.begin_step(&plan.steps[at / 2]),
                _ => self.end_step(&plan.steps[at / 2]),
            }
        }
        requests
    }

    /// A change that doesn't come from the pipeline.
    pub(super) fn disturb(&mut self, event: &str) {
        let mut other = Manifest::empty("finance");
        match event.split(' ').collect::<Vec<_>>()[..] {
            ["empty", kind] => {
                *self = Self {
                    lacks_contracts: kind == "kafka",
                    lacks_workers: kind == "kafka",
                    ..Self::default()
                }
            }
            ["no", "record"] => self.pipelines.clear(),
            ["expire", topic] => self.topic(topic).expired = 100,
            ["clear", topic] => self.topic(topic).has_records = false,
            ["remove", topic] => drop(self.topics.remove(topic)),
            ["set", topic, property, value] => self
                .topic(topic)
                .configs
                .extend([(property.into(), value.into())]),
            ["group", "reads", topic] => self.topic(topic).groups.extend(["app".into()]),
            ["sink", "reads", "totals"] => {
                let sink = find(&self.definitions, "live").unwrap().clone();
                self.definitions.push(Defined {
                    name: "manual".into(),
                    ..sink
                });
            }
            ["finance", "copies", from, "to", to] => self.apply_finance(&format!(
                "topics: {{{to}: , {from}: {{external: true}}}}\n== f.sql
                CREATE SOURCE f_in (id BIGINT) WITH (topic = '{from}');
                CREATE SOURCE f_out (id BIGINT) WITH (topic = '{to}');
                INSERT INTO f_out SELECT id FROM f_in"
            )),
            ["finance", "fills", path, "from", directory] => {
                self.apply_finance(&format!(
                    "topics: {{f: }}\nsinks: {{books: {{from: f, connector: sqlite, path: {path}, table: live}}}}
== f.sql\nCREATE SOURCE f (id BIGINT)"
                ));
                self.directory = "/srv/shop".into();
                self.sink_directories
                    .insert("books".into(), directory.into());
            }
            ["finance", verb, name] => {
                other.external.insert(name.to_owned());
                let mut other = Applied::default().begin(other).finish();
                if verb == "owns" {
                    other.claims = [ResourceKind::Topic, ResourceKind::Definition]
                        .map(|kind| kind.named(name))
                        .into();
                }
                self.pipelines.insert("finance".into(), other);
            }
            _ => panic!("unknown event: {event}"),
        }
    }

    fn apply_finance(&mut self, files: &str) {
        let manifest = Manifest::of(&load(&format!("name: finance\n{files}")).unwrap());
        self.definitions.extend(manifest.definitions.clone());
        let topics = manifest
            .topics
            .keys()
            .map(|name| (name.clone(), ObservedTopic::default()));
        self.topics.extend(topics);
        self.pipelines.insert(
            "finance".into(),
            Applied::default().begin(manifest).finish(),
        );
    }

    fn begin_step(&mut self, step: &Step) {
        match &step.operation {
            Operation::Undefine => {
                assert!(
                    self.definitions
                        .iter()
                        .flat_map(Defined::uses)
                        .all(|name| name != step.name)
                );
                self.definitions.retain(|old| old.name != step.name);
            }
            Operation::Define(new) => {
                assert!(
                    find(&self.definitions, &new.name).is_none()
                        && !self.job_states.contains(&new.name)
                );
                assert!(
                    new.uses()
                        .all(|name| find(&self.definitions, name).is_some())
                );
                if let Some(topic) = result_topic(new) {
                    assert!(!self.topics.entry(topic.to_owned()).or_default().has_records);
                }
            }
            _ => {}
        }
    }

    fn end_step(&mut self, step: &Step) {
        let name = step.name.clone();
        match step.operation.clone() {
            Operation::Record => {}
            Operation::Redefine(..) | Operation::Extend(..) => {
                panic!("only a real cluster can tell what it replaces")
            }
            Operation::CreateTopic(new) => {
                let topic = ObservedTopic {
                    partitions: new.partitions.unwrap_or(1),
                    configs: new.configs.into_iter().collect(),
                    ..ObservedTopic::default()
                };
                assert!(self.topics.insert(name, topic).is_none());
            }
            Operation::AlterTopic(changes) => {
                for change in changes {
                    match change {
                        ConfigChange::Set(property, value) => {
                            self.topic(&name).configs.insert(property, value)
                        }
                        ConfigChange::Append(..) | ConfigChange::Subtract(..) => {
                            panic!("a plan sets whole values")
                        }
                        ConfigChange::Delete(property) => {
                            self.topic(&name).configs.remove(&property)
                        }
                    };
                }
            }
            Operation::AddPartitions(count) => self.topic(&name).partitions = count,
            Operation::DeleteTopic => assert!(self.topics.remove(&name).is_some()),
            Operation::PutSchema(new) => {
                let subject = self.subjects.entry(name).or_default();
                subject.version += i32::from(subject.text != new.text);
                (subject.kind, subject.text, subject.compatibility) =
                    (new.kind, new.text, new.compatibility.unwrap());
            }
            Operation::DeleteSubject => assert!(self.subjects.remove(&name).is_some()),
            Operation::Define(new) => {
                // The job writes at once.
                let target = new.writes.as_deref().or(result_topic(&new));
                target
                    .into_iter()
                    .for_each(|topic| self.topic(topic).has_records = true);
                self.job_states.extend(new.is_job().then_some(name));
                self.definitions.push(*new);
            }
            Operation::Undefine => self.job_states.retain(|job| *job != name),
            Operation::PutConnector(config) => self.connectors.extend([(name, config)]),
            Operation::DeleteConnector => assert!(self.connectors.remove(&name).is_some()),
            Operation::PutAlert(rule) => self.alerts.extend([(name, *rule)]),
            Operation::DeleteAlert => assert!(self.alerts.remove(&name).is_some()),
        }
    }

    fn topic(&mut self, name: &str) -> &mut ObservedTopic {
        self.topics.get_mut(name).unwrap()
    }
}
