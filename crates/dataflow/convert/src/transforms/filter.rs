//! Drops records.

use mainstem_plugin::{Plugin, Transform};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.Filter",
    summary: "Drops every record. Use it with a predicate.",
    has_parts: false,
    options: &[],
    new: |_, _| super::retain(|_| Ok(false)),
};
