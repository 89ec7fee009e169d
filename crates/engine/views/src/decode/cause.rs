//! What can be wrong with a record, in the words that users see.

use mainstem_plugin::BadRecord;
use mainstem_schema::wire::SchemaId;

/// Why a record isn't a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum DecodeErrorCause {
    #[error("the value isn't UTF-8 text")]
    NotText,
    #[error("the value isn't valid JSON")]
    NotJson,
    #[error("the value isn't a JSON object")]
    NotObject,
    #[error("the value isn't Debezium's event of a changed row")]
    NotChange,
    #[error(
        "the event truncates the table, but this reader keeps the rows from before it; capture the table into a new topic with one partition, or use CREATE SOURCE for the whole database"
    )]
    Truncate,
    #[error("the value doesn't start with a schema id, and no header has one")]
    NoSchemaId,
    #[error("the value has a schema id; use a format with a schema, such as 'avro'")]
    HasSchemaId,
    #[error("the registry has no usable schema with id {id}")]
    UnknownSchema { id: SchemaId },
    #[error("the value doesn't fit schema id {id}: {violation}")]
    Payload { id: SchemaId, violation: String },
    /// Debezium leaves out large values that an update didn't change.
    #[error("Debezium didn't send \"{column}\"; set REPLICA IDENTITY FULL on its table")]
    Unsent { column: String },
    /// A CSV line has more or fewer fields than there are columns.
    #[error("{found} fields instead of {wanted}")]
    FieldCount { found: usize, wanted: usize },
    #[error("the value has more than one line")]
    SeveralLines,
    #[error("the line has another delimiter; declare the topic WITH (delimiter = '{}')", .delimiter.escape_ascii())]
    Delimiter { delimiter: u8 },
    #[error("a quote isn't closed; a field with a line break must be in one record")]
    OpenQuote,
    #[error("a field goes on after its closing quote")]
    AfterQuote,
    #[error("the line is a header")]
    Header,
    #[error(
        "the line is a header with another order than the columns, so rows have their fields in the wrong columns"
    )]
    HeaderOrder,
    /// Several fields match a column if case is ignored.
    #[error("several fields match column \"{column}\"")]
    Ambiguous { column: String },
    #[error("\"{column}\" isn't {column_type}")]
    Type {
        column: String,
        /// With an article: "an INT".
        column_type: String,
        /// The field, perhaps with advice. It isn't in the message, because records are counted by their messages.
        example: Option<String>,
    },
    #[error(
        "\"{column}\" has too many values, counting missing fields; declare fewer fields, or TEXT"
    )]
    TooManyValues { column: String },
    #[error("\"{column}\" can't be computed")]
    Computed {
        column: String,
        /// The error of its expression.
        example: Option<String>,
    },
    /// The column is `NOT NULL` or part of the primary key.
    #[error("\"{column}\" is missing")]
    Missing { column: String },
    /// The key of a deletion isn't the primary key.
    #[error("the record deletes a row, but its key isn't the primary key ({columns})")]
    OtherKey { columns: String },
    /// The database has another key than the TABLE, and sent only that.
    #[error(
        "the event deletes a row, but lacks its primary key ({columns}); declare the record key, or set REPLICA IDENTITY FULL on its table"
    )]
    NoOldKey { columns: String },
    /// Records without a value are only allowed in a TABLE, where they delete a row.
    #[error("the record has no value")]
    NoValue,
    /// One such record would close every window.
    #[error(
        "event time out of range: before 1970, after 9998, or more than a day after the record's timestamp"
    )]
    EventTime,
}

impl From<DecodeErrorCause> for BadRecord {
    fn from(cause: DecodeErrorCause) -> Self {
        match cause {
            DecodeErrorCause::Truncate => Self::truncate(cause),
            _ => Self::new(cause),
        }
    }
}

impl DecodeErrorCause {
    /// Removes what only one record has, so that equal causes remain.
    pub(crate) fn take_example(&mut self) -> Option<String> {
        match self {
            Self::Type { example, .. } | Self::Computed { example, .. } => example.take(),
            _ => None,
        }
    }
}
