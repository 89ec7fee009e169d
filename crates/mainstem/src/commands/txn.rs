//! `mainstem txn …`

pub(super) mod hanging;

use mainstem_client::when::{now_ms, rfc3339, span};
use mainstem_client::{Cluster, TransactionDetail, TransactionFilter, state_word};
use mainstem_stdx::nearest;
use serde_json::{Value, json};

use super::connect;
use crate::cli::{Global, ListOptions, TransactionState, TxnCommand};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, counted, print, rows, say};

/// The states of transactions that haven't ended.
const OPEN: [TransactionState; 3] = [
    TransactionState::Ongoing,
    TransactionState::PrepareCommit,
    TransactionState::PrepareAbort,
];

pub(crate) async fn run(global: &Global, command: TxnCommand) -> Result<(), Failure> {
    let cluster = connect(global).await?;
    match command {
        TxnCommand::List(options) => list(global, &cluster, options).await,
        TxnCommand::Describe { id } => describe(global, &cluster, &id).await,
        TxnCommand::Abort(options) => match (options.partition, options.offset) {
            (Some(partition), Some(offset)) => {
                hanging::abort(global, &cluster, (&options.name, partition), offset).await
            }
            _ => abort(global, &cluster, &options.name).await,
        },
        TxnCommand::FindHanging(options) => hanging::find(global, &cluster, &options).await,
    }
}

/// A number that people copy into their next command, so it has no thousands separators.
fn copied(global: &Global, number: i64) -> Value {
    match global.json {
        true => json!(number),
        false => json!(number.to_string()),
    }
}

fn names(states: &[TransactionState]) -> Vec<String> {
    let names = states.iter().map(|state| state.in_kafka().to_owned());
    names.collect()
}

async fn list(global: &Global, cluster: &Cluster, options: ListOptions) -> Result<(), Failure> {
    let longer_than_ms = options
        .longer_than
        .map(|time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX));
    let is_filtered =
        longer_than_ms.is_some() || options.pattern.is_some() || !options.state.is_empty();
    let states = match longer_than_ms {
        // Brokers would also list ids without an open transaction.
        Some(_) if options.state.is_empty() => names(&OPEN),
        _ => names(&options.state),
    };
    let filter = TransactionFilter {
        states,
        longer_than_ms,
        pattern: options.pattern,
        ..TransactionFilter::default()
    };
    let mut found = cluster.transactions(&filter).await?;
    found.sort_by(|left, right| left.id.cmp(&right.id));
    if found.is_empty() && !global.json {
        let none = match is_filtered {
            true => "no transactional id matches",
            false => "there are no transactional ids yet",
        };
        say(global, none);
    }
    let columns = [
        Column("ID", "id", false),
        Column("STATE", "state", false),
        Column("PRODUCER", "producer_id", true),
        Column("COORDINATOR", "coordinator", false),
    ];
    let table = found.into_iter().map(|one| {
        vec![
            json!(one.id),
            json!(state_word(&one.state)),
            copied(global, one.producer_id),
            json!(one.coordinator),
        ]
    });
    Ok(rows(global, &columns, &table.collect::<Vec<_>>())?)
}

async fn existing(cluster: &Cluster, id: &str) -> Result<TransactionDetail, Failure> {
    if let Some(found) = cluster.describe_transaction(id).await? {
        return Ok(found);
    }
    let all = cluster.transactions(&TransactionFilter::default()).await?;
    let hint = match nearest(id, all.iter().map(|one| one.id.as_str())) {
        Some(near) => format!("did you mean \"{near}\"?"),
        None => "list the transactional ids: mainstem txn list".to_owned(),
    };
    Err(Failure::with_hint(
        format!(
            "transactional id \"{id}\" does not exist on {}",
            cluster.bootstrap()
        ),
        hint,
    ))
}

/// Shows the partitions as a table. With `--json`, one object has everything.
async fn describe(global: &Global, cluster: &Cluster, id: &str) -> Result<(), Failure> {
    let found = existing(cluster, id).await?;
    if global.json {
        return print(&format!("{}\n", object(&found)));
    }
    let began = found.start_ms.map_or_else(String::new, |start| {
        format!(" · began {} ago", span(now_ms() - start))
    });
    say(
        global,
        &format!(
            "{id} · {}{began} · timeout {} · producer {} epoch {} · coordinator {}",
            state_word(&found.state),
            span(i64::from(found.timeout_ms)),
            found.producer_id,
            found.producer_epoch,
            found.coordinator
        ),
    );
    let columns = [
        Column("TOPIC", "topic", false),
        Column("PART", "partition", true),
    ];
    let partitions = found.partitions.iter();
    let table = partitions.map(|(topic, partition)| vec![json!(topic), json!(partition)]);
    Ok(rows(global, &columns, &table.collect::<Vec<_>>())?)
}

fn object(found: &TransactionDetail) -> Value {
    let partitions = found.partitions.iter();
    let partitions =
        partitions.map(|(topic, partition)| json!({"topic": topic, "partition": partition}));
    json!({
        "id": found.id,
        "state": state_word(&found.state),
        "began": found.start_ms.map(rfc3339),
        "timeout_ms": found.timeout_ms,
        "producer_id": found.producer_id,
        "producer_epoch": found.producer_epoch,
        "coordinator": found.coordinator,
        "partitions": partitions.collect::<Vec<_>>(),
    })
}

/// Fences the producer of a transactional id. The coordinator then aborts its transaction in all partitions.
async fn abort(global: &Global, cluster: &Cluster, id: &str) -> Result<(), Failure> {
    let found = existing(cluster, id).await?;
    let what = if found.state == TransactionState::Ongoing.in_kafka() {
        let partitions = i64::try_from(found.partitions.len()).unwrap_or(i64::MAX);
        format!(
            "abort the transaction of {id} in {}, and fence its producer",
            counted(partitions, "partition")
        )
    } else {
        format!("fence the producer of {id}, which has no transaction to abort")
    };
    confirm(global, &what).await?;
    cluster.fence_producer(id).await?;
    say(
        global,
        &format!("{id} has no open transaction, and its producer is fenced"),
    );
    Ok(())
}
