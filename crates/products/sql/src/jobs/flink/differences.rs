//! What `EXPLAIN` shows for a view on Flink: where its result can differ from ours, and the script.

use std::collections::{BTreeMap, BTreeSet};

use super::Script;

/// A way in which Flink can give another result. `docs/sql/flink.md` lists them all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    Delay,
    Records,
    NotJson,
    Avro,
    Collections,
    Overflow,
    Rounding,
    Functions,
    Estimates,
    Late,
    Clocks,
    Alignment,
    Changes,
    Copies,
    Sessions,
    Ties,
    Expiry,
    Versions,
}

pub(super) type Differences = BTreeSet<Difference>;

impl Difference {
    fn text(self) -> &'static str {
        match self {
            Self::Delay => {
                "delay: rows appear with each checkpoint, and in no order between keys, so the view has no watermark, and isn't consistent with other views while data flows"
            }
            Self::Records => {
                "bad records: a field needs the exact name of its column, outside any envelope, or it is NULL; a time or date that is neither ISO 8601 nor a whole number is a dead letter"
            }
            Self::NotJson => {
                "bad records of a SOURCE: one that isn't a JSON object is skipped without a dead letter, and a dead letter has only the declared fields, as text"
            }
            Self::Avro => {
                "Avro: a record that the topic's schema of today can't read blocks the job, such as one without a schema id or with a new symbol of an enum"
            }
            Self::Estimates => {
                "estimates: approx_distinct and approx_percentile_cont are exact, and store each distinct value"
            }
            Self::Collections => {
                "ARRAY and MAP: an element that doesn't fit is rounded or NULL, and a time must end in Z"
            }
            Self::Overflow => {
                "overflow: whole numbers wrap around, and decimals become NULL; a division by zero or a failed CAST blocks the job instead of making a dead letter"
            }
            Self::Rounding => {
                "rounding: a CAST to a whole number cuts digits off, and quotients and averages can differ in their last digits"
            }
            Self::Functions => {
                "functions: Flink's manual applies to NULL and unusual arguments, to patterns, and to the text of numbers and times"
            }
            Self::Late => {
                "late rows: event time has milliseconds; watermarks move on a timer, so other rows are late, and no topic gets them"
            }
            Self::Clocks => {
                "wrong clocks: one event time far ahead moves the watermark, although its record is a dead letter; all later rows are then late, and dropped"
            }
            Self::Alignment => {
                "uneven inputs: no partition waits for the others, so a replay can make the state grow"
            }
            Self::Changes => {
                "changes: an update is a deletion and then a new row; a total over no rows has no row"
            }
            Self::Copies => {
                "copies: DISTINCT ON ignores dedupe.within, and stores keys for state.ttl, or else forever"
            }
            Self::Sessions => "SESSION: a WHERE can apply before the sessions are formed",
            Self::Ties => "ties: any of the rows with an equal ORDER BY can come first",
            Self::Expiry => {
                "state.ttl: it counts the time on Flink's clocks, and groups, ranks and the rows of tables expire too"
            }
            Self::Versions => "FOR SYSTEM_TIME AS OF: deletions from its table are ignored",
        }
    }
}

/// The lines of a script for Flink's SQL client. The differences come first, as comments.
pub(crate) fn explain(script: &Script) -> Vec<String> {
    let notes = script
        .differences
        .iter()
        .map(|it| format!("-- {}", it.text()));
    let client = BTreeMap::from(
        ["bootstrap.servers", "schema.registry.url"]
            .map(|it| (it.to_owned(), "HOST:PORT".to_owned())),
    );
    let statements = script
        .set_statements()
        .chain(script.definitions(&client))
        .chain([script.insert.clone()]);
    let text = statements.map(|it| it + ";\n").collect::<String>();
    let heading = "-- Where Flink's result can differ:".to_owned();
    [heading]
        .into_iter()
        .chain(notes)
        .chain(text.lines().map(str::to_owned))
        .collect()
}
