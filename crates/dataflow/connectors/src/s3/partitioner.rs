//! Finds the time and the directory of a record.

use std::fmt::Write;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use mainstem_convert::java::DatePattern;
use mainstem_convert::number::widen;
use mainstem_plugin::{BadRecord, Config, InvalidOption, Record, Value};
use mainstem_sinks::DatabaseValue;

use super::limits::DIRECTORY_BYTES_MAX;
use crate::columns::{LogicalType, Typed};

pub const DEFAULT: &str = "io.confluent.connect.storage.partitioner.DefaultPartitioner";
pub const FIELD: &str = "io.confluent.connect.storage.partitioner.FieldPartitioner";
pub const TIME: &str = "io.confluent.connect.storage.partitioner.TimeBasedPartitioner";
pub const DAILY: &str = "io.confluent.connect.storage.partitioner.DailyPartitioner";
pub const HOURLY: &str = "io.confluent.connect.storage.partitioner.HourlyPartitioner";

const DAY_MS: i64 = 86_400_000;

enum Layout {
    Partition,
    Fields(Vec<String>),
    Time { pattern: DatePattern, duration: i64 },
}

enum TimeSource {
    Unused,
    Clock,
    Record,
    Field(String),
}

pub struct Partitioner {
    /// Empty, or ends with a slash.
    root: String,
    layout: Layout,
    time_source: TimeSource,
    zone: TimeZone,
}

impl Partitioner {
    pub fn new(config: &Config) -> Result<Self, InvalidOption> {
        let layout = layout(config)?;
        let is_by_time = matches!(layout, Layout::Time { .. });
        let time_source = match config.text("timestamp.extractor") {
            _ if !is_by_time && config.number::<i64>("rotate.interval.ms") < 1 => {
                TimeSource::Unused
            }
            "RecordField" => TimeSource::Field(config.text("timestamp.field").to_owned()),
            "Wallclock" => TimeSource::Clock,
            "" if is_by_time => TimeSource::Clock,
            _ => TimeSource::Record,
        };
        let root = match config.text("topics.dir").trim_matches('/') {
            "" => String::new(),
            root if has_dot_segment(root) => {
                return Err(InvalidOption::new(
                    "topics.dir",
                    "a directory can't be named . or ..",
                ));
            }
            root => format!("{root}/"),
        };
        let zone = TimeZone::get(config.text("timezone")).map_err(|_| {
            InvalidOption::new("timezone", "expected a name such as UTC or Europe/Berlin")
        })?;
        Ok(Self {
            root,
            layout,
            time_source,
            zone,
        })
    }

    pub fn uses_clock(&self) -> bool {
        matches!(self.time_source, TimeSource::Clock)
    }

    /// The field that has a record's time, if there is one.
    pub fn time_field(&self) -> Option<&str> {
        match &self.time_source {
            TimeSource::Field(path) => Some(path),
            _ => None,
        }
    }

    /// In milliseconds since 1970, like all times here.
    pub fn time(&self, record: &Record, now: i64) -> Result<i64, BadRecord> {
        match &self.time_source {
            TimeSource::Unused => Ok(0),
            TimeSource::Clock => Ok(now),
            TimeSource::Record => record.timestamp.ok_or_else(|| {
                BadRecord::new("the record has no timestamp; change timestamp.extractor")
            }),
            TimeSource::Field(path) => field(record, path)
                .and_then(|field| self.read_time(field))
                .ok_or_else(|| {
                    BadRecord::new(format!(
                        "the field {path} is missing or isn't a time; check timestamp.field"
                    ))
                }),
        }
    }

    /// What all directories of a topic start with. Example: `topics/orders/`.
    pub fn top(&self, topic: &str) -> String {
        format!("{}{topic}/", self.root)
    }

    /// Example: `topics/orders/country=DE`.
    pub fn directory(
        &self,
        record: &Record,
        partition: i32,
        time: i64,
        out: &mut String,
    ) -> Result<(), BadRecord> {
        out.clone_from(&self.root);
        out.push_str(&record.topic);
        match &self.layout {
            Layout::Partition => out.extend(["/partition=", itoa::Buffer::new().format(partition)]),
            Layout::Fields(names) => {
                for name in names {
                    write_field(record, name, out)?;
                }
            }
            Layout::Time { pattern, duration } => {
                let path = self
                    .round_down(time, *duration)
                    .and_then(|start| pattern.format(start, &self.zone));
                let path = path.ok_or_else(|| {
                    BadRecord::new(format!(
                        "the time {time} is out of range; it must be in milliseconds"
                    ))
                })?;
                out.extend(["/", path.trim_matches('/')]);
            }
        }
        if out.len() > DIRECTORY_BYTES_MAX || has_dot_segment(out) {
            return Err(BadRecord::new(format!(
                "the record's directory is longer than {DIRECTORY_BYTES_MAX} bytes, or has . or .. in it"
            )));
        }
        Ok(())
    }

    /// The first multiple of `interval` after `now`, counted from midnight.
    pub fn next_tick(&self, now: i64, interval: i64) -> i64 {
        let midnight = self.round_down(now, DAY_MS).unwrap_or_default();
        (now - (now - midnight) % interval).saturating_add(interval)
    }

    /// Rounds in local time, so a day starts at midnight also when it has 23 hours.
    fn round_down(&self, time: i64, duration: i64) -> Option<i64> {
        let offset = self.zone.to_offset(Timestamp::from_millisecond(time).ok()?);
        let excess = (time + i64::from(offset.seconds()) * 1000).rem_euclid(duration);
        let start =
            offset.to_datetime(Timestamp::from_millisecond(time.checked_sub(excess)?).ok()?);
        Some(self.zone.to_timestamp(start).ok()?.as_millisecond())
    }

    fn read_time(&self, field: Typed<'_>) -> Option<i64> {
        let local = |text: &str| self.zone.to_timestamp(text.parse()?);
        match LogicalType::of(field.schema).cell(field).ok()? {
            DatabaseValue::Int(millis) => Some(millis),
            DatabaseValue::Date(days) => {
                let midnight = Timestamp::from_millisecond(i64::from(days) * DAY_MS).ok()?;
                let local = self.zone.to_timestamp(TimeZone::UTC.to_datetime(midnight));
                Some(local.ok()?.as_millisecond())
            }
            DatabaseValue::Timestamp(micros) => Some(micros.div_euclid(1000)),
            DatabaseValue::Text(text) => Some(
                text.parse()
                    .or_else(|_| local(&text))
                    .ok()?
                    .as_millisecond(),
            ),
            _ => None,
        }
    }
}

fn layout(config: &Config) -> Result<Layout, InvalidOption> {
    let needed = |option| InvalidOption::new(option, "this partitioner.class needs it");
    let (pattern, duration) = match config.text("partitioner.class") {
        DEFAULT => return Ok(Layout::Partition),
        FIELD => {
            let names = config.list("partition.field.name");
            names
                .first()
                .ok_or_else(|| needed("partition.field.name"))?;
            return Ok(Layout::Fields(
                names.into_iter().map(str::to_owned).collect(),
            ));
        }
        DAILY => ("'year'=yyyy/'month'=MM/'day'=dd", DAY_MS),
        HOURLY => ("'year'=yyyy/'month'=MM/'day'=dd/'hour'=HH", DAY_MS / 24),
        _ => (
            config.text("path.format"),
            config.number("partition.duration.ms"),
        ),
    };
    if pattern.is_empty() {
        return Err(needed("path.format"));
    }
    if duration < 1 {
        return Err(needed("partition.duration.ms"));
    }
    let pattern = DatePattern::new(pattern)
        .map_err(|cause| InvalidOption::new("path.format", cause.to_string()))?;
    Ok(Layout::Time { pattern, duration })
}

fn field<'a>(record: &'a Record, path: &str) -> Option<Typed<'a>> {
    path.split('.')
        .try_fold(Typed::of(&record.value), Typed::field)
}

/// Escapes as Hive does, so a value can't add directories.
fn write_field(record: &Record, name: &str, out: &mut String) -> Result<(), BadRecord> {
    out.extend(["/", name, "="]);
    let found = field(record, name);
    match found.map(|field| field.value) {
        Some(Value::Null) => out.push_str("null"),
        Some(Value::Boolean(flag)) => out.push_str(if *flag { "true" } else { "false" }),
        Some(Value::Int(number)) => {
            let number = widen(found.and_then(|field| field.schema), *number);
            out.push_str(itoa::Buffer::new().format(number));
        }
        Some(Value::String(text)) => {
            for letter in text.chars() {
                match letter {
                    '/' | '\\' | '%' | '=' | '?' | ..' ' => {
                        _ = write!(out, "%{:02X}", u32::from(letter));
                    }
                    _ => out.push(letter),
                }
            }
        }
        _ => {
            return Err(BadRecord::new(format!(
                "the field {name} is missing, or isn't a string, an integer or a boolean; check partition.field.name"
            )));
        }
    }
    Ok(())
}

/// A URL would resolve such a segment, and could reach another bucket.
fn has_dot_segment(path: &str) -> bool {
    path.split('/').any(|segment| matches!(segment, "." | ".."))
}
