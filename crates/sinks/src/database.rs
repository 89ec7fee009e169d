//! Tables in SQL databases. Rows with a primary key replace each other, and can be deleted. Rows without one are only added.
//!
//! SQLite and PostgreSQL behave in the same way. What they share is pure: [`value`] reads the cells, [`net`] finds the last row of each key, and
//! [`table`] writes the statements. The drivers only run them.
//!
//! The positions of a job are in the same database, and change in the same transaction as the rows. Each claim raises the epoch of the job. The
//! last statement of a commit checks the epoch. So an old worker can't commit after a claim, even if its transaction began before.

mod net;
pub(crate) mod postgres;
pub(crate) mod sqlite;
mod table;
mod value;

/// The tables of all jobs, next to the user's.
const JOB_TABLES: &str = "
CREATE TABLE IF NOT EXISTS mainstem_jobs (
    job TEXT PRIMARY KEY, topic TEXT NOT NULL, topic_id TEXT NOT NULL, epoch BIGINT NOT NULL
);
CREATE TABLE IF NOT EXISTS mainstem_positions (
    job TEXT NOT NULL, partition INTEGER NOT NULL, next_offset BIGINT NOT NULL, PRIMARY KEY (job, partition)
);";

// Both databases understand these statements. SQLite numbers the parameters in the order in which they appear.

/// Parameters: job, topic, topic id. The epoch never falls, or an old worker could have the same one.
const RAISE_EPOCH: &str = "INSERT INTO mainstem_jobs VALUES ($1, $2, $3, 1)
    ON CONFLICT (job) DO UPDATE SET epoch = mainstem_jobs.epoch + 1 RETURNING epoch, topic_id";
/// Parameters: topic, topic id, job.
const SET_TOPIC: &str = "UPDATE mainstem_jobs SET topic = $1, topic_id = $2 WHERE job = $3";
const FORGET_POSITIONS: &str = "DELETE FROM mainstem_positions WHERE job = $1";
const READ_POSITIONS: &str = "SELECT partition, next_offset FROM mainstem_positions WHERE job = $1";
/// Parameters: job, epoch. Changes nothing if another worker has claimed the job. Otherwise a claim waits until this transaction ends.
const CHECK_EPOCH: &str = "UPDATE mainstem_jobs SET epoch = epoch WHERE job = $1 AND epoch = $2";

#[cfg(test)]
mod tests;
