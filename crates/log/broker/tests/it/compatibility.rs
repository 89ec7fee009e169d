//! Checks `docs/compatibility.md` against the dispatch table. `UPDATE=1 cargo tests` rewrites the page.

use std::fmt::Write as _;
use std::path::Path;

use mainstem_broker::{api_ranges, not_served};
use mainstem_protocol::ApiKey;

const HEAD: &str = "# Compatibility with Apache Kafka 4.4

Mainstem speaks the Apache Kafka protocol, so Kafka's clients and tools connect to it unchanged. This page lists what doesn't work yet, and
where defaults and behaviour differ. [Configuration](configuration.md) lists the properties that have an effect.

This page is generated from the source code.

";

const DIFFERENCES: &str = "
## Different defaults

| | Mainstem | Apache Kafka |
|---|---|---|
| `acks=all` waits until the records are | on disk (`durability=page-cache` restores Kafka's behaviour) | in the page cache |
| `listeners` | port 9092, loopback only; other addresses need [TLS and logins](security/tls.md), or `--insecure` | port 9092, all interfaces |
| `advertised.listeners`, if the node listens on all addresses | the address on which the client reached the node ([more](network.md)) | the host name |
| replication factor of internal topics | 1 on a standalone node, 3 in a [cluster](cluster.md) | 3, which needs three brokers |
| `process.roles` | `broker,controller` | must be set |
| `node.id` | 1 | must be set |
| `queued.max.request.bytes` | 512 MiB, for requests and responses | no limit, for requests only |

## Different behaviour

| | Mainstem | Apache Kafka |
|---|---|---|
| compressed batches | [rejects one](adr/0002-batches-are-opaque.md) that decompresses to more than 16 MiB and 64 times its size, or to more than 256 MiB | stores it |
| `acks=25714`, the group state `mainstem.readers:TOPIC`, and `mainstem.replaces:ID` in CreateTopics | [extensions](adr/0064-replacing-a-topic.md) that check a replacement, and replace a topic atomically | an invalid value, no groups, and an error |
| the topics of a new cluster | `mainstem.nodes`, with [the URLs of its services](network.md#how-commands-find-the-services); a standalone node has none | none |
| compaction | takes internal topics first, then the dirtiest log | takes the dirtiest log first |
| a log that can't be compacted | is tried again once retention has removed the bad segment, or the topic has a new configuration | is tried again after a restart |
| `delete.retention.ms` | begins once compaction has removed the records before the tombstone | can begin earlier, if a pass ends before it gets to the tombstone |
| added partitions | raise the leader epochs of all partitions, and the topic [keeps its later tombstones](adr/0089-added-partitions.md) | leave the epochs alone; an old value can outlive its tombstone in another partition |
| deleted segments | removes the files at once, in the background | removes the files after `file.delete.delay.ms` |
| full disk | rejects producers until there is room, and reports 0 usable bytes meanwhile; reads, groups and deletions go on | takes the directory offline, and stops if it has no other |
| `max.connections` | never exceeds the limit on open files | can exhaust open files |
| `queued.max.request.bytes` below `socket.request.max.bytes` | accepted | rejected |
| thread counts (except `log.cleaner.threads`) and `listeners`, changed while the node runs | checked and stored, without effect | take effect |
| configuration of loggers through Kafka's protocol | not available | available |
| a new member of a share group | is told a shorter heartbeat interval, from 100 ms, until its partitions are ready; names at most 10,000 topics | waits a whole interval |
| resetting or deleting a share group's offsets | members that join meanwhile are told to retry; a start offset below -1 is rejected | members can join meanwhile |
| describing a share group's offsets | fails with a retriable error without the share coordinator; the lag is -1 without the partition's leader | shows no offsets without the share coordinator; an error for a partition without a leader |
| `__share_group_state` | has `retention.bytes=-1`; a leader must read a state before it can write it | inherits `log.retention.bytes`, which can delete states |
| a group's dead-letter topic | setting it, or turning on copies, needs WRITE on it; its name must be valid | needs no right on the topic |
| [client telemetry](how-to/find-a-slow-client.md) | listed in ApiVersions while a subscription exists; keeps a few figures per client; at most 32 subscriptions, without look-around in patterns | needs a Java plug-in, which gets every metric |
| `kraft.version` and `eligible.leader.replicas.version` | only in a cluster; a standalone node keeps the levels that Apache Kafka has set | also on one node |
| `metadata.version` of a new cluster | only the newest | any since 3.3 |
| assignors of consumer groups | `uniform` and `range`; a member that asks for another is refused | also Java plug-ins |
| a consumer group's assignment that exceeds one batch | is written over several heartbeats | fails every heartbeat |
| a running group with librdkafka's `cooperative-sticky` | can switch to the new consumer protocol | can't once its assignments have user data |
| a consumer's regular expression | is matched at once if it is new, with the rights of a member that uses it | waits up to 10 s, and is matched with the rights of any member |
| the first start offset of a [queue](how-to/queues.md) | is stored before any record is delivered | is stored with the first acknowledgement; a restart before that resolves `latest` again, and skips records |
| a queue's acknowledgement that can't be stored | gets an error, stays in force, and is written again | gets an error, and is undone |
| acknowledging offsets that were never delivered | `INVALID_RECORD_STATE` | that, or `INVALID_REQUEST` |
| a throttled ShareFetch | acquires nothing | acquires records without sending them, which uses up a delivery |
| a queue's dead letter that can't be written | waits and is retried; [the queue stops](how-to/queues.md#dead-letters) once its window is full | is dropped after at most five attempts |
| a queue's dead-letter topic | must not be compacted; keeps its letters for ever if the node creates it | may be compacted; has the default retention |
| [streams groups](kafka-streams.md) | have the `sticky` assignor and [size limits](kafka-streams.md#limits); topology descriptions (API 93) are refused | Java plug-ins can assign tasks and store descriptions |
| a streams member that reports other tasks than it was assigned | gets its assignment again | gets it only when it changes |
| a streams group's endpoints for interactive queries | are listed once each; their epoch is a hash, which a new coordinator keeps | are listed for each member; the epoch is a counter in memory |
| names longer than 32,767 bytes in JoinGroup | rejected at once | accepted, but SyncGroup and ListGroups then fail |

## Schema registry and Kafka Connect

Each link leads to the whole list.

| | not served |
|---|---|
| [registry](schemas/README.md#not-supported) | exporters, field encryption, tags, writing associations, mode FORWARD |
| [Avro](schemas/avro.md#not-supported), [JSON Schema](schemas/json-schema.md#not-supported), [Protobuf](schemas/protobuf.md#not-supported) | recursive Avro and JSON Schema in converters; Protobuf editions and groups |
| [contracts](schemas/contracts.md#not-supported) | on Apache Kafka; remove the `mainstem.contract` properties before a directory moves there |
| [Connect](connectors/run.md#differences-from-kafka-connect) | Java plugins, plugin versions, most client overrides, JMX |
| [converters and transforms](connectors/differences.md#not-supported) | `use.latest.version`; look-around in patterns |
| [PostgreSQL source](connectors/postgres-source.md#not-supported) | signals from a topic, transaction metadata, column masks |
| [JDBC sink](connectors/jdbc-sink.md#not-supported) | databases other than PostgreSQL, MySQL, MariaDB and SQLite |
| [Iceberg sink](connectors/iceberg-sink.md#not-supported) | Hive catalogs; several tables per connector with a REST catalog or Glue |
| [S3 sink](connectors/s3-sink.md#not-supported) | profiles of AWS; files for keys and headers |
| [search sink](connectors/elasticsearch-sink.md#not-supported) | data streams, API keys |
| [Redis sink](connectors/redis-sink.md#not-supported) | Redis Cluster, streams, lists, sets |
";

fn page() -> String {
    let mut out = HEAD.to_owned();
    out.push_str("## Unsupported APIs\n\n| why | APIs, with their keys |\n|---|---|\n");
    for (reason, apis) in unsupported() {
        writeln!(out, "| {reason} | {} |", apis.join(", ")).unwrap();
    }
    out.push_str(DIFFERENCES);
    out.push_str("\n## Supported APIs\n\n| key | API | versions |\n|--:|---|---|\n");
    for range in api_ranges() {
        let (key, api) = (range.api.code(), range.api);
        writeln!(out, "| {key} | {api} | {}-{} |", range.min, range.max).unwrap();
    }
    out
}

/// Unsupported APIs, by reason.
fn unsupported() -> Vec<(&'static str, Vec<String>)> {
    let mut reasons: Vec<(&str, Vec<String>)> = Vec::new();
    for api in ApiKey::all() {
        let Some(reason) = not_served(api) else {
            continue;
        };
        let api = format!("{api} ({})", api.code());
        match reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, apis)) => apis.push(api),
            None => reasons.push((reason, vec![api])),
        }
    }
    reasons
}

#[test]
fn the_page_matches_the_dispatch_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/compatibility.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let there = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        there == page(),
        "docs/compatibility.md is out of date; UPDATE=1 cargo tests writes it"
    );
}
