//! DescribeTransactions (key 65) and ListTransactions (key 66).

use mainstem_protocol::ErrorCode;

use super::input::check_id;
use super::soft::Soft;
use super::state::{Transaction, Transactions};
use super::{ListFilter, TransactionDescription, TransactionOverview};

impl Transactions {
    pub(super) fn describe(
        &self,
        soft: &Soft,
        transactional_id: &str,
    ) -> Result<TransactionDescription, ErrorCode> {
        check_id(transactional_id)?;
        let transaction = self
            .get(transactional_id)
            .ok_or(ErrorCode::TransactionalIdNotFound)?;
        let unmarked = soft.endings.get(transactional_id).map(|one| &one.unmarked);
        let partitions = unmarked.unwrap_or(&transaction.partitions);
        Ok(TransactionDescription {
            status: transaction.status,
            timeout_ms: transaction.timeout_ms,
            started_ms: transaction.started_ms,
            producer: transaction.producer,
            partitions: partitions.iter().cloned().collect(),
        })
    }

    pub(super) fn list(&self, filter: &ListFilter, now_ms: i64) -> Vec<TransactionOverview> {
        let found = self.iter().filter(|(_, one)| filter.selects(one, now_ms));
        let found = found.map(|(id, transaction)| TransactionOverview {
            transactional_id: id.clone(),
            producer_id: transaction.producer.id,
            status: transaction.status,
        });
        found.collect()
    }
}

impl ListFilter {
    fn selects(&self, transaction: &Transaction, now_ms: i64) -> bool {
        let has_producer =
            self.producer_ids.is_empty() || self.producer_ids.contains(&transaction.producer.id);
        let mut statuses = self.statuses.iter();
        let has_status = statuses.all(|statuses| statuses.contains(&transaction.status));
        // Without a transaction, the start is -1. Apache Kafka counts from there, so this filter keeps such ids.
        let age_ms = now_ms.saturating_sub(transaction.started_ms);
        let is_old = self.longer_than_ms < 0 || age_ms > self.longer_than_ms;
        has_producer && has_status && is_old
    }
}
