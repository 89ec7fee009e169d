//! The key of a table that has none. See `docs/adr/0094-tables-without-a-key.md`.
//!
//! It is a hash of the row and the number of the copy: two equal rows are `93c2…-1` and `93c2…-2`. An insert takes the next number, and a
//! delete removes the last one, so the numbers of a hash never have a gap. A scan counts the copies itself. For a change, the runtime counts
//! those in the topic.

use std::collections::{BTreeSet, HashMap};
use std::sync::Mutex;

use aws_lc_rs::digest::{SHA256, digest};
use mainstem_plugin::{Field, SourceOffset, Value};
use mainstem_stdx::{lock, text::hex};
use serde_json::{Map, Value as Json};

use super::pieces::{self, Unreadable};

const VERSION: u64 = 1;
const NAME: &str = "_row";

/// The topics that have a hidden key. A topic keeps its kind of key, also if its table gains or loses a primary key.
#[derive(Default)]
pub struct HiddenKeys(Mutex<Kinds>);

#[derive(Default)]
struct Kinds {
    hidden: BTreeSet<String>,
    is_changed: bool,
    /// The topics with their table's key. `None` unless this is the task: a comparison follows what that has stored.
    keyed: Option<BTreeSet<String>>,
}

impl HiddenKeys {
    pub fn load(&self, offsets: &[SourceOffset]) -> Result<(), Unreadable> {
        lock(&self.0).hidden = pieces::read(offsets, VERSION, partition)?.unwrap_or_default();
        Ok(())
    }

    /// From now on, a new table without a key gets a hidden one. These topics keep the key that they have.
    pub(super) fn assign_beside(&self, existing: impl IntoIterator<Item = String>) {
        lock(&self.0).keyed = Some(existing.into_iter().collect());
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.0).hidden.is_empty()
    }

    pub fn contains(&self, topic: &str) -> bool {
        lock(&self.0).hidden.contains(topic)
    }

    /// True if the topic has a hidden key, or would get one for a table without a key.
    pub fn allows(&self, topic: &str) -> bool {
        let Kinds { hidden, keyed, .. } = &*lock(&self.0);
        hidden.contains(topic) || keyed.as_ref().is_some_and(|it| !it.contains(topic))
    }

    /// Chooses the key of a new topic. Returns true if it has just got a hidden one.
    pub fn assign(&self, topic: &str, has_key: bool) -> bool {
        let kinds = &mut *lock(&self.0);
        match &mut kinds.keyed {
            Some(keyed) if has_key => _ = keyed.insert(topic.to_owned()),
            Some(keyed) if !keyed.contains(topic) && kinds.hidden.insert(topic.to_owned()) => {
                kinds.is_changed = true;
                return true;
            }
            _ => {}
        }
        false
    }

    /// The offsets to store, if anything has changed since the last call.
    pub fn take_offsets(&self) -> Vec<SourceOffset> {
        let mut kinds = lock(&self.0);
        match std::mem::take(&mut kinds.is_changed) {
            true => pieces::write(&kinds.hidden, VERSION, partition),
            false => Vec::new(),
        }
    }
}

fn partition(piece: usize) -> Map<String, Json> {
    Map::from_iter([("tables_with_hidden_key".to_owned(), piece.into())])
}

/// A name that none of these fields has.
pub(super) fn name_beside(fields: &[Field]) -> String {
    let mut name = NAME.to_owned();
    while fields.iter().any(|it| it.name == name) {
        name.insert(0, '_');
    }
    name
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct RowHash([u8; 16]);

impl RowHash {
    /// This function is part of the stored format. It leaves out NULLs, so a new column without a default changes no key.
    pub(super) fn of(fields: &[Field], row: &[Value]) -> Self {
        let mut bytes = Vec::new();
        for (field, value) in fields.iter().zip(row).filter(|it| !it.1.is_null()) {
            write_bytes(b'n', field.name.as_bytes(), &mut bytes);
            write(value, &mut bytes);
        }
        let whole = digest(&SHA256, &bytes);
        Self(std::array::from_fn(|at| whole.as_ref()[at]))
    }

    /// The key without its number.
    pub(super) fn prefix(self) -> String {
        hex(&self.0) + "-"
    }
}

/// Counts the equal rows of one scan. It takes at most 40 bytes for each distinct row.
#[derive(Default)]
pub(super) struct CopyCounter(HashMap<u64, u64>);

impl CopyCounter {
    /// Half of the hash is enough: a collision only leaves a gap, which the first delete there reports for a repair.
    pub(super) fn next_key(&mut self, hash: RowHash) -> String {
        let half = u64::from_be_bytes(std::array::from_fn(|at| hash.0[at]));
        let count = self.0.entry(half).or_default();
        *count += 1;
        format!("{}{count}", hash.prefix())
    }
}

fn write_bytes(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    out.extend((bytes.len() as u64).to_be_bytes());
    out.extend(bytes);
}

/// The mappings of types bound the depth.
fn write(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(b'0'),
        Value::Boolean(truth) => out.push(if *truth { b't' } else { b'f' }),
        Value::Int(number) => write_bytes(b'i', &number.to_be_bytes(), out),
        Value::Float(number) if number.is_nan() => out.push(b'?'),
        Value::Float(number) => write_bytes(b'd', &(number + 0.0).to_be_bytes(), out),
        Value::String(text) => write_bytes(b's', text.as_bytes(), out),
        Value::Bytes(bytes) => write_bytes(b'b', bytes, out),
        Value::Array(parts) | Value::Struct(parts) => {
            out.push(b'[');
            for part in parts {
                write(part, out);
            }
            out.push(b']');
        }
        Value::Map(entries) => {
            out.push(b'{');
            for (key, value) in entries {
                write(key, out);
                write(value, out);
            }
            out.push(b'}');
        }
    }
}

#[cfg(test)]
mod tests {
    use mainstem_plugin::{Kind, Schema};

    use super::*;

    #[test]
    fn a_topic_keeps_its_kind_of_key() {
        let keys = HiddenKeys::default();
        keys.assign_beside(["old".to_owned()]);
        for (topic, has_key, is_hidden) in [
            ("old", false, false),
            ("a", true, false),
            ("a", false, false),
            ("b", false, true),
            ("b", true, true),
        ] {
            keys.assign(topic, has_key);
            assert_eq!(keys.contains(topic), is_hidden, "{topic} {has_key}");
        }
        let later = HiddenKeys::default();
        later.load(&keys.take_offsets()).unwrap();
        later.assign("c", false);
        assert_eq!([later.contains("b"), later.contains("c")], [true, false]);
    }

    #[test]
    fn the_hash_of_a_row_is_stable_and_ignores_nulls() {
        let fields = ["a", "b"].map(|name| Field::new(name, Schema::new(Kind::String)));
        let hash = |row: &[Value]| RowHash::of(&fields, row).prefix();
        assert_eq!(hash(&["x".into()]), "78467e42d78595c1b7fb6bef51e5e603-");
        assert_eq!(hash(&["x".into(), Value::Null]), hash(&["x".into()]));
        assert_ne!(hash(&[Value::Null, "x".into()]), hash(&["x".into()]));
    }
}
