//! Transactions and their coordinator.
//!
//! Each row: the property, why it has no effect if it has none, and its description.

use super::super::super::BrokerDoc;
use super::{honoured, not_yet};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    honoured("add.partitions.to.txn.retry.backoff.max.ms", "Maximum time that the broker retries adding a partition to a transaction, in milliseconds."),
    honoured("add.partitions.to.txn.retry.backoff.ms", "Time between attempts to add a partition to a transaction, in milliseconds."),
    honoured("transaction.abort.timed.out.transaction.cleanup.interval.ms", "How often to abort transactions that have timed out, in milliseconds."),
    honoured("transaction.max.timeout.ms", "Maximum transaction timeout that a producer can request, in milliseconds."),
    honoured("transaction.partition.verification.enable", "Whether to check that a transactional write belongs to an open transaction."),
    honoured("transaction.remove.expired.transaction.cleanup.interval.ms", "How often to remove expired transactional ids, in milliseconds."),
    not_yet("transaction.state.log.load.buffer.size", "transactions are loaded with a fixed buffer", "Size of the read buffer for loading `__transaction_state`, in bytes."),
    honoured("transaction.state.log.min.isr", "`min.insync.replicas` of `__transaction_state`."),
    honoured("transaction.state.log.num.partitions", "Number of partitions of `__transaction_state`. Don't change it once the topic exists."),
    honoured("transaction.state.log.replication.factor", "Replication factor of `__transaction_state`."),
    honoured("transaction.state.log.segment.bytes", "Maximum size of a segment of `__transaction_state`, in bytes. Small segments load faster."),
    not_yet("transaction.two.phase.commit.enable", "two-phase commit (KIP-939) is not supported", "Whether producers can take part in two-phase commit. Their transactions never time out."),
    honoured("transactional.id.expiration.ms", "How long an unused transactional id is kept, in milliseconds."),
];
