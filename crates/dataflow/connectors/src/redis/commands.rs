//! Turns a record into commands. Repeating them doesn't change the stored value.

use std::sync::Arc;

use mainstem_plugin::{BadRecord, Config, Datum, Kind, Record, Schema, Value};
use redis::{Cmd, cmd};

use crate::text;

enum Shape {
    String,
    Hash,
    Json,
}

pub struct Encoder {
    shape: Shape,
    /// The keyspace and the separator.
    template: String,
    /// The template, filled in for the topic of the previous record.
    prefix: Option<(Arc<str>, String)>,
    ttl_seconds: Option<i64>,
}

impl Encoder {
    pub fn new(config: &Config) -> Self {
        Self {
            shape: match config.text("redis.type") {
                "HASH" => Shape::Hash,
                "JSON" => Shape::Json,
                _ => Shape::String,
            },
            template: match config.text("redis.keyspace") {
                "" => String::new(),
                keyspace => [keyspace, config.text("redis.separator")].concat(),
            },
            prefix: None,
            ttl_seconds: Some(config.number("redis.key.ttl")).filter(|ttl| *ttl > 0),
        }
    }

    /// The pattern for `SCAN` that matches the keys of a topic.
    pub fn pattern(&self, topic: &str) -> String {
        let mut pattern = String::new();
        for character in prefix_of(&self.template, topic).chars() {
            if "*?[]\\".contains(character) {
                pattern.push('\\');
            }
            pattern.push(character);
        }
        pattern + "*"
    }

    pub fn encode(&mut self, record: Record) -> Result<Vec<Cmd>, BadRecord> {
        self.prefix.take_if(|(topic, _)| *topic != record.topic);
        let (_, prefix) = self.prefix.get_or_insert_with(|| {
            let prefix = prefix_of(&self.template, &record.topic);
            (record.topic.clone(), prefix)
        });
        let key = [prefix.as_bytes(), &text::of_key(record.key)?].concat();
        let Datum { schema, value } = record.value;
        let schema = schema.as_deref();
        let mut commands = match self.shape {
            _ if value.is_null() => return Ok(vec![command("DEL", &key)]),
            Shape::String => vec![command("SET", (&key, text::of_value(schema, value)?))],
            Shape::Json => vec![command(
                "JSON.SET",
                (&key, "$", text::of_value(schema, value)?),
            )],
            Shape::Hash => hash(&key, schema, value)?,
        };
        commands.extend(self.ttl_seconds.map(|ttl| command("EXPIRE", (&key, ttl))));
        Ok(commands)
    }
}

fn prefix_of(template: &str, topic: &str) -> String {
    template.replace("${topic}", topic)
}

fn hash(key: &[u8], schema: Option<&Schema>, value: Value) -> Result<Vec<Cmd>, BadRecord> {
    let (mut set, mut delete) = (None, None);
    let mut add = |name: &[u8], schema, value: Value| {
        match value {
            Value::Null => delete.get_or_insert_with(|| command("HDEL", key)).arg(name),
            value => set
                .get_or_insert_with(|| command("HSET", key))
                .arg(name)
                .arg(text::of_value(schema, value)?),
        };
        Ok::<_, BadRecord>(())
    };
    match (schema.map(|schema| &schema.kind), value) {
        (Some(Kind::Struct(fields)), Value::Struct(values)) => {
            for (field, value) in fields.iter().zip(values) {
                add(field.name.as_bytes(), Some(&*field.schema), value)?;
            }
        }
        (kind, Value::Map(entries)) => {
            let (names, values) = match kind {
                Some(Kind::Map(names, values)) => (Some(&**names), Some(&**values)),
                _ => (None, None),
            };
            for (name, value) in entries {
                add(&text::of_value(names, name)?, values, value)?;
            }
        }
        _ => {
            return Err(BadRecord::new(
                "a hash needs a value with fields; check value.converter, or set redis.type=STRING",
            ));
        }
    }
    Ok(set.into_iter().chain(delete).collect())
}

fn command(name: &str, arguments: impl redis::ToRedisArgs) -> Cmd {
    let mut command = cmd(name);
    command.arg(arguments);
    command
}
