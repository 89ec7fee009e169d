//! Runs the statements that lock a table of the application.
//!
//! Invariant: a transaction locks one table, and waits at most [`LOCK_WAIT`] for it. Every later statement on that table queues behind a
//! waiting `ALTER TABLE`, so a longer wait would stall the application for as long as its slowest reader takes.

use super::error::{CaptureError, LOCK_TIMEOUT, Result};
use super::identity::{Step, Undo};
use super::limits::{LOCK_PAUSE_SHORT, LOCK_WAIT};
use super::session::Session;
use super::settings::Settings;

/// Returns false if the table is in use, or was dropped or renamed since it was listed.
pub async fn attempt(session: &mut Session, sql: &str) -> Result<bool> {
    let millis = LOCK_WAIT.as_millis();
    // The lock mustn't last until a disk or a standby has the commit. Creating a slot flushes it.
    let transaction = format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = {millis}; SET LOCAL synchronous_commit = off; {sql}; COMMIT"
    );
    match session.execute(&transaction).await {
        Err(error @ CaptureError::Server { .. }) if session.roll_back().await.is_ok() => {
            match error.of_listed_table() {
                CaptureError::Server { code, .. } if code == LOCK_TIMEOUT => Ok(false),
                CaptureError::Vanished(_) => Ok(false),
                error => Err(error),
            }
        }
        done => done.map(|()| true),
    }
}

/// Attempts a step, and stores in the same transaction how to undo it.
pub async fn take(
    session: &mut Session,
    settings: &Settings,
    step: &Step,
    undo: &mut Undo,
) -> Result<bool> {
    let next = undo.after(step);
    // The table is locked last, and so for the shortest time.
    let sql = format!("{}; {}", next.sql(&settings.publication), step.sql);
    let is_done = attempt(session, &sql).await?;
    if is_done {
        *undo = next;
        if !settings.owns_publication() {
            settings.undo.set(undo.clone());
        }
    }
    Ok(is_done)
}

/// Takes steps while no stream runs, until so many locks were refused. Returns the steps that are left.
pub async fn take_all(
    session: &mut Session,
    settings: &Settings,
    (steps, mut undo): (Vec<Step>, Undo),
    refusals_max: usize,
) -> Result<Vec<Step>> {
    let mut left = std::collections::VecDeque::from(steps);
    let mut refusals = 0;
    while refusals < refusals_max
        && let Some(step) = left.pop_front()
    {
        if !take(session, settings, &step, &mut undo).await? {
            left.push_back(step);
            refusals += 1;
            tokio::time::sleep(LOCK_PAUSE_SHORT).await;
        }
    }
    Ok(left.into())
}
