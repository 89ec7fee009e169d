//! Tells which row a record belongs to, without its owner's converter.

use bytes::Bytes;
use mainstem_client::Record;
use serde_json::Value;

/// Either part may be unknown.
pub(super) struct Identity {
    /// The values of the fields that name the row, if the record is JSON and has them.
    pub(super) fields: Option<Bytes>,
    pub(super) key: Option<Bytes>,
}

impl Identity {
    pub(super) fn of(record: &Record, fields: &[String]) -> Self {
        let value = record.value.as_ref().filter(|_| !fields.is_empty());
        Self {
            fields: value.and_then(|value| values(&serde_json::from_slice(value).ok()?, fields)),
            key: record.key.clone(),
        }
    }

    /// Records with one key may be different rows, so the fields decide if both have them.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (&self.fields, &other.fields) {
            (Some(ours), Some(theirs)) => ours == theirs,
            _ => self.key.is_some() && self.key == other.key,
        }
    }

    /// Two identities that are the same share one of these.
    pub(super) fn parts(&self) -> impl Iterator<Item = &Bytes> {
        self.fields.iter().chain(&self.key)
    }
}

/// Looks inside the envelopes of Connect and Debezium too.
fn values(value: &Value, fields: &[String]) -> Option<Bytes> {
    let object = value.as_object()?;
    let own = fields.iter().map(|field| {
        let (_, found) = object
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(field))?;
        Some(
            found
                .as_str()
                .map_or_else(|| found.to_string(), str::to_owned),
        )
    });
    match own.collect::<Option<Vec<_>>>() {
        Some(own) => Some(format!("{own:?}").into()),
        None => ["payload", "after", "before"]
            .iter()
            .find_map(|name| values(object.get(*name)?, fields)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_decide_before_keys() {
        let identity = |(key, value): (&'static str, &'static str)| {
            let part = |text: &'static str| (!text.is_empty()).then(|| Bytes::from(text));
            let (topic, headers) = ("t".into(), Vec::new());
            let record = Record {
                topic,
                partition: 0,
                offset: 0,
                growths: 0,
                timestamp: 0,
                key: part(key),
                value: part(value),
                headers,
            };
            Identity::of(&record, &["id".to_owned()])
        };
        for (left, right, is_same) in [
            (("", r#"{"id":1,"n":5}"#), ("", r#"{"n":6,"ID":"1"}"#), true),
            (
                ("", r#"{"id":1}"#),
                ("", r#"{"payload":{"after":null,"before":{"id":1}}}"#),
                true,
            ),
            (("k", r#"{"id":1}"#), ("k", r#"{"id":2}"#), false),
            (("k", r#"{"id":1}"#), ("k", ""), true),
            (("k", "broken"), ("k", r#"{"id":2}"#), true),
            (("", "broken"), ("", "broken"), false),
        ] {
            assert_eq!(
                identity(left).is_same(&identity(right)),
                is_same,
                "{left:?} {right:?}"
            );
        }
    }
}
