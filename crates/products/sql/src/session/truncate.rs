//! `TRUNCATE`. A TABLE gets tombstones, which its readers follow. A SOURCE loses the records of its topic.
//!
//! Invariant: nothing tells a job about deleted records, so a SOURCE is truncated only if no job reads its topic.

use datafusion::sql::sqlparser::ast;
use mainstem_access::Operation;
use mainstem_client::TopicDetail;
use mainstem_exec::topics::wait_until_visible;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, ObjectKind};

use super::drop::hidden_user;
use super::{Session, StatementResult};
use crate::catalog::definitions::Catalog;
use crate::catalog::permission::{require_topic, visible};
use crate::define::{check_target, unknown};
use crate::jobs::traces;

impl Session {
    pub(super) async fn truncate(
        &mut self,
        name: &Name,
        rows: &ast::Query,
    ) -> Result<StatementResult, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let (shown, text) = (visible(&self.rights, all.clone()), &name.text);
        let declared = shown.get(text).filter(|it| !it.is_inferred());
        if declared.is_none() && self.readable_topics().await?.contains(text) {
            let error = SqlError::new(format!(
                "{text} is an undeclared topic, which has no columns without its records"
            ));
            let hint = format!(
                "declare it first, or delete it: DROP TABLE {} DELETE TOPIC",
                identifier(text)
            );
            return Err(error.hint(hint).at(name.place));
        }
        let schema = declared.and_then(|it| it.schema.as_ref());
        let schema = schema.ok_or_else(|| unknown(name, &shown))?;
        if schema.is_table() {
            return self.delete(name, rows).await;
        }
        let topic = &schema.topic;
        require_topic(&self.rights, Operation::Delete, topic)?;
        if TopicDetail::is_internal_name(topic) {
            return Err(SqlError::new(format!(
                "topic {topic} is internal, so SQL doesn't delete its records"
            )));
        }
        check_target(&all, name, &[])?;
        check_unread(text, topic, (&all, &shown)).map_err(|error| error.at(name.place))?;
        // Otherwise an open transaction would hide committed records now, and show them later.
        let cluster = self.connected().await?.cluster.clone();
        wait_until_visible(&cluster, topic).await?;
        if self.transaction.is_some() {
            self.truncate_later(text, schema).await?;
            return Ok(StatementResult::Done(format!(
                "COMMIT will delete the records of topic {topic}"
            )));
        }
        let user = self.user().await?;
        for ((_, partition), end) in traces::ends(&cluster, &[topic]).await? {
            user.delete_records(topic, partition, end).await?;
        }
        self.audit("sql.delete", text, Some("all rows"), None);
        Ok(StatementResult::Done(format!(
            "deleted all records of topic {topic}"
        )))
    }
}

/// Fails if a job reads the topic under any name, or if a TABLE describes it.
pub(super) fn check_unread(
    name: &str,
    topic: &str,
    (all, shown): (&Catalog, &Catalog),
) -> Result<(), SqlError> {
    let keeps_rows = |user: &&str| {
        all.get(user).is_some_and(|it| {
            it.kind() == ObjectKind::Table
                || (it.is_job()
                    && it
                        .writes()
                        .is_none_or(|target| all.topic_of(target) != Some(topic)))
        })
    };
    let mut users = all
        .over(topic)
        .flat_map(|(other, _)| all.readers(other).into_iter().chain([other]));
    match users.find(keeps_rows) {
        None => Ok(()),
        Some(user) if shown.get(user) != all.get(user) => Err(hidden_user(name)),
        Some(user) => Err(SqlError::new(format!(
            "{name} is a SOURCE, which is append-only, and {user} would keep its rows"
        ))
        .of(ErrorClass::HasUsers)
        .hint(format!(
            "DROP {user} first, or use a TABLE with a PRIMARY KEY"
        ))),
    }
}
