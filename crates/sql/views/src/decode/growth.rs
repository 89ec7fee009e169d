//! Notices a record that needs wider columns than those that were guessed. The job stops before it, so that it doesn't become a dead letter.

use std::sync::{Arc, OnceLock};

use datafusion::arrow::error::ArrowError;
use mainstem_client::Record;
use mainstem_rows::guess::grow;
use mainstem_rows::schema::{Format, TopicSchema};

use super::Decoder;
use super::debezium::{self, Change};

/// Gets the rows that a decoder has, and those that it needs.
pub type Outgrowth = Arc<OnceLock<(TopicSchema, TopicSchema)>>;

/// The JSON object with the row of a record, if its values decide the types.
pub fn guessed_row(format: Format, record: &Record) -> Option<&[u8]> {
    let value = record.value.as_deref()?;
    match format {
        Format::Json => Some(value),
        Format::Debezium => match debezium::change(value).ok()? {
            (
                Change::Row(row) | Change::Update { after: row, .. } | Change::Flattened(row),
                None,
            ) => Some(row),
            _ => None,
        },
        _ => None,
    }
}

impl Decoder {
    /// Called for a record with a field that may not fit its column.
    #[cold]
    pub(super) fn note_misfit(&self, record: &Record) {
        if let Some(outgrowth) = &self.outgrowth
            && let Some(row) = guessed_row(self.schema.format, record)
        {
            let mut wider = self.schema.clone();
            if grow(&mut wider, row) {
                outgrowth.get_or_init(|| (self.schema.clone(), wider));
            }
        }
    }

    /// Fails once a record has outgrown the columns.
    pub fn check_width(&self) -> Result<(), ArrowError> {
        match self.outgrowth.as_ref().and_then(|it| it.get()) {
            Some((rows, _)) => Err(ArrowError::SchemaError(format!(
                "a record of topic {} needs wider columns",
                rows.topic
            ))),
            None => Ok(()),
        }
    }
}
