//! Commits the writes of a transaction, or of a single `UPDATE` or `DELETE`, in one Kafka transaction.
//!
//! Invariant: that transaction is open only during the commit, so an idle session holds back no reader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use mainstem_access::own_names::PREFIX;
use mainstem_access::{Grant, Operation, Resource};
use mainstem_client::{
    Cluster, NewRecord, OffsetSpec, ProducerOptions, TransactionError, TransactionOutcome,
    TransactionalWriter, WriterOptions,
};
use mainstem_exec::topics::own_headers;
use mainstem_jobs::{PartitionOffsets, TopicPartition};
use mainstem_security::sasl::random_bytes;
use mainstem_stdx::lock;
use mainstem_syntax::error::{ErrorClass, SqlError};
use tokio::sync::watch;

use super::conflict::{ConflictCheck, conflict};
use super::locks::MARKERS;
use super::transaction::{Write, WriteKind, gone_topics};
use super::{failed, in_words};
use crate::catalog::permission::{check_write, require_topic, visible};
use crate::jobs::traces;
use crate::limits::{
    COMMIT_ATTEMPTS, COMMIT_TIME, COMMIT_TIME_BYTES, STABLE_CHECK, VISIBLE_WAIT_MAX,
};
use crate::session::Session;
use crate::session::truncate::check_unread;

/// The transactional ids that no session has now. A coordinator stores each id for a week, so they are reused.
static FREE_IDS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The offsets of a transaction's records.
pub(super) type OwnOffsets = BTreeMap<TopicPartition, BTreeSet<i64>>;

/// A session's transactional writer. It works with the user's permissions, and the node lends it the transactional id.
pub(in crate::session) struct Committer {
    cluster: Cluster,
    writer: TransactionalWriter,
    timeout: Duration,
}

/// Sets [`Session::is_committing`] while it lives.
pub(super) struct Committing(watch::Sender<bool>);

impl Committing {
    pub(super) fn begin(session: &Session) -> Self {
        session.is_committing.send_replace(true);
        Self(session.is_committing.clone())
    }
}

impl Drop for Committing {
    fn drop(&mut self) {
        self.0.send_replace(false);
    }
}

impl Drop for Committer {
    fn drop(&mut self) {
        lock(&FREE_IDS).push(self.writer.id().to_owned());
    }
}

impl Session {
    /// Returns once queries see the writes. The caller has the turn of their topics.
    pub(super) async fn commit_writes(&mut self, writes: &[&Write]) -> Result<(), SqlError> {
        self.checked.clear();
        self.check_targets(writes).await?;
        let (user, registry) = (self.user().await?, self.registry());
        let mut checks = ConflictCheck::all(&user, &registry, writes);
        for check in &mut checks {
            check.before_sending().await?;
        }
        let truncated = writes.iter().filter(|it| it.kind == WriteKind::Truncate);
        let truncated = Vec::from_iter(truncated.map(|it| it.topic()));
        let old_ends = traces::ends(&self.connected().await?.cluster, &truncated).await?;
        let mut committer = self.committer(writes).await?;
        let sent = tokio::time::timeout(committer.timeout, async {
            let own = committer.send(writes).await?;
            for check in &mut checks {
                check.after_sending(&own).await?;
            }
            Ok(own)
        });
        let too_slow = |_| Err(conflict("the commit has taken too long".to_owned()));
        let own = match sent.await.unwrap_or_else(too_slow) {
            Ok(own) => own,
            Err(error) => {
                // If the abort fails, the cluster aborts the transaction after its timeout.
                if committer.writer.abort().await.is_ok() {
                    self.committer = Some(committer);
                }
                return Err(error);
            }
        };
        let topics = writes.iter().map(|it| it.topic()).collect();
        let _markers = MARKERS.exclusive(topics).await;
        committer.commit().await?;
        self.committer = Some(committer);
        for write in writes {
            self.audit_write(write);
        }
        self.await_markers(&user, own).await;
        for ((topic, partition), end) in old_ends {
            let deleted = user.delete_records(&topic, partition, end).await;
            deleted.map_err(|error| {
                failed(format!(
                    "the transaction is committed, but its TRUNCATE has left old records in topic {topic}: {error}"
                ))
            })?;
        }
        Ok(())
    }

    /// Repeats the checks of the statements. Since then, somebody may have dropped a table, revoked a right, or begun to read a truncated SOURCE.
    async fn check_targets(&mut self, writes: &[&Write]) -> Result<(), SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let gone = gone_topics(&self.connected().await?.cluster, writes, &all).await?;
        for write in writes {
            if gone.contains(write.topic()) {
                let name = &write.name;
                return Err(conflict(format!(
                    "{name} was dropped or replaced meanwhile"
                )));
            }
            if write.kind == WriteKind::Truncate {
                let shown = visible(&self.rights, all.clone());
                check_unread(&write.name, write.topic(), (&all, &shown))?;
                require_topic(&self.rights, Operation::Delete, write.topic())?;
            } else {
                check_write(&self.rights, write.topic())?;
            }
        }
        Ok(())
    }

    /// If this process ends in a commit, the readers of its topics wait for the timeout. So a small commit gets a short one.
    async fn committer(&mut self, writes: &[&Write]) -> Result<Committer, SqlError> {
        let bytes = writes.iter().map(|it| it.bytes).sum::<usize>();
        let timeout = COMMIT_TIME + Duration::from_secs((bytes / COMMIT_TIME_BYTES) as u64);
        if let Some(known) = &self.committer {
            known.cluster.wait_for_quota().await;
        }
        if let Some(known) = self.committer.take().filter(|it| it.timeout == timeout) {
            return Ok(known);
        }
        let new = || format!("{PREFIX}sql:{:x}", u64::from_le_bytes(random_bytes()));
        let id = lock(&FREE_IDS).pop().unwrap_or_else(new);
        let grant = Grant::new(Operation::All, Resource::transactional_id(&id));
        let cluster = Cluster::connect(self.options.working_for(&self.rights, vec![grant])).await?;
        let options = WriterOptions {
            timeout,
            producer: ProducerOptions {
                linger: Duration::ZERO,
                ..ProducerOptions::default()
            },
        };
        let writer = TransactionalWriter::claim(&cluster, &id, options).await;
        Ok(Committer {
            writer: writer.map_err(aborted)?,
            cluster,
            timeout,
        })
    }

    /// The commit has succeeded, so nothing here is an error.
    async fn await_markers(&mut self, user: &Cluster, own: OwnOffsets) {
        let ends = own.into_iter();
        let ends = ends.filter_map(|(place, offsets)| Some((place, offsets.last()? + 1)));
        if becomes_stable(user, &ends.collect(), VISIBLE_WAIT_MAX).await != Ok(true) {
            let warning = "the changes are committed, but queries may not see them yet, for example because another producer has an open transaction";
            self.warnings.push(warning.to_owned());
        }
    }

    fn audit_write(&self, write: &Write) {
        let (name, count) = (&write.name, in_words(write.records.len()));
        match write.kind {
            WriteKind::Insert => self.audit("sql.insert", name, None, Some(&count)),
            WriteKind::Update => self.audit("sql.update", name, Some(&count), None),
            WriteKind::Delete => self.audit("sql.delete", name, Some(&count), None),
            WriteKind::Truncate => self.audit("sql.delete", name, Some("all rows"), None),
        }
    }
}

impl Committer {
    /// Returns once all records are in the log.
    async fn send(&mut self, writes: &[&Write]) -> Result<OwnOffsets, SqlError> {
        let (mut deliveries, mut headers) = (Vec::new(), Vec::new());
        for write in writes {
            for it in &*write.records {
                let more = it.headers.iter().map(|it| (&it.0[..], it.1.as_deref()));
                headers.clear();
                headers.extend(own_headers(&write.rows).iter().copied().chain(more));
                let record = NewRecord {
                    partition: write.rows.is_table().then_some(it.partition),
                    headers: &headers,
                    ..NewRecord::new(&it.topic, it.key.as_deref(), it.value.as_deref())
                };
                let delivery = self.writer.append(record).await.map_err(aborted)?;
                deliveries.push((&it.topic, delivery));
            }
        }
        let mut own = OwnOffsets::new();
        for (topic, delivery) in deliveries {
            let delivered = delivery.await.map_err(|it| aborted(it.into()))?;
            let lost = || conflict("the response to a write was lost".to_owned());
            let offsets = own.entry((topic.clone(), delivered.partition)).or_default();
            offsets.insert(delivered.offset.ok_or_else(lost)?);
        }
        Ok(own)
    }

    async fn commit(&mut self) -> Result<(), SqlError> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            match self.writer.commit().await {
                TransactionOutcome::Committed => return Ok(()),
                TransactionOutcome::Aborted(cause) => return Err(aborted(cause)),
                TransactionOutcome::Unknown(_) if attempts < COMMIT_ATTEMPTS => {}
                TransactionOutcome::Unknown(cause) => {
                    let error = failed(format!("the outcome of the commit is unknown: {cause}"));
                    return Err(error
                        .of(ErrorClass::UnknownOutcome)
                        .hint("all rows are changed or none; check one before you try again"));
                }
            }
        }
    }
}

/// Waits until no open transaction is before these ends. Returns false after `limit`.
pub(super) async fn becomes_stable(
    user: &Cluster,
    ends: &PartitionOffsets,
    limit: Duration,
) -> Result<bool, SqlError> {
    let (began, mut left) = (Instant::now(), Vec::from_iter(ends.keys().cloned()));
    while !left.is_empty() {
        let waited = began.elapsed();
        let stable = user.offsets(&left, OffsetSpec::LastStable).await?;
        left.retain(|place| stable.get(place) < ends.get(place));
        if !left.is_empty() {
            if waited >= limit {
                return Ok(false);
            }
            tokio::time::sleep(waited.min(STABLE_CHECK)).await;
        }
    }
    Ok(true)
}

fn aborted(cause: TransactionError) -> SqlError {
    match cause {
        TransactionError::Fenced { .. } | TransactionError::TimedOut { .. } => {
            conflict(format!("the cluster has aborted the commit: {cause}"))
        }
        TransactionError::Request(cause) => SqlError::from(cause).hint("no row is changed"),
        other => failed(other).hint("no row is changed"),
    }
}
