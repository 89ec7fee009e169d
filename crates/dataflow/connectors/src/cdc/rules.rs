//! The options that both sources share, in the form that they use: what to capture, and under which names.

use std::sync::Arc;
use std::time::Duration;

use mainstem_convert::java::whole_match;
use mainstem_plugin::{Config, InvalidOption, SourceOffset};
use mainstem_sinks::POSITION_TABLES;
use regex::Regex;

use super::hidden_key::HiddenKeys;
use super::lost_values::LostValues;
use super::options::{
    ABANDONED, DEFAULT_SCHEMA, SIGNAL_TABLE, TABLES_TOPIC, UNFIT_VALUES, UNSUPPORTED,
};
use super::pieces::Unreadable;
use super::topics::Topics;

pub const TABLE_LIST: &str = "table.include.list";

pub struct Rules {
    /// For the options that are read once per start or per table.
    pub config: Config,
    pub prefix: String,
    /// The schemas of PostgreSQL, or the databases of MySQL.
    pub schemas: Filter,
    tables: Filter,
    columns: Filter,
    snapshot_tables: Filter,
    /// Patterns for a table, and for the columns of its key.
    pub keys: Vec<(Regex, Vec<Regex>)>,
    /// The codes of the skipped operations.
    skipped: Vec<char>,
    pub has_tombstones: bool,
    /// See [`mainstem_convert::unfit`].
    pub sends_unfit: bool,
    pub heartbeat: Option<Duration>,
    /// See [`super::descriptions`].
    pub tables_topic: Option<Arc<str>>,
    pub lost_values: LostValues,
    pub topics: Topics,
    pub hidden_keys: HiddenKeys,
}

/// An include list or an exclude list.
pub struct Filter {
    patterns: Vec<Regex>,
    is_include: bool,
}

impl Rules {
    /// `container` is the options' word for what holds tables: `schema` or `database`.
    pub fn new(config: &Config, container: &str) -> Result<Self, InvalidOption> {
        check(config)?;
        check_signals(config)?;
        let heartbeat = Duration::from_millis(config.number("heartbeat.interval.ms"));
        let tables_topic = config.get(TABLES_TOPIC.name).map(Arc::from);
        Ok(Self {
            config: config.clone(),
            prefix: config.text("topic.prefix").to_owned(),
            schemas: Filter::either(config, container)?,
            tables: Filter::either(config, "table")?,
            columns: Filter::either(config, "column")?,
            snapshot_tables: Filter::include(config, "snapshot.include.collection.list")?,
            keys: keys(config)?,
            skipped: config
                .list("skipped.operations")
                .iter()
                .filter_map(|code| code.parse().ok())
                .collect(),
            has_tombstones: config.boolean("tombstones.on.delete"),
            sends_unfit: config.text(UNFIT_VALUES.name) == "text",
            heartbeat: (!heartbeat.is_zero()).then_some(heartbeat),
            lost_values: LostValues::new(tables_topic.clone()),
            tables_topic,
            topics: Topics::default(),
            hidden_keys: HiddenKeys::default(),
        })
    }

    /// Reads the names and the kinds of keys that the task has given to topics.
    pub fn load_topics(&self, offsets: &[SourceOffset]) -> Result<(), Unreadable> {
        self.topics.load(offsets)?;
        self.hidden_keys.load(offsets)
    }

    /// What has changed in those since the last call.
    pub fn take_topic_offsets(&self) -> Vec<SourceOffset> {
        [self.topics.take_offsets(), self.hidden_keys.take_offsets()].concat()
    }

    /// Lets new topics get [hidden keys](super::hidden_key). Those need a topic with the last version of each row, as the source returns it.
    pub fn hide_keys_beside(&self, existing: impl IntoIterator<Item = String>) {
        if self.tables_topic.is_some() && self.config.with_prefix("transforms").is_empty() {
            self.hidden_keys.assign_beside(existing);
        }
    }

    /// The signal table is streamed with all its columns, whatever the lists say.
    pub fn captures(&self, schema: &str, table: &str) -> bool {
        let name = format!("{schema}.{table}");
        let is_listed = || self.schemas.allows(schema) && self.tables.allows(&name);
        self.is_signal_table(&name) || (!POSITION_TABLES.contains(&table) && is_listed())
    }

    pub fn captures_column(&self, table: &str, column: &str) -> bool {
        self.is_signal_table(table) || self.columns.allows(&format!("{table}.{column}"))
    }

    /// The entries of an include list that match none of these names.
    pub fn unmatched(&self, option: &str, names: &[String]) -> Vec<&str> {
        let has_match = |entry: &&str| {
            pattern(option, entry).is_ok_and(|it| names.iter().any(|name| it.is_match(name)))
        };
        self.entries(option)
            .filter(|entry| !has_match(entry))
            .collect()
    }

    /// True if `table.include.list` names each table in full, so that no other table can be wanted.
    pub fn lists_all_tables(&self) -> bool {
        self.tables.is_include && self.entries(TABLE_LIST).all(is_plain_name)
    }

    fn entries(&self, option: &str) -> impl Iterator<Item = &str> + use<'_> {
        let entries = self.config.text(option).split(',').map(str::trim);
        entries.filter(|entry| !entry.is_empty())
    }

    pub fn is_in_snapshot(&self, table: &str) -> bool {
        !self.is_signal_table(table) && self.snapshot_tables.allows(table)
    }

    pub fn is_signal_table(&self, table: &str) -> bool {
        self.config.text(SIGNAL_TABLE.name) == table
    }

    /// The schema and the name of the signal table.
    pub fn signal_table(&self) -> Option<(&str, &str)> {
        self.config.text(SIGNAL_TABLE.name).split_once('.')
    }

    /// True if the user has confirmed that the rows of another database or history replace those up to this position.
    pub fn abandons(&self, position: &str) -> bool {
        self.config.get(ABANDONED.name) == Some(position)
    }

    pub fn skips(&self, operation: char) -> bool {
        self.skipped.contains(&operation)
    }

    pub fn has_custom_key(&self, table: &str) -> bool {
        self.keys.iter().any(|(pattern, _)| pattern.is_match(table))
    }

    pub fn topic(&self, schema: &str, table: &str) -> String {
        let is_default = self.config.get(DEFAULT_SCHEMA.name) == Some(schema);
        let [schema, table] = [schema, table].map(|name| match self.tables_topic {
            Some(_) => escaped(name),
            None => name.to_owned(),
        });
        let parts: &[&str] = match is_default {
            true => &[&self.prefix, &table],
            false => &[&self.prefix, &schema, &table],
        };
        let topic = parts.join(self.config.text("topic.delimiter"));
        let topic = topic.replace(|character| !is_topic_character(character), "_");
        match self.tables_topic {
            Some(_) => self.topics.resolve(topic),
            None => topic,
        }
    }

    /// The indexes of the columns that `message.key.columns` names, in its order. `None` if it doesn't name the table.
    pub fn custom_key<'a>(
        &self,
        table: &str,
        columns: impl IntoIterator<Item = &'a str>,
    ) -> Option<Vec<usize>> {
        let (_, patterns) = self
            .keys
            .iter()
            .find(|(tables, _)| tables.is_match(table))?;
        let rank = |name| patterns.iter().position(|pattern| pattern.is_match(name));
        let columns = columns.into_iter().enumerate();
        let mut key =
            Vec::from_iter(columns.filter_map(|(index, name)| Some((rank(name)?, index))));
        key.sort();
        Some(key.into_iter().map(|(_, index)| index).collect())
    }

    /// What precedes `.Key`, `.Value` and `.Envelope` in the names of a topic's schemas.
    pub fn namespace(&self, topic: &str) -> String {
        let mode = self.config.text("schema.name.adjustment.mode");
        Vec::from_iter(topic.split('.').map(|part| adjust(mode, part))).join(".")
    }

    pub fn field_name(&self, column: &str) -> String {
        adjust(self.config.text("field.name.adjustment.mode"), column)
    }
}

impl Filter {
    /// An empty list allows everything.
    fn include(config: &Config, option: &str) -> Result<Self, InvalidOption> {
        let patterns = patterns(option, config.text(option))?;
        Ok(Self {
            is_include: !patterns.is_empty(),
            patterns,
        })
    }

    pub fn exclude(config: &Config, option: &str) -> Result<Self, InvalidOption> {
        Ok(Self {
            patterns: patterns(option, config.text(option))?,
            is_include: false,
        })
    }

    fn either(config: &Config, kind: &str) -> Result<Self, InvalidOption> {
        let (include, exclude) = (
            format!("{kind}.include.list"),
            format!("{kind}.exclude.list"),
        );
        match (config.text(&include), config.text(&exclude)) {
            (_, "") => Self::include(config, &include),
            ("", _) => Self::exclude(config, &exclude),
            _ => Err(InvalidOption::new(
                &exclude,
                format!("set either this or {include}, not both"),
            )),
        }
    }

    pub fn allows(&self, name: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.is_match(name)) == self.is_include
    }
}

/// True for a pattern that stands for one name, such as `shop.orders` or `shop\.orders`.
pub fn is_plain_name(pattern: &str) -> bool {
    let name = pattern
        .trim_start_matches('^')
        .trim_end_matches('$')
        .replace("\\.", ".")
        .replace("[.]", ".");
    name.chars()
        .all(|it| it.is_alphanumeric() || "._- ".contains(it))
}

/// SQL knows a table by its topic, so `a b` must not get the topic of `a_b`.
fn escaped(name: &str) -> String {
    let part = |it: char| match is_topic_character(it) && it != '.' {
        true => it.to_string(),
        false => format!("_u{:04x}", u32::from(it)),
    };
    name.chars().map(part).collect()
}

fn is_topic_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

pub fn require(
    config: &Config,
    option: &str,
    expected: &str,
    is_valid: fn(&str) -> bool,
) -> Result<(), InvalidOption> {
    match is_valid(config.text(option)) {
        true => Ok(()),
        false => Err(InvalidOption::new(option, format!("expected {expected}"))),
    }
}

fn check(config: &Config) -> Result<(), InvalidOption> {
    crate::unsupported::refuse(config, UNSUPPORTED)?;
    for option in ["topic.prefix", "topic.delimiter", "topic.heartbeat.prefix"] {
        require(
            config,
            option,
            "letters, digits, '.', '_' and '-'",
            |name| !name.is_empty() && name.chars().all(is_topic_character),
        )?;
    }
    require(config, "skipped.operations", "c, u, d, t or none", |list| {
        list.split(',')
            .all(|code| matches!(code.trim(), "c" | "u" | "d" | "t" | "none" | ""))
    })
}

fn check_signals(config: &Config) -> Result<(), InvalidOption> {
    if config.text(SIGNAL_TABLE.name).is_empty() {
        return Ok(());
    }
    crate::unsupported::refuse(
        config,
        &[
            ("read.only", "false"),
            ("signal.enabled.channels", "source"),
        ],
    )?;
    require(
        config,
        SIGNAL_TABLE.name,
        "the full name of a table, such as shop.signals",
        |name| {
            name.split_once('.')
                .is_some_and(|(schema, table)| !schema.is_empty() && !table.is_empty())
        },
    )?;
    require(
        config,
        "skipped.operations",
        "a list without c, because signals are inserts",
        |list| !list.contains('c'),
    )
}

/// A regular expression that must match a whole name, in any case.
pub fn pattern(option: &str, text: &str) -> Result<Regex, InvalidOption> {
    whole_match(option, &format!("(?i){}", text.trim()))
}

fn patterns(option: &str, list: &str) -> Result<Vec<Regex>, InvalidOption> {
    let items = list.split(',').filter(|item| !item.trim().is_empty());
    items.map(|item| pattern(option, item)).collect()
}

fn keys(config: &Config) -> Result<Vec<(Regex, Vec<Regex>)>, InvalidOption> {
    const OPTION: &str = "message.key.columns";
    let parse = |entry: &str| match entry.rsplit_once(':') {
        Some((table, columns)) => Ok((pattern(OPTION, table)?, patterns(OPTION, columns)?)),
        None => Err(InvalidOption::new(
            OPTION,
            "expected schema.table:column,column",
        )),
    };
    config
        .text(OPTION)
        .split_terminator(';')
        .map(parse)
        .collect()
}

fn adjust(mode: &str, name: &str) -> String {
    if mode == "none" {
        return name.to_owned();
    }
    let start = if name.starts_with(|c: char| c.is_ascii_digit()) {
        "_"
    } else {
        ""
    };
    format!(
        "{start}{}",
        name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
    )
}
