//! Connectors that the nodes keep by themselves, because the cluster's metadata asks for them.
//!
//! Invariant: every node does this, and they never fight. A connector has the metadata offset of its last change, and a node that hasn't
//! reached that offset leaves it alone.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_plugin::Properties;

use crate::error::RequestError;
use crate::plan::options::KEPT_AT;
use crate::service::Service;
use crate::topics::Entry;
use crate::topics::configs::{self, Configs};
use crate::update::Update;

/// The options of a kept connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptConnector {
    /// The metadata decides these.
    pub fixed: Properties,
    /// It decides these too, so they are removed unless `fixed` has them.
    pub optional: &'static [&'static str],
    /// An administrator may change these, and add others.
    pub defaults: Properties,
}

/// All connectors that the metadata asks for at an offset, by their names.
#[derive(Clone, Debug)]
pub struct Kept {
    pub offset: i64,
    pub connectors: BTreeMap<String, KeptConnector>,
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Store(Properties),
    Delete,
    /// A user's connector has the name.
    Taken,
}

impl Kept {
    fn step(&self, name: &str, stored: Option<&Properties>) -> Option<Step> {
        let wanted = self.connectors.get(name);
        if let Some(stored) = stored {
            match stored.get(KEPT_AT).and_then(|at| at.parse::<i64>().ok()) {
                None => return wanted.map(|_| Step::Taken),
                Some(at) if at > self.offset => return None,
                Some(_) if wanted.is_none() => return Some(Step::Delete),
                Some(_) => {}
            }
        }
        let mut properties = wanted?.defaults.clone();
        properties.extend(stored.cloned().unwrap_or_default());
        for name in wanted?.optional {
            properties.remove(*name);
        }
        properties.extend(wanted?.fixed.clone());
        if stored == Some(&properties) {
            return None;
        }
        properties.insert("name".to_owned(), name.to_owned());
        properties.insert(KEPT_AT.to_owned(), self.offset.to_string());
        Some(Step::Store(properties))
    }

    /// The records that make the stored connectors the wanted ones, and the names that users have taken.
    fn decide(&self, service: &Service, configs: &Configs) -> (Vec<Entry>, Vec<String>) {
        let stored = configs.all().map(|(name, _)| name);
        let names: BTreeSet<_> = stored.chain(self.connectors.keys()).collect();
        let (mut entries, mut taken) = (Vec::new(), Vec::new());
        for name in names {
            let stored = configs.get(name);
            match (self.step(name, stored.map(|it| &it.properties)), stored) {
                (Some(Step::Store(properties)), _) => {
                    // Its table may be production's.
                    if service.options.is_drill && stored.is_none() {
                        entries.push(configs::target(name, configs::Target::Paused));
                    }
                    let update = Update::check(service, name, properties.clone(), None);
                    entries.extend(match update.and_then(|it| it.entries(service, configs)) {
                        Ok(valid) => valid,
                        // No caller waits for the cause, so one task reports it.
                        Err(_) => {
                            let local = stored.and_then(|it| it.local.as_ref());
                            let connector = configs::connector(name, &properties, None, local);
                            [connector]
                                .into_iter()
                                .chain(configs::tasks(name, &properties, 1))
                                .collect()
                        }
                    });
                }
                (Some(Step::Delete), Some(stored)) => {
                    entries.extend(configs::deletion(name, stored));
                }
                (Some(Step::Taken), _) => taken.push(name.clone()),
                _ => {}
            }
        }
        (entries, taken)
    }

    /// Returns the names that users have taken.
    pub(crate) async fn store(&self, service: &Service) -> Result<Vec<String>, RequestError> {
        let topics = match service.current_topics().await? {
            Some(topics) => topics,
            None if self.connectors.is_empty() => return Ok(Vec::new()),
            None => service.create_topics().await?,
        };
        let (entries, taken) = topics.configs.read(|configs| self.decide(service, configs));
        // A change fences the other workers' changes, even if it is empty.
        if !entries.is_empty() {
            topics
                .change(|configs| Ok(self.decide(service, configs).0))
                .await?;
        }
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(text: &str) -> Properties {
        let text = text.replace('@', &format!("{KEPT_AT}="));
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    #[test]
    fn only_current_metadata_changes_a_kept_connector() {
        let wanted = KeptConnector {
            fixed: properties("mode=new"),
            optional: &["types"],
            defaults: properties("lake=here"),
        };
        let kept = Kept {
            offset: 5,
            connectors: [("a".to_owned(), wanted)].into(),
        };
        let store = |text| Some(Step::Store(properties(text)));
        for (name, stored, step) in [
            ("a", None, store("name=a mode=new lake=here @5")),
            ("a", Some("mode=new lake=there @3"), None),
            (
                "a",
                Some("mode=old lake=there types=int x=1 @3"),
                store("name=a mode=new lake=there x=1 @5"),
            ),
            ("a", Some("mode=newer lake=here @6"), None),
            ("a", Some("mode=old"), Some(Step::Taken)),
            ("b", Some("mode=old @3"), Some(Step::Delete)),
            ("b", Some("mode=old @6"), None),
            ("b", Some("mode=old"), None),
        ] {
            assert_eq!(
                kept.step(name, stored.map(properties).as_ref()),
                step,
                "{name} {stored:?}"
            );
        }
    }
}
