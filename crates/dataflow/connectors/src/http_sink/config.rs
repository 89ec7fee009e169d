//! The options of the HTTP sink.

use mainstem_outbound::options;
use mainstem_outbound::verdict::ResponseRules;
use mainstem_plugin::OptionType::{self, Boolean, Choice, Int};
use mainstem_plugin::{Config, InvalidOption, OptionDef};

use super::limits::{BATCH_BYTES_MAX, BATCH_RECORDS_MAX};
use crate::template::Template;

const TEXT: OptionType = OptionType::String;
pub const URL: &str = "http.api.url";

pub const OPTIONS: &[OptionDef] = &options::after::<{ OWN.len() + options::SHARED.len() }>(OWN);

const OWN: &[OptionDef] = &[
    OptionDef::required(
        URL,
        TEXT,
        "Where to send. In the path and the query, `${topic}` and `${key}` stand for those of the record.",
    ),
    OptionDef::new(
        "request.method",
        Choice(&["POST", "PUT", "PATCH"]),
        "POST",
        "The method of the requests.",
    ),
    OptionDef::new(
        "request.body.format",
        Choice(&["string", "json"]),
        "string",
        "With `string`, strings and bytes stay as they are. All other values become JSON.",
    ),
    OptionDef::new(
        "batch.max.size",
        Int(1, BATCH_RECORDS_MAX),
        "1",
        "The most records in a request.",
    ),
    OptionDef::new(
        "batch.max.bytes",
        Int(1, BATCH_BYTES_MAX),
        "1048576",
        "The most bytes of values in a request. A larger record is sent alone.",
    ),
    OptionDef::new(
        "batch.json.as.array",
        Boolean,
        "true",
        "With `json` and `batch.max.size=1`, false sends the value without an array around it.",
    ),
    OptionDef::optional(
        "batch.prefix",
        TEXT,
        "With `string`, the text before the first record.",
    ),
    OptionDef::new(
        "batch.separator",
        TEXT,
        ",",
        "With `string`, the text between two records. In these three options, a backslash and `n` stand for a line break.",
    ),
    OptionDef::optional(
        "batch.suffix",
        TEXT,
        "With `string`, the text after the last record.",
    ),
    OptionDef::new(
        "behavior.on.null.values",
        Choice(&["ignore", "log", "delete", "fail"]),
        "ignore",
        "A tombstone is dropped, dropped with a warning, sent as `DELETE`, or a bad record.",
    ),
    OptionDef::new(
        "behavior.on.error",
        Choice(&["fail", "log", "ignore"]),
        "fail",
        "With `fail`, a record that the service refuses is a bad record. Otherwise it is dropped with a warning.",
    ),
];

const UNSUPPORTED: &[(&str, &str)] = &[
    ("batch.key.pattern", ""),
    ("http.proxy.host", ""),
    ("oauth2.client.headers", ""),
    ("oauth2.jwt.enabled", "false"),
    ("regex.patterns", ""),
];

pub fn check(config: &Config) -> Result<(), InvalidOption> {
    options::check(config)?;
    crate::unsupported::refuse(config, UNSUPPORTED)
}

pub fn rules(config: &Config) -> Result<ResponseRules, InvalidOption> {
    ResponseRules::new(config, Template::new(config, URL)?.has_key())
}

pub fn content_type(config: &Config) -> &'static str {
    match config.text("request.body.format") {
        "json" => "application/json",
        _ => "text/plain; charset=utf-8",
    }
}
