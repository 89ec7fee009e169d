//! Repairs damage in this node's logs with the bytes of other replicas.
//!
//! The [scrub](crate::tasks::scrub), a start and a failed read only name suspects. One task then checks and repairs them, at full speed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mainstem_metadata::PartitionState;
use mainstem_metadata::control::min_isr;
use mainstem_protocol::Str;
use mainstem_protocol::batch::batches;
use mainstem_storage::{Corruption, Scrub};
use tokio::time::{Instant, sleep};

use super::limits::{CLEANUP_INTERVAL, CLEANUPS_PER_EXPIRY, REPAIR_RETRY_MAX, SUSPECT_POLL};
use crate::deployment::peers::Peers;
use crate::deployment::peers::asks::Ask;
use crate::node::Node;
use crate::replica::partition::{Partition, PartitionError, PartitionId};
use crate::runtime::tasks::spawn_blocking;
use crate::tasks::scrub::check;

/// Why a suspect segment isn't known to be sound.
#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error("it has changed meanwhile, or can't be read")]
    Interrupted,
    #[error("{0}, and the sound bytes can't be written: {1}")]
    Unwritten(String, std::io::Error),
    #[error("{}, and no other replica has offered sound bytes", .0.what)]
    NoCopy(Corruption),
    #[error("{0}")]
    NeedsNewCopy(String),
}

pub(super) async fn check_suspects(node: Arc<Node>, peers: Arc<Peers>) {
    // For each partition whose last check has failed or found nothing: its next check, and the pause before it.
    let mut pauses = BTreeMap::<PartitionId, (Instant, Duration)>::new();
    loop {
        sleep(SUSPECT_POLL).await;
        if !node.sync.has_suspects.swap(false, Ordering::AcqRel) {
            continue;
        }
        pauses.retain(|_, (next, _)| next.elapsed() < REPAIR_RETRY_MAX);
        for partition in node.partitions.all() {
            let (suspects, paused) = (
                partition.take_suspects(),
                pauses.get(&partition.id()).copied(),
            );
            if paused.is_some_and(|(next, _)| next > Instant::now()) {
                suspects.iter().for_each(|it| partition.suspect(*it));
            } else if !suspects.is_empty() {
                repair_all(&node, &peers, &partition, suspects).await;
                let pause = paused.map_or(SUSPECT_POLL, |(_, it)| REPAIR_RETRY_MAX.min(it * 2));
                pauses.insert(partition.id(), (Instant::now() + pause, pause));
            }
        }
    }
}

/// `suspects` ascend.
async fn repair_all(node: &Node, peers: &Peers, partition: &Arc<Partition>, suspects: Vec<i64>) {
    let (topic, index, mut checked) = (&partition.topic, partition.index, i64::MIN);
    let (mut is_damaged, mut is_interrupted) = (false, false);
    for offset in suspects {
        let Some(scrub) = partition.scrub(offset).filter(|_| offset >= checked) else {
            continue;
        };
        checked = scrub.end();
        let repaired = repair_segment(node, peers, partition, scrub, offset).await;
        is_damaged |= repaired
            .as_ref()
            .is_err_and(|it| !matches!(it, RepairError::Interrupted));
        match repaired {
            Ok(()) => continue,
            Err(RepairError::Interrupted) => is_interrupted = true,
            Err(error @ RepairError::NeedsNewCopy(_)) if can_be_spared(node, partition) => {
                tracing::error!(%topic, partition = index, %error, "this replica can't be repaired in place, so it leaves the ISR and copies its log again");
                return (node.partitions.reports).note_broken(partition.id(), partition.give_up());
            }
            Err(error) => {
                tracing::error!(%topic, partition = index, %error, "this replica is corrupt; still trying to repair it");
            }
        }
        partition.suspect(offset);
    }
    // An interrupted check doesn't show that the damage is gone.
    if is_damaged || !is_interrupted {
        (node.partitions.reports).note_damage(partition.id(), is_damaged);
    }
}

async fn repair_segment(
    node: &Node,
    peers: &Peers,
    partition: &Arc<Partition>,
    mut scrub: Scrub,
    suspect: i64,
) -> Result<(), RepairError> {
    loop {
        let (stopped, damage) = check(partition, scrub, None)
            .await
            .ok_or(RepairError::Interrupted)?;
        let Some(damage) = damage else {
            let partition = partition.clone();
            return match spawn_blocking(move || partition.is_unreadable(suspect)).await {
                Ok(true) => Err(RepairError::NeedsNewCopy(format!(
                    "the index for offset {suspect} is corrupt"
                ))),
                Ok(false) | Err(_) => Ok(()),
            };
        };
        scrub = repair_range(node, peers, partition, stopped, damage).await?;
    }
}

async fn repair_range(
    node: &Node,
    peers: &Peers,
    partition: &Arc<Partition>,
    mut scrub: Scrub,
    damage: Corruption,
) -> Result<Scrub, RepairError> {
    let offsets = partition.offsets().map_err(|_| RepairError::Interrupted)?;
    if damage.offset >= offsets.high_watermark {
        // Others may have other records there. A leader's followers can't get past it, though.
        return Err(match partition.leadership() {
            Some(_) => RepairError::NeedsNewCopy(damage.what),
            None => RepairError::NoCopy(damage),
        });
    }
    let (ask, mut has_copy) = (
        Ask::Batches(
            partition.id().into(),
            damage.wanted.max(offsets.local_start),
        ),
        false,
    );
    for other in super::other_replicas(node, partition) {
        let theirs = peers.ask(other, &ask).await.unwrap_or_default();
        if !batches(&theirs)
            .flatten()
            .any(|(it, _)| it.last_offset() >= damage.offset)
        {
            continue;
        }
        let target = partition.clone();
        let repaired = spawn_blocking(move || {
            target
                .repair_from(&mut scrub, &theirs)
                .map(|fits| (fits, scrub))
        });
        let (fits, returned) = match repaired.await {
            Ok(Ok(tried)) => tried,
            Ok(Err(PartitionError::Repair(cause))) => {
                return Err(RepairError::Unwritten(damage.what, cause));
            }
            Ok(Err(_)) | Err(_) => return Err(RepairError::Interrupted),
        };
        if fits {
            tracing::warn!(
                damage = damage.what,
                from_node = other,
                "repaired corrupt bytes; check the disk"
            );
            node.sync.repairs.fetch_add(1, Ordering::Relaxed);
            return Ok(returned);
        }
        (scrub, has_copy) = (returned, true);
    }
    Err(match has_copy {
        true => RepairError::NeedsNewCopy(damage.what),
        false => RepairError::NoCopy(damage),
    })
}

/// True if the partition accepts writes as before while this replica copies it again.
fn can_be_spared(node: &Node, partition: &Partition) -> bool {
    let image = node.metadata.load();
    let state = image
        .topic_by_id(partition.topic_id)
        .and_then(|it| it.partition(partition.index));
    state.is_some_and(|state| {
        let others = state.isr.iter().filter(|id| **id != node.node_id).count();
        others
            >= min_isr(&image, &partition.topic)
                .min(state.isr.len())
                .max(1)
    })
}

/// Removes what was kept for an operator: old cuts, and the folders of logs that have been copied again.
pub(super) async fn clean_up(node: Arc<Node>) {
    for round in (0..CLEANUPS_PER_EXPIRY).cycle() {
        let node = node.clone();
        let _ = spawn_blocking(move || {
            let image = node.metadata.load();
            let is_needed = |topic: &Str, state: &PartitionState| {
                let id = &node.node_id;
                // The new copy may need the room.
                let must_go = || node.space.is_full() && state.isr.len() >= min_isr(&image, topic);
                state.replicas.contains(id) && !state.isr.contains(id) && !must_go()
            };
            let all = image.topics().flat_map(|topic| {
                (0..)
                    .zip(&topic.partitions)
                    .map(move |(index, state)| (&topic.name, index, state))
            });
            let needed = all.filter(|&(topic, _, state)| is_needed(topic, state));
            node.log_dirs
                .clear_damaged(needed.map(|(topic, index, _)| (topic.as_str(), index)));
            for partition in node.partitions.all().iter().filter(|_| round == 0) {
                partition.expire_cuts(&*node.log_dirs.disk, node.clock.expiry_ms());
            }
        })
        .await;
        sleep(CLEANUP_INTERVAL).await;
    }
}
