//! The registry for code in the same process: contracts and SQL. Ids are those of the default context.

use std::sync::Arc;
use std::time::Instant;

use mainstem_schema::{Reference, Schema, SchemaType};

use crate::decide::{self, Proposal};
use crate::limits::STATE_AGE_MAX;
use crate::model::Definition;
use crate::model::subject::{self, DEFAULT_CONTEXT};
use crate::state::State;
use crate::{Registry, RegistryError};

/// The result of looking for a schema id.
#[derive(Clone, Debug)]
pub enum Lookup {
    Found(Arc<Schema>),
    UnknownId,
    /// The id exists, but no live version of the subject has it.
    NotInSubject,
    /// Another registry stored a schema that this one can't parse.
    Invalid(RegistryError),
    /// The state is too old to tell. Try again.
    Loading,
}

/// The latest version of a subject.
#[derive(Clone, Debug)]
pub struct Latest {
    pub id: i32,
    pub version: i32,
    pub schema: Arc<Schema>,
}

impl Registry {
    /// Looks for an id in memory, and never waits. With a subject, the id must belong to it.
    ///
    /// A negative result needs a state that was read after `asked`. Until then the result is `Loading`, and [`Registry::serve`] reads the
    /// topic. A positive result may miss a delete by another registry.
    pub fn find(&self, id: i32, subject: Option<&str>, asked: Instant) -> Lookup {
        let snapshot = self.store.snapshot();
        let is_in_subject = subject.is_none_or(|name| {
            let name = snapshot.state.follow_alias(name);
            snapshot
                .state
                .with_id(id)
                .any(|version| version.subject == name && version.is_live())
        });
        let lookup = match snapshot.schema(id) {
            Ok(schema) if is_in_subject => Lookup::Found(schema),
            _ if !snapshot.is_newer_than(asked) => Lookup::Loading,
            Ok(_) => Lookup::NotInSubject,
            Err(RegistryError::IdNotFound(_)) => Lookup::UnknownId,
            Err(error) => Lookup::Invalid(error),
        };
        if matches!(lookup, Lookup::Loading) || snapshot.age() > STATE_AGE_MAX {
            self.store.request_refresh();
        }
        lookup
    }

    /// Like [`Registry::find`], but reads the topic if necessary. `Loading` means that the topic is unavailable.
    pub async fn check(&self, id: i32, subject: Option<&str>) -> Lookup {
        let asked = Instant::now();
        match self.find(id, subject, asked) {
            Lookup::Loading if self.store.refresh(asked).await.is_ok() => {
                self.find(id, subject, asked)
            }
            lookup => lookup,
        }
    }

    /// Reads everything that is committed now.
    pub async fn refresh(&self) -> Result<(), RegistryError> {
        self.store.refresh(Instant::now()).await?;
        Ok(())
    }

    /// The schema with an id. A known one comes from memory.
    pub async fn schema(&self, id: i32) -> Result<Arc<Schema>, RegistryError> {
        if let Ok(schema) = self.store.snapshot().schema(id) {
            return Ok(schema);
        }
        self.store.refresh(Instant::now()).await?.schema(id)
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
