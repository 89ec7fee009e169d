//! Alerts: rules over the metrics of a snapshot, their states, and their delivery.
//!
//! A [`RuleSet`] has the rules. The tracker is the pure state machine. [`Alerts`] feeds it, saves it and notifies the receivers.

mod alert;
mod authors;
mod causes;
mod definition;
mod driver;
mod feed;
mod limits;
mod observation;
mod options;
mod pattern;
mod payload;
mod quantity;
mod rhythm;
mod role;
mod rule;
mod rule_set;
mod silence;
mod store;
#[cfg(test)]
mod tests;
mod tracker;
mod webhook;

pub use alert::{Alert, AlertReceipt, AlertState, Severity};
pub use causes::{AlertGroup, group_by_cause};
pub use definition::RuleDefinition;
pub use driver::Alerts;
pub use feed::Fields;
pub use observation::Observation;
pub use options::{AlertOptions, OptionsError};
pub use quantity::{parse as parse_quantity, threshold_examples};
pub(crate) use role::Role;
pub use rule::{Rule, RuleError, RuleOrigin};
pub use rule_set::{RuleSet, RulesFileError};
pub use silence::Silence;
pub use store::{RULES_TOPIC, RuleStore, StoreError, UnreadableEntry};
