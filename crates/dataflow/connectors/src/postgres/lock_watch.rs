//! Ends a snapshot as soon as a migration waits for it.
//!
//! A waiting `ALTER TABLE` makes every later statement on its table wait too. So the snapshot gives way, and a newer one continues the copy.
//! The loop runs in the server, because a worker that is paused, or waits for the log, would notice nothing.

use tokio::time::Instant;

use super::error::{CaptureError, Result};
use super::limits::LOCK_WAIT;
use super::session::{Login, NOTICE, Session};

pub struct LockWatch(Session);

impl LockWatch {
    /// Watches the open transaction of `watched`, until that ends.
    pub async fn start(login: &Login, watched: &mut Session) -> Result<Self> {
        let [pid] = watched.row("SELECT pg_backend_pid()").await?;
        let pid: i32 = pid.parse().map_err(|_| CaptureError::Malformed("result"))?;
        let pause = LOCK_WAIT.as_secs_f64();
        // `CREATE INDEX CONCURRENTLY` waits for the `virtualxid` of each older snapshot. The commit ends that of the loop itself.
        let watch = format!(
            "DO $$ DECLARE is_open bool := true; is_awaited bool; BEGIN WHILE is_open LOOP
                 SELECT bool_or(pid = {pid}),
                     bool_or(CASE WHEN NOT granted AND locktype IN ('relation', 'virtualxid') THEN {pid} = ANY (pg_blocking_pids(pid)) END)
                 INTO is_open, is_awaited FROM pg_locks;
                 IF is_awaited THEN RAISE WARNING 'the snapshot gives way'; PERFORM pg_terminate_backend({pid}); RETURN; END IF;
                 PERFORM pg_sleep({pause}); COMMIT;
             END LOOP; END $$"
        );
        let mut session = Session::for_queries(login).await?;
        session.send(&watch).await?;
        Ok(Self(session))
    }

    /// Fails if the snapshot has given way, or is no longer watched.
    pub async fn check(&mut self) -> Result<()> {
        match self.0.next_before(Instant::now()).await? {
            Some(message) if message.tag == NOTICE => Err(CaptureError::GaveWay),
            _ => Ok(()),
        }
    }
}
