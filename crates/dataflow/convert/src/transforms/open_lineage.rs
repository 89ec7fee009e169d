//! Debezium's transform that reports schemas to OpenLineage. It changes no record, so a configuration works without the reports.

use mainstem_plugin::{Plugin, Transform};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "io.debezium.transforms.openlineage.OpenLineage",
    summary: "Passes each record unchanged. Unlike Debezium, it sends nothing to an OpenLineage server.",
    has_parts: false,
    options: &[],
    new: |_, _| super::change(|_| Ok(())),
};
