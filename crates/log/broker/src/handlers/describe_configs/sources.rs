//! The places that the value of a broker property can come from, in the order of their priority.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::config::{TOPIC_CONFIGS, broker_config};
use mainstem_protocol::Str;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

use crate::config::{BrokerProperties, definition, dynamic_configs};
use crate::handlers::context::RequestContext;

/// Where a value comes from, with the numbers of the protocol.
pub(super) const TOPIC: i8 = 1;
pub(super) const DYNAMIC_BROKER: i8 = 2;
pub(super) const DYNAMIC_CLUSTER: i8 = 3;
pub(super) const STATIC_BROKER: i8 = 4;
pub(super) const DEFAULT: i8 = 5;
pub(super) const CLIENT_METRICS: i8 = 7;
pub(super) const GROUP: i8 = 8;

pub(super) type Values = BTreeMap<Str, Str>;

/// Everything that values can come from.
pub(super) struct Sources<'a> {
    pub(super) image: &'a MetadataImage,
    pub(super) node_id: i32,
    /// Changes for this broker, made while it runs.
    pub(super) broker: Option<&'a Values>,
    /// Changes for all brokers, made while they run.
    pub(super) cluster: Option<&'a Values>,
    /// Given at startup.
    pub(super) properties: &'a BrokerProperties,
    /// The properties in effect.
    pub(super) effective: BrokerProperties,
    /// How a topic that doesn't set a property describes it. A request can name thousands of topics.
    pub(super) inherited: Mutex<BTreeMap<Str, DescribeConfigsResourceResult>>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(cx: &'a RequestContext, image: &'a MetadataImage) -> Self {
        let [broker, cluster] = dynamic_configs(image, cx.node.node_id);
        Self {
            image,
            node_id: cx.node.node_id,
            broker: broker.map(|values| &**values),
            cluster: cluster.map(|values| &**values),
            properties: &cx.node.config.properties,
            effective: cx.node.effective(image),
            inherited: Mutex::default(),
        }
    }

    /// All values of a broker property. The first one is in effect. Values of equivalent properties come after it, such as `log.retention.hours` for
    /// `log.retention.ms`.
    pub(super) fn synonyms(&self, name: &str) -> Vec<DescribeConfigsSynonym> {
        let family = family(name);
        let names = || {
            family
                .iter()
                .copied()
                .chain(family.is_empty().then_some(name))
        };
        let set = |values: Option<&'a Values>, name: &str| {
            values.and_then(|values| values.get(name)).cloned()
        };
        let mut listed = Vec::new();
        let mut list = |name: &str, value: Option<Str>, source: i8| {
            if let Some(value) = value {
                let secret = definition(name).is_some_and(|row| row.secret)
                    || source == STATIC_BROKER && self.properties.public(name).is_none();
                listed.push(DescribeConfigsSynonym {
                    name: Str::from(name),
                    value: (!secret).then_some(value),
                    source,
                });
            }
        };
        for name in names() {
            list(name, set(self.broker, name), DYNAMIC_BROKER);
        }
        for name in names() {
            list(name, set(self.cluster, name), DYNAMIC_CLUSTER);
        }
        for name in names() {
            list(
                name,
                self.properties.given(name).map(Str::from),
                STATIC_BROKER,
            );
        }
        for name in names() {
            let default = broker_config(name).and_then(|row| row.default);
            list(name, default.map(Str::from), DEFAULT);
        }
        let first = listed.iter().position(|synonym| synonym.name == *name);
        listed.split_off(first.unwrap_or(listed.len()))
    }
}

/// The broker properties that set the same thing in other units. The first one has priority.
fn family(name: &str) -> &'static [&'static str] {
    let families = TOPIC_CONFIGS.iter().map(|row| row.synonyms);
    let mut families = families.filter(|family| family.len() > 1 && family.contains(&name));
    match families.next() {
        // If this interval itself is requested, it has no equivalents.
        Some(family) if name != "log.flush.scheduler.interval.ms" => family,
        _ => &[],
    }
}
