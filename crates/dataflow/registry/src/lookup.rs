//! The registry for code in the same process, such as SQL. Ids are those of the default context.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use futures::future::BoxFuture;
use mainstem_access::{Operation, Resource};
use mainstem_schema::wire::SchemaId;
use mainstem_schema::{Reference, Schema, SchemaType};

use crate::decide::{self, Proposal};
use crate::model::subject::{self, DEFAULT_CONTEXT};
use crate::model::{Definition, Version};
use crate::state::State;
use crate::{Registry, RegistryError, visible};

/// The latest version of a subject.
#[derive(Clone, Debug)]
pub struct LatestVersion {
    pub id: i32,
    pub version: i32,
    pub schema: Arc<Schema>,
}

impl Registry {
    /// The schemas with these ids. An id is left out if it isn't registered now, if the caller may not read it, or if its schema can't be parsed.
    pub fn schemas(
        &self,
        ids: BTreeSet<SchemaId>,
    ) -> BoxFuture<'_, Result<BTreeMap<SchemaId, Arc<Schema>>, RegistryError>> {
        Box::pin(async move {
            let snapshot = self.store.refresh(Instant::now()).await?;
            let state = &snapshot.state;
            let is_readable = |version: &&Version| {
                version.context() == DEFAULT_CONTEXT
                    && visible::may_read(&self.rights, state, version)
            };
            let find = |id| {
                let version = match id {
                    SchemaId::Number(number) => state.with_id(number).find(is_readable),
                    SchemaId::Guid(guid) => state.with_guid(guid).find(is_readable),
                };
                Some((id, snapshot.schema(version?.id).ok()?))
            };
            Ok(ids.into_iter().filter_map(find).collect())
        })
    }

    /// The latest version of a subject.
    pub fn latest<'a>(
        &'a self,
        subject: &'a str,
    ) -> BoxFuture<'a, Result<LatestVersion, RegistryError>> {
        Box::pin(async move {
            let snapshot = self.store.refresh(Instant::now()).await?;
            let subject = self.resolve(&snapshot.state, Operation::Describe, subject)?;
            let latest = snapshot.state.latest(&subject, false)?;
            Ok(LatestVersion {
                id: latest.id,
                version: latest.number,
                schema: snapshot.schema(latest.id)?,
            })
        })
    }

    /// All versions of a subject, including soft-deleted ones. There are none if the caller may not see it.
    pub fn versions<'a>(
        &'a self,
        subject: &'a str,
    ) -> BoxFuture<'a, Result<Vec<Arc<Schema>>, RegistryError>> {
        Box::pin(async move {
            let snapshot = self.store.refresh(Instant::now()).await?;
            let Ok(subject) = self.resolve(&snapshot.state, Operation::Describe, subject) else {
                return Ok(Vec::new());
            };
            let all = snapshot.state.versions(&subject, true);
            Ok(all.filter_map(|it| snapshot.schema(it.id).ok()).collect())
        })
    }

    /// Registers a schema unless the subject has it already, and returns its id.
    pub fn register<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        references: &'a [Reference],
    ) -> BoxFuture<'a, Result<i32, RegistryError>> {
        Box::pin(async move {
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
            let decide = |state: &State| {
                let subject = self.resolve(state, Operation::Write, subject)?;
                decide::register(state, &subject, &proposal)
            };
            Ok(self.store.run(decide).await?.id)
        })
    }

    /// Soft-deletes a subject, if it has versions. Records with their ids stay readable.
    pub fn delete<'a>(&'a self, subject: &'a str) -> BoxFuture<'a, Result<(), RegistryError>> {
        self.try_delete(subject, true)
    }

    /// Fails if [`Self::delete`] would, and changes nothing.
    pub fn check_delete<'a>(
        &'a self,
        subject: &'a str,
    ) -> BoxFuture<'a, Result<(), RegistryError>> {
        self.try_delete(subject, false)
    }

    fn try_delete<'a>(
        &'a self,
        subject: &'a str,
        writes: bool,
    ) -> BoxFuture<'a, Result<(), RegistryError>> {
        Box::pin(async move {
            let decide = |state: &State| {
                let subject = self.resolve(state, Operation::Delete, subject)?;
                let mut decision = decide::delete::subject(state, &subject, false)?;
                decision.records.retain(|_| writes);
                Ok(decision)
            };
            match self.store.run(decide).await {
                Err(RegistryError::SubjectNotFound(_) | RegistryError::SubjectSoftDeleted(_)) => {
                    Ok(())
                }
                deleted => deleted.map(drop),
            }
        })
    }

    /// An alias can lead to the subject of another topic, so the permission is checked for its target.
    fn resolve(
        &self,
        state: &State,
        operation: Operation,
        name: &str,
    ) -> Result<String, RegistryError> {
        let name = state.follow_alias(&subject::qualify(DEFAULT_CONTEXT, name));
        self.rights
            .require(operation, Resource::topic(subject::topic(&name)))?;
        match subject::context(&name) {
            DEFAULT_CONTEXT => Ok(name),
            _ => Err(RegistryError::Unsupported("contexts outside the REST API")),
        }
    }
}
