//! The pure core: it takes the signals out of the stream's records, and puts each chunk in the place of its closing watermark.

use std::sync::Arc;

use mainstem_plugin::{Record, Value};

use super::plan::Plan;
use super::signal::{BadSignal, Signal, WINDOW_CLOSE, WINDOW_OPEN};
use super::window::{Window, after, operation};

pub struct Merger {
    /// The topic that the signal table would have.
    pub signals: Arc<str>,
    pub plan: Plan,
    /// The next chunk of the plan's current table.
    pub window: Option<Window>,
}

/// What happened in a batch.
#[derive(Default)]
pub struct Merged {
    pub has_signals: bool,
    /// The table whose copy has ended.
    pub completed: Option<String>,
}

impl Merger {
    pub fn merge(&mut self, records: &mut Vec<Record>) -> Merged {
        let mut merged = Merged::default();
        if self.window.is_none() && records.iter().all(|record| record.topic != self.signals) {
            return merged;
        }
        for record in std::mem::take(records) {
            if record.topic != self.signals {
                self.window.take_if(|window| !window.apply(&record));
                records.push(record);
            } else if operation(&record) == Some("c") {
                let row = after(&record);
                if let Err(error) = self.obey(row, records, &mut merged) {
                    let id = row.first().and_then(Value::as_str).unwrap_or_default();
                    self.plan.skipped.add_signal(
                        &format!("signal {id:?}"),
                        &format!("ignored, because {error}"),
                    );
                }
            }
        }
        merged
    }

    fn obey(
        &mut self,
        row: &[Value],
        records: &mut Vec<Record>,
        merged: &mut Merged,
    ) -> Result<(), BadSignal> {
        let [
            Value::String(id),
            Value::String(kind),
            data @ (Value::String(_) | Value::Null),
        ] = row
        else {
            return Err(BadSignal::Columns);
        };
        // A CHAR column pads its values.
        let (id, kind, data) = (
            id.trim_end(),
            kind.trim_end(),
            data.as_str().unwrap_or_default(),
        );
        if kind == WINDOW_OPEN || kind == WINDOW_CLOSE {
            // Other watermarks are from before a restart, or of a chunk that was dropped.
            if let Some(window) = self.window.take_if(|window| window.id == id) {
                match window.failure {
                    Some(cause) => self.plan.skip(cause),
                    None => merged.completed = self.plan.advance(window.close(records)),
                }
            }
            return Ok(());
        }
        let signal = Signal::parse(kind, data)?;
        // A filter may name people, so only a message for the log goes there.
        let data = matches!(signal, Signal::Log).then_some(data);
        tracing::info!(id, kind, data, "received a signal");
        if matches!(signal, Signal::Stop(_) | Signal::Pause | Signal::Resume) {
            self.window = None;
        }
        merged.has_signals = true;
        self.plan.apply(signal)
    }
}
