//! Tables without a key, as pandas and other tools of PostgreSQL create them. Each is a source with a topic of its own, which keeps its rows forever.
//!
//! Invariant: without `DELETE TOPIC`, `DROP TABLE` deletes only the very topic that `CREATE TABLE` has made.

use futures::future::LocalBoxFuture;
use mainstem_access::Operation;
use mainstem_client::{Cluster, NewTopic, TopicDetail};
use mainstem_exec::topics;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Parsed, Statement};

use super::{Session, StatementResult};
use crate::catalog::definitions::{Catalog, Change, Definition};
use crate::catalog::permission::require_topic;

impl Session {
    /// `source` is the table's statement as a `CREATE SOURCE`.
    pub fn create_keyless(
        &mut self,
        source: Parsed,
    ) -> LocalBoxFuture<'_, Result<StatementResult, SqlError>> {
        Box::pin(async move {
            let Statement::CreateTopic { name, schema } = source.statement.clone() else {
                return self.run(source).await;
            };
            let exists = |what: String| {
                SqlError::new(what)
                    .of(ErrorClass::TableExists)
                    .at(name.place)
            };
            if self.catalog().await?.get(&name.text).is_some() {
                return match source.modifiers.if_not_exists {
                    true => self.run(source).await,
                    false => Err(exists(format!("\"{}\" exists already", name.text))),
                };
            }
            let (user, topic) = (self.user().await?, &schema.topic);
            require_topic(&self.rights, Operation::Create, topic)?;
            if user.find_topic(topic).await?.is_some() {
                let hint = format!(
                    "to describe that topic, give the TABLE a PRIMARY KEY, or write CREATE SOURCE; to delete it: DROP TABLE {} DELETE TOPIC",
                    identifier(topic)
                );
                return Err(exists(format!("topic {topic} exists already")).hint(hint));
            }
            let outcome = self.run(source).await?;
            let forever = [
                ("cleanup.policy", "delete"),
                ("retention.ms", "-1"),
                ("retention.bytes", "-1"),
            ];
            let new = NewTopic::with_one_partition(topic, forever);
            user.create_topic(&new, false).await?;
            let own_topic = Some(topics::find(&user, topic).await?.id);
            let decide = async |all: &Catalog| -> Result<Vec<Change>, SqlError> {
                let old = all
                    .get(&name.text)
                    .filter(|it| it.schema.as_ref() == Some(&schema));
                let new = old.map(|it| it.clone().with_own_topic(own_topic.clone()));
                Ok(Vec::from_iter(new.map(|it| (name.text.clone(), Some(it)))))
            };
            self.connected().await?.definitions.change(decide).await?;
            Ok(match outcome {
                StatementResult::Done(_) => StatementResult::Done(format!(
                    "created {} with its topic, which DROP TABLE deletes",
                    name.text
                )),
                other => other,
            })
        })
    }

    /// The topic that goes with this table. Fails if the user may not delete it, or if another definition describes it.
    pub(super) async fn own_topic(
        &mut self,
        (name, found): (&str, &Definition),
        all: &Catalog,
    ) -> Result<Option<TopicDetail>, SqlError> {
        match (&found.schema, found.own_topic()) {
            (Some(rows), Some(id)) => {
                self.deletable_topic((name, &rows.topic), Some(id), all)
                    .await
            }
            _ => Ok(None),
        }
    }

    /// The same for any topic. `None` if it doesn't exist, or has another id than this one.
    pub(super) async fn deletable_topic(
        &mut self,
        (name, topic): (&str, &str),
        id: Option<&str>,
        all: &Catalog,
    ) -> Result<Option<TopicDetail>, SqlError> {
        let now = self.connected().await?.cluster.find_topic(topic).await?;
        let Some(now) = now.filter(|it| id.is_none_or(|id| id == it.id)) else {
            return Ok(None);
        };
        require_topic(&self.rights, Operation::Delete, topic)?;
        if id.is_none() && now.counts_as_internal() {
            return Err(SqlError::new(format!(
                "topic {topic} is internal, so SQL doesn't delete it"
            )));
        }
        match all.over(topic).any(|(other, _)| other != name) {
            true => Err(
                SqlError::new(format!("another definition uses topic {topic}"))
                    .of(ErrorClass::HasUsers)
                    .hint(match id {
                        Some(_) => "DROP SOURCE keeps the topic",
                        None => "SHOW TOPICS names it; DROP it first",
                    }),
            ),
            false => Ok(Some(now)),
        }
    }

    /// A client with the user's permissions.
    pub(super) async fn user(&mut self) -> Result<Cluster, SqlError> {
        if self.user.is_none() {
            self.user = Some(Cluster::connect(self.options.with_rights(&self.rights)).await?);
        }
        Ok(self.user.clone().expect("it is connected"))
    }
}
