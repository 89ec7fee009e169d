//! The options of the generator.

use mainstem_plugin::OptionType::{self, Choice, Double, Int};
use mainstem_plugin::{Config, InvalidOption, OptionDef};

use super::content::{Content, FILE};
use super::limits::{EVENTS_PER_TASK_MAX, TIME_MS_MAX};

/// Those of the shop, then those in `quickstarts.txt`.
pub const QUICKSTARTS: &[&str] = &[
    "orders",
    "payments",
    "clicks",
    "pageviews",
    "users",
    "campaign_finance",
    "clickstream",
    "clickstream_users",
    "credit_cards",
    "inventory",
    "product",
    "purchases",
    "ratings",
    "stock_trades",
    "stores",
    "transactions",
];

pub const OPTIONS: &[OptionDef] = &[
    OptionDef::required("kafka.topic", OptionType::String, "The topic to write."),
    OptionDef::optional(
        "quickstart",
        Choice(QUICKSTARTS),
        "The kind of events. Set either this or a schema.",
    ),
    OptionDef::optional(
        "schema.string",
        OptionType::String,
        "An Avro schema for the events.",
    ),
    OptionDef::optional(FILE, OptionType::String, "A file with such a schema."),
    OptionDef::optional(
        "schema.keyfield",
        OptionType::String,
        "The field that is also the key.",
    ),
    OptionDef::new(
        "iterations",
        Int(-1, EVENTS_PER_TASK_MAX),
        "-1",
        "How many events each task writes. Less than 1 means no end.",
    ),
    OptionDef::optional(
        "rate",
        Int(0, 1_000_000_000),
        "Events per second of each task. 0 means as fast as possible.",
    ),
    OptionDef::new(
        "max.interval",
        Int(0, 86_400_000),
        "500",
        "Without `rate`, events are half this many milliseconds apart.",
    ),
    OptionDef::new(
        "random.seed",
        Int(i64::MIN, i64::MAX),
        "0",
        "The same seed gives the same events.",
    ),
    OptionDef::new(
        "users",
        Int(1, 1_000_000_000),
        "1000",
        "How many different users there are.",
    ),
    OptionDef::new(
        "skew",
        Double,
        "0.5",
        "From 0 to 1. At 0, all users and products are equally likely. At 0.5, 1% of the users cause 10% of the events. At 1, one user causes all.",
    ),
    OptionDef::new(
        "late.share",
        Double,
        "0",
        "The share of events, from 0 to 1, whose time is in the past.",
    ),
    OptionDef::new(
        "late.max.ms",
        Int(1, TIME_MS_MAX),
        "60000",
        "How late an event can be.",
    ),
    OptionDef::new(
        "broken.share",
        Double,
        "0",
        "The share of events, from 0 to 1, with a missing or impossible value.",
    ),
    OptionDef::optional(
        "start.time.ms",
        Int(0, TIME_MS_MAX),
        "The time of the first event, in milliseconds since 1970. Later times follow from the rate; at full speed they are 1 ms apart. Without it, events have the current time.",
    ),
];

pub fn check(config: &Config) -> Result<(), InvalidOption> {
    let given = ["quickstart", "schema.string", FILE]
        .into_iter()
        .filter(|option| !config.text(option).is_empty());
    if given.count() != 1 {
        return Err(InvalidOption::new(
            "quickstart",
            "set exactly one of quickstart, schema.string and schema.filename",
        ));
    }
    for option in ["skew", "late.share", "broken.share"] {
        if !(0.0..=1.0).contains(&config.number::<f64>(option)) {
            return Err(InvalidOption::new(option, "expected a number from 0 to 1"));
        }
    }
    match config.text(FILE) {
        "" => Content::without_file(config).map(drop),
        _ => Ok(()),
    }
}
