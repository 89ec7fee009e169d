//! The registry for code in the same process, such as SQL. Ids are those of the default context.

use std::sync::Arc;
use std::time::Instant;

use mainstem_schema::{Reference, Schema, SchemaType};

use crate::decide::{self, Proposal};
use crate::model::Definition;
use crate::model::subject::{self, DEFAULT_CONTEXT};
use crate::state::State;
use crate::{Registry, RegistryError};

/// The latest version of a subject.
#[derive(Clone, Debug)]
pub struct Latest {
    pub id: i32,
    pub version: i32,
    pub schema: Arc<Schema>,
}

impl Registry {
    /// The schemas with these ids. An id is left out if it isn't registered now, or if its schema can't be parsed.
    pub async fn schemas(
        &self,
        ids: impl IntoIterator<Item = i32>,
    ) -> Result<Vec<(i32, Arc<Schema>)>, RegistryError> {
        let snapshot = self.store.refresh(Instant::now()).await?;
        let find = |id| Some((id, snapshot.schema(id).ok()?));
        Ok(ids.into_iter().filter_map(find).collect())
    }

    /// The latest version of a subject.
    pub async fn latest(&self, subject: &str) -> Result<Latest, RegistryError> {
        let snapshot = self.store.refresh(Instant::now()).await?;
        let subject = resolve(&snapshot.state, subject)?;
        let latest = snapshot.state.latest(&subject, false)?;
        Ok(Latest {
            id: latest.id,
            version: latest.number,
            schema: snapshot.schema(latest.id)?,
        })
    }

    /// Registers a schema unless the subject has it already, and returns its id.
    pub async fn register(
        &self,
        subject: &str,
        schema_type: SchemaType,
        text: &str,
        references: &[Reference],
    ) -> Result<i32, RegistryError> {
        let definition = Definition {
            schema_type,
            references: references.to_vec(),
            text: text.to_owned(),
            ..Definition::default()
        };
        let proposal = Proposal {
            definition,
            ..Proposal::default()
        };
        let decide = |state: &State| decide::register(state, &resolve(state, subject)?, &proposal);
        Ok(self.store.run(decide).await?.id)
    }
}

fn resolve(state: &State, name: &str) -> Result<String, RegistryError> {
    let name = state.follow_alias(&subject::qualify(DEFAULT_CONTEXT, name));
    match subject::context(&name) {
        DEFAULT_CONTEXT => Ok(name),
        _ => Err(RegistryError::Unsupported("contexts outside the REST API")),
    }
}
