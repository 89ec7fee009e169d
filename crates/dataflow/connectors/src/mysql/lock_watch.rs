//! Ends a snapshot as soon as a migration waits for it.
//!
//! A waiting `ALTER TABLE` makes every later statement on its table wait too. So the snapshot gives way, and a newer one continues the copy.
//! A user needs a privilege to see the waits of others, but none to see its own. So a probe opens the tables again and again, and queues too.

use std::pin::pin;
use std::sync::{Arc, Mutex};

use mainstem_stdx::lock;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::ddl::TableId;
use super::error::{CaptureError, Result};
use super::limits::{PROBE_PAUSE, PROBE_REST, PROBED_TABLES_MAX};
use super::session::{Login, Session};

/// Dropping it ends the watch.
pub struct LockWatch {
    _task: JoinSet<()>,
    /// Why the snapshot is over.
    end: Arc<Mutex<Option<CaptureError>>>,
}

impl LockWatch {
    pub async fn start(watched: &mut Session, tables: &[&TableId]) -> Result<Self> {
        let probes = tables.chunks(PROBED_TABLES_MAX).map(|some| {
            let each = some
                .iter()
                .map(|id| format!("SELECT 1 FROM {} WHERE false", id.quoted()));
            Vec::from_iter(each).join(" UNION ALL ")
        });
        let (probes, id) = (Vec::from_iter(probes), watched.id().await?);
        let mut probing = Session::open(&watched.login).await?;
        let (mut task, end) = (JoinSet::new(), Arc::new(Mutex::new(None)));
        let noted = end.clone();
        task.spawn(async move {
            match await_migration(&mut probing, &probes).await {
                Ok(mut other) => {
                    *lock(&noted) = Some(CaptureError::GaveWay);
                    if let Err(error) = other.execute(&format!("KILL CONNECTION {id}")).await {
                        tracing::debug!(%error, "the snapshot ends only with its next batch");
                    }
                }
                Err(error) => *lock(&noted) = Some(error),
            }
        });
        Ok(Self { _task: task, end })
    }

    /// Fails if the snapshot has given way, or is no longer watched.
    pub fn check(&self) -> Result<()> {
        lock(&self.end).take().map_or(Ok(()), Err)
    }
}

/// Returns a free session once a probe waits for a lock.
async fn await_migration(probing: &mut Session, probes: &[String]) -> Result<Session> {
    let (id, login) = (probing.id().await?, probing.login.clone());
    loop {
        let began = Instant::now();
        for probe in probes {
            let mut probe = pin!(probing.execute(probe));
            let outcome = loop {
                match timeout(PROBE_PAUSE, &mut probe).await {
                    Ok(outcome) => break outcome,
                    Err(_) => {
                        if let Some(other) = if_queued(&login, id).await? {
                            return Ok(other);
                        }
                    }
                }
            };
            outcome?;
        }
        sleep(PROBE_PAUSE.max(began.elapsed().min(PROBE_PAUSE) * PROBE_REST)).await;
    }
}

/// A new session, if the session `id` waits for a table. Otherwise the server or the network is only slow.
async fn if_queued(login: &Login, id: u64) -> Result<Option<Session>> {
    let mut other = Session::open(login).await?;
    let sql = format!(
        "SELECT 1 FROM information_schema.processlist WHERE id = {id} AND state IN ('Waiting for table metadata lock', 'Waiting for table flush')"
    );
    let is_queued = !other.rows::<1>(&sql).await?.is_empty();
    Ok(is_queued.then_some(other))
}
