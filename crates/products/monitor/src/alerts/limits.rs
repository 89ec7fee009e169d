//! Limits and intervals of alerts.

use std::time::Duration;

/// Stored rules, and stored silences.
pub(super) const STORED: usize = 1_000;
/// The size of a stored rule or silence.
pub(super) const ENTRY_BYTES: usize = 4 << 10;
/// The length of a rule's name.
pub(super) const NAME_BYTES: usize = 128;
/// Active alerts of one rule, so that it can't crowd out the others.
pub(super) const ALERTS_PER_RULE: usize = 100;
/// Active alerts of all rules.
pub(super) const ALERTS: usize = 5_000;
/// Resolved alerts in the history.
pub(super) const HISTORY: usize = 500;
/// Topics whose rhythm is tracked.
pub(super) const RHYTHMS: usize = 20_000;
/// A firing alert resolves after its condition was false for this long.
pub(super) const CLEAR_MS: i64 = 30_000;
/// An alert ends after its subject had no value for this long.
pub(super) const MISSING_MS: i64 = 120_000;
/// Receivers get a firing alert again after this long. It is Alertmanager's default.
pub(super) const REPEAT_MS: i64 = 4 * 3_600_000;
/// A node assumes that the notifying node has sent a change once it is this old.
pub(super) const HANDOVER_MS: i64 = 60_000;
/// The first pause after a failed delivery.
pub(super) const RETRY_FIRST: Duration = Duration::from_secs(1);
/// The longest pause after a failed delivery.
pub(super) const RETRY_LONGEST: Duration = Duration::from_secs(60);
/// How long a webhook may take to respond.
pub(super) const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an evaluation waits for the stored rules, and for records.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// An alert that records raise ends after its topic got none for this long.
pub(super) const FEED_QUIET_MS: i64 = 300_000;
/// A new rule ignores stored records that are older than this.
pub(super) const FEED_HISTORY_MS: i64 = 3_600_000;
/// How long it goes on ignoring them, while a new view catches up.
pub(super) const FEED_REPLAY_MS: i64 = 900_000;
/// How long one evaluation reads a topic. A read that reaches `STORE_TIMEOUT` would lose its progress.
pub(super) const FEED_READ_TIME: Duration = Duration::from_secs(2);
/// Records that one evaluation reads per partition. It skips older ones.
pub(super) const FEED_RECORDS: i64 = 1_000;
/// Fields of a record that a summary can use.
pub(super) const FEED_FIELDS: usize = 64;
/// The length of such a field.
pub(super) const FEED_FIELD_CHARS: usize = 200;
/// How long one poll waits for records.
pub(super) const FEED_POLL: Duration = Duration::from_millis(100);
/// The room in the file of alerts for those that fire while the disk is full.
pub(super) const SPARE_BYTES: usize = 32 << 10;
