//! The options that every converter with a schema registry has.

use mainstem_plugin::OptionType::{self, Boolean, Choice, Password};
use mainstem_plugin::{BadRecord, Config, InvalidOption, OptionDef, Part};
use mainstem_schema::client::RegistryClient;

const TOPIC: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const RECORD: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
const TOPIC_RECORD: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
const STRATEGIES: OptionType = Choice(&[TOPIC, RECORD, TOPIC_RECORD]);

const SHARED: &[OptionDef] = &[
    OptionDef::required(
        "schema.registry.url",
        OptionType::String,
        "The registry's URLs, separated by commas. The default is the worker's own registry, if any.",
    ),
    OptionDef::new(
        "basic.auth.credentials.source",
        Choice(&["URL", "USER_INFO"]),
        "URL",
        "Whether user and password come from the URL or from `basic.auth.user.info`.",
    ),
    OptionDef::optional(
        "basic.auth.user.info",
        Password,
        "`user:password` for the registry.",
    ),
    OptionDef::optional(
        "schema.registry.basic.auth.user.info",
        Password,
        "The former name of `basic.auth.user.info`.",
    ),
    OptionDef::new(
        "auto.register.schemas",
        Boolean,
        "true",
        "Registers new schemas. If false, a record whose schema isn't registered is an error.",
    ),
    OptionDef::new(
        "normalize.schemas",
        Boolean,
        "false",
        "Makes the registry normalize a schema before it compares or stores it.",
    ),
    OptionDef::new(
        "key.subject.name.strategy",
        STRATEGIES,
        TOPIC,
        "The subject for keys: `<topic>-key`, `<record name>` or `<topic>-<record name>`.",
    ),
    OptionDef::new(
        "value.subject.name.strategy",
        STRATEGIES,
        TOPIC,
        "The subject for values: `<topic>-value`, `<record name>` or `<topic>-<record name>`.",
    ),
];

/// The number of shared options.
pub const SHARED_OPTIONS: usize = SHARED.len();

const OWN_SCHEMA: &str = "Each record is written and read with its own schema";

/// Prefixes of Confluent's options that would change the result, each with its harmless value and an explanation.
const UNSUPPORTED: &[(&str, &str, &str)] = &[
    ("use.latest.version", "false", OWN_SCHEMA),
    ("use.latest.with.metadata", "", OWN_SCHEMA),
    ("use.schema.id", "-1", OWN_SCHEMA),
    ("rule.", "", "Rules such as field encryption don't run"),
    ("bearer.auth.", "", "Only basic authentication works"),
    (
        "schema.registry.ssl.",
        "",
        "TLS uses the system's certificates",
    ),
];

/// The table of a converter. `N` is [`SHARED_OPTIONS`] plus the length of `own`.
pub const fn with_shared_options<const N: usize>(own: &[OptionDef]) -> [OptionDef; N] {
    let mut table = [SHARED[0]; N];
    let (first, rest) = table.split_at_mut(SHARED_OPTIONS);
    first.copy_from_slice(SHARED);
    rest.copy_from_slice(own);
    table
}

pub fn client(config: &Config) -> Result<RegistryClient, InvalidOption> {
    for (prefix, harmless, explanation) in UNSUPPORTED {
        for (rest, value) in config.with_prefix(prefix) {
            if !value.trim().eq_ignore_ascii_case(harmless) {
                return Err(InvalidOption::new(
                    &format!("{prefix}{rest}"),
                    format!("This option isn't supported; remove it. {explanation}"),
                ));
            }
        }
    }
    let client = RegistryClient::new(config.text("schema.registry.url"))
        .map_err(|error| InvalidOption::new("schema.registry.url", error.to_string()))?
        .with_normalize(config.boolean("normalize.schemas"));
    if config.text("basic.auth.credentials.source") == "URL" {
        return Ok(client);
    }
    match config
        .get("basic.auth.user.info")
        .or(config.get("schema.registry.basic.auth.user.info"))
    {
        Some(user_info) => Ok(client.with_basic_auth(user_info)),
        None => Err(InvalidOption::new(
            "basic.auth.user.info",
            "USER_INFO needs this option. Set it to user:password",
        )),
    }
}

pub enum SubjectStrategy {
    Topic { suffix: &'static str },
    Record,
    TopicRecord,
}

impl SubjectStrategy {
    pub fn new(config: &Config, part: Part) -> Self {
        let suffix = if part == Part::Key { "key" } else { "value" };
        match config.text(&format!("{suffix}.subject.name.strategy")) {
            RECORD => Self::Record,
            TOPIC_RECORD => Self::TopicRecord,
            _ => Self::Topic { suffix },
        }
    }

    pub fn subject(&self, topic: &str, record_name: Option<&str>) -> Result<String, BadRecord> {
        match (self, record_name) {
            (Self::Topic { suffix }, _) => Ok(format!("{topic}-{suffix}")),
            (Self::Record, Some(name)) => Ok(name.to_owned()),
            (Self::TopicRecord, Some(name)) => Ok(format!("{topic}-{name}")),
            (_, None) => Err(BadRecord::new(
                "the schema has no record name for the subject. Use TopicNameStrategy",
            )),
        }
    }
}
