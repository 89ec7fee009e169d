//! Finds the converter that reads a topic's keys or values, by trying each.

use mainstem_client::Record;
use mainstem_plugin::{Error, Finding, Part};

use super::Run;
use crate::plan::{Plan, check};
use crate::task::stages::{Failure, Stages};

const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const TEXT: &str = "org.apache.kafka.connect.storage.StringConverter";

/// A format, its converter, and that converter's `schemas.enable`. The stricter formats come first.
const FORMATS: [(&str, &str, Option<&str>); 6] = [
    ("JSON with embedded schemas", JSON, Some("true")),
    ("plain JSON", JSON, Some("false")),
    ("Avro", "io.confluent.connect.avro.AvroConverter", None),
    (
        "Protobuf",
        "io.confluent.connect.protobuf.ProtobufConverter",
        None,
    ),
    (
        "JSON with a registered schema",
        "io.confluent.connect.json.JsonSchemaConverter",
        None,
    ),
    ("plain text", TEXT, None),
];

impl Run {
    /// If another converter fits, this reports it as a fix, and the trial continues with it.
    pub(super) async fn fit_converter(&mut self, part: Part) -> Result<(), Error> {
        let present: Vec<_> = self
            .stored
            .iter()
            .filter_map(|it| bytes(it, part))
            .collect();
        // A few broken values don't turn JSON into text. But keys such as `7` and `a7` are all text.
        let (noun, bad_max) = match part {
            Part::Key => ("key", 0),
            Part::Value => ("value", present.len() / 2),
        };
        let is_text = present
            .iter()
            .all(|it| str::from_utf8(it).is_ok() && !it.contains(&0));
        if self.unreadable(&self.plan, part).await? <= bad_max {
            return Ok(());
        }
        let option = format!("{noun}.converter");
        for (format, class, has_schemas) in FORMATS {
            let mut finding = Finding::new(format!(
                "the {noun}s are {format}, but {option} expects another format"
            ));
            if self.plan.common.text(&option) != class {
                finding = finding.fixed_by(&option, class);
            }
            if let Some(value) = has_schemas {
                finding = finding.fixed_by(&format!("{option}.schemas.enable"), value);
            }
            let mut properties = self.properties.clone();
            properties.extend(finding.fix.clone());
            if (class != TEXT || is_text)
                && let Ok(plan) = check(&self.environment, &properties).plan
                && self.unreadable(&plan, part).await? <= bad_max
            {
                (self.properties, self.plan) = (properties, plan);
                self.report.findings.push(finding);
                break;
            }
        }
        Ok(())
    }

    async fn unreadable(&self, plan: &Plan, part: Part) -> Result<usize, Error> {
        let (mut stages, mut count) = (Stages::new(plan)?, 0);
        for stored in &self.stored {
            match stages.decode(part, stored).await {
                Ok(_) => {}
                Err(Failure::Rejected(_)) => count += 1,
                Err(Failure::Interrupted(error)) => return Err(error),
            }
        }
        Ok(count)
    }
}

fn bytes(record: &Record, part: Part) -> Option<&[u8]> {
    match part {
        Part::Key => record.key.as_deref(),
        Part::Value => record.value.as_deref(),
    }
}
