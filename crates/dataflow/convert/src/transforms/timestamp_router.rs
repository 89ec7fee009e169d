//! Turns the topic `orders` into `orders-20240229`.

use jiff::tz::TimeZone;
use mainstem_plugin::{Config, InvalidOption, OptionDef, OptionType, Part, Plugin, Transform};

use super::error::TransformError::{NoTimestamp, TimeOutOfRange};
use super::{Built, change};
use crate::java::DatePattern;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.TimestampRouter",
    summary: "Puts the record's timestamp into the name of its topic.",
    has_parts: false,
    options: &[
        OptionDef::new(
            "topic.format",
            OptionType::String,
            "${topic}-${timestamp}",
            "The new name.",
        ),
        OptionDef::new(
            "timestamp.format",
            OptionType::String,
            "yyyyMMdd",
            "The pattern of the timestamp, in UTC.",
        ),
    ],
    new,
};

fn new(config: &Config, _: Part) -> Built {
    let template = config.text("topic.format").to_owned();
    let pattern = DatePattern::new(config.text("timestamp.format"))
        .map_err(|cause| InvalidOption::new("timestamp.format", cause.to_string()))?;
    change(move |record| {
        let millis = record.timestamp.ok_or(NoTimestamp)?;
        let time = pattern
            .format(millis, &TimeZone::UTC)
            .ok_or(TimeOutOfRange)?;
        let topic = template.replace("${topic}", &record.topic);
        record.topic = topic.replace("${timestamp}", &time).into();
        Ok(())
    })
}
