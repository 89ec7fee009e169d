//! SQL's use of the schema registry: columns from schemas, and schemas from columns.

mod alternatives;
mod columns;
mod output;

use mainstem_jobs::JobError;
use mainstem_registry::RegistryError;

use crate::error::{SqlError, Unavailable};
pub(crate) use columns::derive;
pub use columns::schema_fields;
pub(crate) use output::{AvroIds, avro_record};

/// A job waits for a registry that can't be reached. Its records aren't at fault.
pub(crate) fn job_error(error: RegistryError) -> JobError {
    match error.is_retriable() {
        true => JobError::Unavailable(Box::new(error)),
        false => JobError::Body(Box::new(error)),
    }
}

impl From<RegistryError> for SqlError {
    fn from(error: RegistryError) -> Self {
        // In a schema that SQL derives, only the name of a column can be invalid.
        if let RegistryError::InvalidNewSchema(cause) = error {
            return Self::new(format!("in Avro, {cause}")).hint("name the column with AS");
        }
        Self {
            cluster: error.is_retriable().then_some(Unavailable::Unreachable),
            ..Self::new(error.to_string())
        }
    }
}
