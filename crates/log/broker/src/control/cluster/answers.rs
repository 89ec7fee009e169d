//! Answers what the replicas of other nodes ask.

use std::sync::Arc;

use bytes::Bytes;

use crate::deployment::peers::asks::{Ask, Named};
use crate::deployment::peers::limits::ASK_BYTES_MAX;
use crate::deployment::peers::{Stream, read_frame, write_frame};
use crate::node::Node;
use crate::runtime::tasks::spawn_blocking;
use crate::tasks::backup;

/// Ends when the other node closes the connection, or sends anything else.
pub(super) async fn answer_asks(node: &Arc<Node>, mut stream: impl Stream) -> Option<()> {
    loop {
        let frame = read_frame(&mut stream, ASK_BYTES_MAX).await.ok()?;
        let (node, ask) = (node.clone(), serde_json::from_slice(&frame).ok()?);
        // This runtime carries the heartbeats, so it must not wait for a partition's lock, nor for a thread when it ends.
        let runtime = node.deployment.peers()?.runtime.clone();
        let answered = match ask {
            Ask::Backup => return Box::pin(backup::serve(node, stream)).await,
            Ask::Trim(partition, start) => backup::commit_trim(&node, partition.into(), start)
                .await
                .map_or(Bytes::new(), |()| "done".into()),
            ask => runtime
                .spawn(async { spawn_blocking(move || answer(&node, ask)).await })
                .await
                .ok()?
                .ok()?,
        };
        write_frame(&mut stream, answered).await.ok()?;
    }
}

fn answer(node: &Node, ask: Ask) -> Bytes {
    let find = |Named(topic, index)| node.partitions.by_id(topic, index);
    match ask {
        Ask::Compacted(partitions) => {
            let offsets = partitions
                .into_iter()
                .map(|it| find(it).map_or(0, |it| it.compacted_to()));
            serde_json::to_vec(&Vec::from_iter(offsets))
                .unwrap_or_default()
                .into()
        }
        Ask::Batches(partition, from) => find(partition)
            .map(|it| it.sound_batches(from))
            .unwrap_or_default(),
        Ask::Producers(partition, offset) => find(partition)
            .map(|it| it.producers_below(offset).into())
            .unwrap_or_default(),
        Ask::Backup | Ask::Trim(..) => unreachable!("these need no thread"),
        Ask::Suspect(partition, offset) => {
            find(partition).inspect(|it| it.suspect(offset));
            Bytes::new()
        }
    }
}
