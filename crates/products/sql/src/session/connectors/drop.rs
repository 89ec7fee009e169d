//! `DROP` of a database's source or sink. A source takes its topics and its replication slot with it. A sink leaves its tables.
//!
//! Invariant: the definition goes last, so the same statement finishes an interrupted one.

use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::ObjectKind;

use crate::catalog::definitions::connectors::tables_topic;
use crate::catalog::definitions::{Catalog, Details};
use crate::jobs::report::{JobState, Reporter};
use crate::jobs::traces;
use crate::session::declared::unplaced;
use crate::session::drop::DropWords;
use crate::session::{Session, StatementResult};

/// A definition that keeps a source from being dropped. Those that nothing else uses come first.
fn user<'a>(source: &str, all: &'a Catalog) -> Option<(&'a str, ObjectKind)> {
    let mut sinks = all.connectors();
    let sink = sinks.find(|(_, it)| it.reads.iter().any(|it| it == source));
    let is_own = |name: &str| all.topic_of(name).and_then(|it| all.database_of(it)) == Some(source);
    let mut readers = all.in_order();
    readers.retain(|(_, it)| it.uses().any(is_own));
    let reader = readers.pop().map(|(name, it)| (name, it.kind()));
    sink.map(|(name, _)| (&**name, ObjectKind::Sink)).or(reader)
}

impl Session {
    /// Returns a line for each definition that it has dropped.
    async fn drop_users(&mut self, name: &str, cascades: bool) -> Result<Vec<String>, SqlError> {
        let mut lines = Vec::new();
        loop {
            let all = self.connected().await?.definitions.catalog().await?;
            match user(name, &all) {
                None => return Ok(lines),
                Some((user, kind)) if !cascades => {
                    let error =
                        SqlError::new(format!("{user} uses {name}")).of(ErrorClass::HasUsers);
                    return Err(error.hint(format!("first: DROP {kind} {user}; or add CASCADE")));
                }
                Some((user, _)) if all.connector(user).is_some() => {
                    lines.push(Box::pin(self.drop_connector(user, false)).await?);
                }
                Some((user, kind)) => {
                    let words = DropWords {
                        if_exists: false,
                        cascades,
                        deletes_topic: false,
                    };
                    if let StatementResult::Done(line) =
                        Box::pin(self.drop(kind, &unplaced(user), words)).await?
                    {
                        lines.push(line);
                    }
                }
            }
        }
    }

    pub(in crate::session) async fn drop_connector(
        &mut self,
        name: &str,
        cascades: bool,
    ) -> Result<String, SqlError> {
        let mut lines = self.drop_users(name, cascades).await?;
        let all = self.connected().await?.definitions.catalog().await?;
        let found = all.connector(name).cloned();
        self.change_connector(name, &|it| {
            if let Details::Connector { is_dropped, .. } = &mut it.details {
                (*is_dropped, it.is_paused) = (true, false);
            }
        })
        .await?;
        match self.await_connector(name, false).await? {
            Some(report) if report.state == JobState::Running => {
                self.warnings.extend(report.problem);
            }
            report => self.warnings.push(format!(
                "{name} may have left its positions, or a replication slot that retains WAL: {}",
                report
                    .and_then(|it| it.problem)
                    .as_deref()
                    .unwrap_or("no worker has removed them")
            )),
        }
        lines.push(format!("dropped {name}"));
        if found
            .as_ref()
            .is_some_and(|it| it.kind() == ObjectKind::Source)
        {
            let (tables, user) = (self.tables_of(name).await?, self.user().await?);
            for (topic, _) in &tables {
                self.delete_topic(topic).await?;
            }
            traces::delete_topic(&user, &tables_topic(name)).await?;
            lines.push(format!(
                "deleted the topics of its tables: {}; for a week, mainstem topic undelete brings each back",
                tables.len()
            ));
        }
        let connected = self.connected().await?;
        let decide = async |all: &Catalog| {
            let own = all.connector(name).filter(|it| it.is_dropped_connector());
            Ok(Vec::from_iter(own.map(|_| (name.to_owned(), None))))
        };
        connected.definitions.change(decide).await?;
        Reporter::new(&connected.cluster)
            .remove(vec![name.to_owned()])
            .await?;
        self.audit(
            "sql.drop",
            name,
            found.as_ref().map(|it| &*it.statement),
            None,
        );
        Ok(lines.join("\n"))
    }
}
