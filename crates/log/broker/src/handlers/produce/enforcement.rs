//! Appends a batch to a topic that has a contract.
//!
//! Dead letters are committed before the rest of their batch is appended. In the other order, a crash could lose them: the producer's retry would
//! be a duplicate, and get its acknowledgement.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use mainstem_access::Operation::{Create, Write};
use mainstem_metadata::config::Contract;
use mainstem_protocol::ErrorCode;
use mainstem_storage::{Appended, ValidBatch, Verification};
use tokio::time::timeout;

use crate::guard::contract::author::author_may_move;
use crate::guard::contract::{ContractError, Diversion, Inspection, Verdict};
use crate::handlers::context::RequestContext;
use crate::limits::CONTRACT_WAIT;
use crate::replica::partition::{Leadership, PartitionError};
use crate::runtime::clock::now_ms;

/// Like [`Leadership::append_produced`], with the check between validation and append.
pub(super) async fn append_checked(
    cx: &RequestContext,
    partition: &Leadership,
    contract: Arc<Contract>,
    records: Bytes,
    verification: Verification,
) -> Result<(Appended, i64), ContractError> {
    let batch = partition.validate(records, now_ms(), &cx.node.offloads.unpacking);
    let batch = batch.await?.verified(verification);
    // A retry gets its first response, even if the contract has changed since. A fenced producer writes no letters.
    if let Some(stored) = partition.find_duplicate(&batch)? {
        return Ok(stored);
    }
    let (verdict, inspection) = inspect(cx, partition, contract, batch).await?;
    let batch = match verdict {
        Verdict::Accept => inspection.batch,
        Verdict::Divert(diversion) => {
            divert(cx, partition, &inspection.contract, *diversion).await?
        }
        Verdict::Reject(violations) => {
            partition.count_violations(violations.records.len());
            log_rejection(cx, &violations);
            return Err(ContractError::Violated(violations));
        }
        Verdict::LacksSchema => return Err(ContractError::NoSchemas),
    };
    Ok(partition.append_after_roll(&batch, now_ms()).await?)
}

/// Fails if the topic's settings or its contract would reject the batch. It appends, logs and counts nothing.
/// Returns the number of records that would be diverted.
pub(super) async fn dry_run(
    cx: &RequestContext,
    partition: &Leadership,
    records: Bytes,
) -> Result<usize, ContractError> {
    let batch = partition.validate(records, now_ms(), &cx.node.offloads.unpacking);
    let batch = batch.await?;
    let Some(contract) = partition.contract() else {
        return Ok(0);
    };
    match inspect(cx, partition, contract, batch).await?.0 {
        Verdict::Accept => Ok(0),
        Verdict::Divert(diversion) => {
            let Diversion {
                topic, violations, ..
            } = *diversion;
            let count = violations.records.len();
            may_divert(cx, &topic)
                .map(|()| count)
                .map_err(|_| ContractError::DeniedTopic { topic, violations })
        }
        Verdict::Reject(violations) => Err(ContractError::Violated(violations)),
        Verdict::LacksSchema => Err(ContractError::NoSchemas),
    }
}

/// If a schema is missing, it lets the registry catch up, and checks the batch again.
async fn inspect(
    cx: &RequestContext,
    partition: &Leadership,
    contract: Arc<Contract>,
    batch: ValidBatch,
) -> Result<(Verdict, Inspection), ContractError> {
    let checker = timeout(CONTRACT_WAIT, cx.node.checker.wait()).await;
    let checker = checker.map_err(|_| ContractError::NoSchemas)?;
    let mut inspection = Inspection {
        checker: checker.clone(),
        contract,
        topic: partition.topic.clone(),
        partition: partition.index,
        batch,
        has_caught_up: false,
    };
    loop {
        let of_thread = inspection.clone();
        let verdict = cx.node.offloads.contracts.run(move || of_thread.run());
        match verdict.await.map_err(|_| PartitionError::NotValidated)?? {
            Verdict::LacksSchema => {
                let read = timeout(CONTRACT_WAIT, checker.catch_up()).await;
                read.map_err(|_| ContractError::NoSchemas)?;
                inspection.has_caught_up = true;
            }
            verdict => return Ok((verdict, inspection)),
        }
    }
}

/// Many clients drop the message of a response, so the log may be the only place that shows the reason.
fn log_rejection(cx: &RequestContext, reason: &impl ToString) {
    if let Some(more) = cx.node.rejections.permit(Instant::now()) {
        let (client, reason) = (cx.client_id.as_deref(), reason.to_string());
        tracing::warn!(client, reason, more, "rejected a batch");
    }
}

/// Commits the dead letters. Returns the rest of their batch.
async fn divert(
    cx: &RequestContext,
    from: &Leadership,
    contract: &Contract,
    diversion: Diversion,
) -> Result<ValidBatch, ContractError> {
    let Diversion {
        rest,
        topic,
        letters,
        violations,
    } = diversion;
    from.count_violations(violations.records.len());
    if may_divert(cx, &topic).is_err() {
        let error = ContractError::DeniedTopic { topic, violations };
        log_rejection(cx, &error);
        return Err(error);
    }
    if let (Some(authorizer), Some(author)) = (&cx.node.authorizer, &contract.divert_author)
        && !author_may_move(authorizer, author, &from.topic, &topic)
    {
        let error = ContractError::DeniedAuthor { topic, violations };
        log_rejection(cx, &error);
        return Err(error);
    }
    let failed = |cause| ContractError::NotDiverted {
        topic: topic.clone(),
        cause,
    };
    cx.node
        .ensure_dead_letter_topic(&topic, &[])
        .await
        .map_err(failed)?;
    if !cx.node.takes_dead_letters(&topic) {
        return Err(ContractError::UnfitTopic { topic, violations });
    }
    if cx.node.partitions.led(&topic, 0).is_some() {
        cx.node
            .space
            .take(letters.iter().map(ValidBatch::len).sum())?;
    }
    let committed = cx.node.commit_dead_letters((&topic, 0), &letters, cx.core);
    let committed = timeout(CONTRACT_WAIT, committed).await;
    committed
        .unwrap_or(Err(ErrorCode::RequestTimedOut))
        .map_err(failed)?;
    Ok(rest)
}

/// Dead letters need the producer's own rights. Otherwise a contract would open any topic to the owner of another.
fn may_divert(cx: &RequestContext, topic: &str) -> Result<(), ErrorCode> {
    cx.access.to(Write).topic(topic)?;
    match cx.node.metadata.load().topic(topic) {
        Some(_) => Ok(()),
        None => cx.access.to(Create).or_cluster(Create).topic(topic),
    }
}
