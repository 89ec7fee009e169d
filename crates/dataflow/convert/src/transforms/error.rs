//! Why a transform refuses a record. Messages name fields, never values: those may be private.

use mainstem_plugin::Kind;

pub type Result<T = (), E = TransformError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum TransformError {
    #[error("the transform needs a struct, or a JSON object without a schema; check the converter")]
    NoFields,
    #[error("the transform needs fields, but the data is null; skip such records with a predicate")]
    Null,
    #[error("the transform needs a schema; use a converter that has schemas")]
    NoSchema,
    #[error("the record has no timestamp")]
    NoTimestamp,
    #[error("only the records of a sink have an offset; remove offset.field")]
    NoOffset,
    #[error("there is no field {0}")]
    UnknownField(String),
    #[error("the result would have two fields named {0}; rename one")]
    DuplicateField(String),
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("the value can't be cast to {0:?}")]
    Cast(Kind),
    #[error("the time is outside the years 0 to 9999; check its unit")]
    TimeOutOfRange,
    #[error("a row of the outbox was updated; to skip updates, set table.op.invalid.behavior=warn")]
    OutboxUpdate,
    #[error("the result is too large; remove fields first")]
    TooLarge,
    #[error("field {0}: {1}")]
    InField(String, Box<TransformError>),
}

impl TransformError {
    pub fn within(self, field: &str) -> Self {
        Self::InField(field.to_owned(), Box::new(self))
    }
}
