//! Which table a record goes to. The sink and a pipeline's lineage share these rules.

use mainstem_convert::TRANSFORMS;
use mainstem_plugin::{BadRecord, Config, Part, Properties, Record, is_called};

use super::class::Class;
use super::config::Settings;
use super::{CONNECTOR, debezium, shape};
use crate::columns::Typed;

pub(super) fn table_name(settings: &Settings, record: &Record) -> Result<String, BadRecord> {
    let (format, topic) = (&settings.table, &*record.topic);
    match settings.class {
        Class::Confluent => Ok(format.replace("${topic}", topic)),
        Class::Debezium => debezium::table_name(format, topic, Typed::of(&record.value)),
    }
}

/// The table that a JDBC sink with these options fills from a topic. `None` for another connector, or if the table depends on each record.
pub fn jdbc_table(properties: &Properties, topic: &str) -> Option<String> {
    let name = properties.get("connector.class")?.trim();
    let mut classes = [
        (&CONNECTOR, Class::Confluent),
        (&debezium::CONNECTOR, Class::Debezium),
    ]
    .into_iter();
    let (connector, class) =
        classes.find(|(it, _)| it.alias == name || is_called(it.class, name))?;
    let config = Config::parse(connector.options, properties).ok()?;
    let settings = Settings::read(class, &config).ok()?;
    let mut record = Record {
        topic: topic.into(),
        ..Record::default()
    };
    if settings.table.contains("${topic}") {
        record = route(&config, record)?;
    }
    Some(shape::spell(
        &settings,
        &table_name(&settings, &record).ok()?,
    ))
}

/// Applies each `RegexRouter`. `None` if a transform routes by more than the topic.
fn route(config: &Config, mut record: Record) -> Option<Record> {
    let names = config
        .with_prefix("")
        .remove("transforms")
        .unwrap_or_default();
    for name in names.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let own = config.with_prefix(&format!("transforms.{name}."));
        let has = |option| own.get(option).is_some_and(|it: &String| !it.is_empty());
        let class = own.get("type")?.trim().split('$').next()?;
        let plugin = TRANSFORMS.iter().find(|it| is_called(it.class, class))?;
        if is_called(plugin.class, "RegexRouter") && !has("predicate") {
            let options = Config::parse(plugin.options, &own).ok()?;
            record = (plugin.new)(&options, Part::Value)
                .ok()?
                .apply(record)
                .ok()??;
        } else if plugin.class.ends_with("Router") || has("route.by.field") {
            return None;
        }
    }
    Some(record)
}
