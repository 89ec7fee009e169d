//! Turns the outcome of a tool into a result of bounded size. It is always JSON, so the text of a record can't pass for ours.

use serde_json::{Value, json};

use super::limits::RESULT_BYTES_MAX;
use crate::failure::Failure;

/// The most items of a list and bytes of a text. Each step is tried until the result fits.
const CUTS: [(usize, usize); 6] = [
    (200, 4_000),
    (100, 1_000),
    (50, 500),
    (25, 300),
    (10, 200),
    (3, 100),
];

pub(super) fn of(outcome: Result<Value, Failure>) -> Value {
    let mut data = outcome.unwrap_or_else(|failure| {
        let (what, remedy, _) = failure.parts();
        json!({"error": {"what": what, "remedy": remedy}})
    });
    if !data.is_object() {
        data = json!({ "items": data });
    }
    let mut cuts = CUTS.iter();
    while data.to_string().len() > RESULT_BYTES_MAX {
        match cuts.next() {
            Some((items, bytes)) => {
                cut(&mut data, *items, *bytes);
                data["truncated"] = format!(
                    "lists are cut after {items} items, and texts after {bytes} bytes; ask for less"
                )
                .into();
            }
            None => {
                data =
                    json!({"error": {"what": "the result is too large", "remedy": "ask for less"}});
            }
        }
    }
    json!({"content": [{"type": "text", "text": data.to_string()}], "isError": data["error"].is_object(), "structuredContent": data})
}

fn cut(value: &mut Value, items: usize, bytes: usize) {
    match value {
        Value::String(text) if text.len() > bytes => {
            text.truncate(text.floor_char_boundary(bytes));
            text.push('…');
        }
        Value::Array(all) => {
            all.truncate(items);
            all.iter_mut().for_each(|it| cut(it, items, bytes));
        }
        Value::Object(fields) => fields.values_mut().for_each(|it| cut(it, items, bytes)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_that_is_cut_says_so() {
        for (rows, length, is_cut) in [(300, 10, false), (1, 100_000, true), (5_000, 3_000, true)] {
            let result = of(Ok(json!({"rows": vec!["é".repeat(length); rows]})));
            let data = &result["structuredContent"];
            assert!(data.to_string().len() <= RESULT_BYTES_MAX);
            assert_eq!(
                (data["truncated"].is_string(), data["rows"][0].is_string()),
                (is_cut, true)
            );
        }
    }
}
