//! Stops the writers of some tables for a snapshot.
//!
//! A statement that waits for one table keeps those that it has locked. So one idle transaction would stop the writers of all others. Each
//! attempt is therefore short, and a long pause follows it.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::ddl::TableId;
use super::error::{CaptureError, Result, code};
use super::limits::{LOCK_PAUSE, LOCK_WAIT, LOCK_WAIT_PER_TABLE};
use super::session::{Login, Session};

/// Returns the session that holds the lock. The server ends it after `idle_max` without a query. `other` only cancels attempts.
pub async fn lock(other: &mut Session, tables: &[&TableId], idle_max: Duration) -> Result<Session> {
    let max_wait = Duration::from_secs(other.login.lock_seconds);
    let wait = LOCK_WAIT + LOCK_WAIT_PER_TABLE * u32::try_from(tables.len()).unwrap_or(u32::MAX);
    // If this worker dies during an attempt, the server ends the wait.
    let login = Login {
        lock_seconds: 1,
        ..other.login.clone()
    };
    let began = Instant::now();
    while began.elapsed() < max_wait {
        let mut session = Session::open(&login).await?;
        session.expire_after(idle_max).await?;
        match attempt(&mut session, other, tables, wait).await {
            Err(error) if error.has_code(&code::LOCKED) || error.has_code(&[code::INTERRUPTED]) => {
                drop(session);
                sleep(LOCK_PAUSE).await;
            }
            outcome => return outcome.map(|()| session),
        }
    }
    Err(CaptureError::TablesInUse)
}

/// The global lock is only for a user who may take no other. After a cancelled flush, all queries of a table wait for its longest one.
async fn attempt(
    session: &mut Session,
    other: &mut Session,
    tables: &[&TableId],
    wait: Duration,
) -> Result<()> {
    let id = session.id().await?;
    let each = Vec::from_iter(tables.iter().map(|id| format!("{} READ", id.quoted())));
    for sql in [
        &format!("LOCK TABLES {}", each.join(", ")),
        "FLUSH TABLES WITH READ LOCK",
    ] {
        let mut locking = pin!(session.execute(sql));
        // The server's own timeout is in whole seconds, and starts again for each table.
        let outcome = match timeout(wait, &mut locking).await {
            Ok(outcome) => outcome,
            Err(_) => {
                if let Err(error) = other.execute(&format!("KILL QUERY {id}")).await {
                    tracing::debug!(%error, "the wait for a lock wasn't cancelled");
                }
                locking.await
            }
        };
        match outcome {
            Err(error) if error.has_code(&code::DENIED) => {}
            outcome => return outcome,
        }
    }
    Err(CaptureError::CannotLock)
}
