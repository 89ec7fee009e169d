//! The properties of a subscription to client metrics (KIP-714).

use super::ValueType;

#[derive(Clone, Copy, Debug)]
pub struct SubscriptionProperty {
    pub name: &'static str,
    pub value_type: ValueType,
    pub default: &'static str,
    pub text: &'static str,
}

pub const INTERVAL: &str = "interval.ms";
pub const MATCH: &str = "match";
pub const METRICS: &str = "metrics";

pub const SUBSCRIPTION_PROPERTIES: &[SubscriptionProperty] = &[
    SubscriptionProperty {
        name: INTERVAL,
        value_type: ValueType::Int,
        default: "300000",
        text: "Time between the reports of a client, in milliseconds: from 100 to 3600000.",
    },
    SubscriptionProperty {
        name: MATCH,
        value_type: ValueType::List,
        default: "",
        text: "Regular expressions that a client must all match, such as `client_id=billing-.*`.",
    },
    SubscriptionProperty {
        name: METRICS,
        value_type: ValueType::List,
        default: "",
        text: "The prefixes of the metrics that clients report, or `*` for all.",
    },
];

pub fn subscription_property(name: &str) -> Option<&'static SubscriptionProperty> {
    SUBSCRIPTION_PROPERTIES.iter().find(|row| row.name == name)
}
