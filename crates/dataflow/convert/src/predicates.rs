//! Apache's predicates. The runtime applies `negate`.

use mainstem_plugin::{InvalidOption, OptionDef, OptionType, Plugin, Predicate, Record};

use crate::java;

/// All predicates.
pub static PREDICATES: &[Plugin<dyn Predicate>] = &[
    Plugin {
        class: "org.apache.kafka.connect.transforms.predicates.HasHeaderKey",
        summary: "The record has a header with this name.",
        has_parts: false,
        options: &[OptionDef::required(
            "name",
            OptionType::String,
            "The name of the header.",
        )],
        new: |config, _| {
            let name = config.text("name").to_owned();
            predicate(move |record| record.headers.iter().any(|header| header.name == name))
        },
    },
    Plugin {
        class: "org.apache.kafka.connect.transforms.predicates.RecordIsTombstone",
        summary: "The value is null.",
        has_parts: false,
        options: &[],
        new: |_, _| predicate(|record| record.value.value.is_null()),
    },
    Plugin {
        class: "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
        summary: "The topic matches a regular expression.",
        has_parts: false,
        options: &[OptionDef::required(
            "pattern",
            OptionType::String,
            "A regex for the whole topic name.",
        )],
        new: |config, _| {
            let pattern = java::whole_match("pattern", config.text("pattern"))?;
            predicate(move |record| pattern.is_match(&record.topic))
        },
    },
];

struct Test<F>(F);

impl<F: Fn(&Record) -> bool> Predicate for Test<F> {
    fn test(&self, record: &Record) -> bool {
        self.0(record)
    }
}

fn predicate(
    test: impl Fn(&Record) -> bool + 'static,
) -> Result<Box<dyn Predicate>, InvalidOption> {
    Ok(Box::new(Test(test)))
}
