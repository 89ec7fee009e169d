//! Changes of the tables `a`, `b` and `c`, fixed or drawn at random.

use mainstem_client::Record;
use proptest::prelude::*;

use super::record;

/// A changed row: table, id, k, and the new text. Without one, the row is deleted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    pub(super) table: &'static str,
    pub(super) id: i64,
    pub(super) k: Option<i64>,
    pub(super) x: Option<&'static str>,
}

impl Change {
    /// Both columns are the key of `c`.
    pub(super) fn key(self) -> String {
        let Self { table, id, k, .. } = self;
        match table {
            "c" => format!(r#"{{"id":{id},"k":{}}}"#, k.unwrap_or(0)),
            _ => format!(r#"{{"id":{id}}}"#),
        }
    }

    pub(super) fn record(self) -> Record {
        let Self { table, id, k, x } = self;
        let k = match (k, table) {
            (None, "c") => "0".to_owned(),
            (None, _) => "null".to_owned(),
            (Some(k), _) => k.to_string(),
        };
        let x = x.map(|x| {
            if x.is_empty() {
                "null".to_owned()
            } else {
                format!("\"{x}\"")
            }
        });
        let value = x.map(|x| format!(r#"{{"id":{id},"k":{k},"x":{x}}}"#));
        record(table, &self.key(), value)
    }
}

pub(super) fn change() -> impl Strategy<Value = Change> {
    let texts = vec![None, Some(""), Some("one"), Some("two")];
    let ks = vec![None, Some(0), Some(1), Some(2)];
    let table = prop::sample::select(vec!["a", "a", "b", "b", "c"]);
    let change = (
        table,
        0..4_i64,
        prop::sample::select(ks),
        prop::sample::select(texts),
    );
    change.prop_map(|(table, id, k, x)| Change { table, id, k, x })
}
