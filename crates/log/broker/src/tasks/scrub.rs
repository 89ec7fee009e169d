//! Finds damage in this node's logs. A scrub slowly reads every log, and names suspects, as a start and a failed read do.
//!
//! A member of a cluster repairs them. A single node has no other copy, so it only reports them.

use std::sync::Arc;
use std::time::Duration;

use mainstem_storage::{Corruption, Scrub, Scrubbed};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::limits::{
    DAMAGE_RECHECK, SCRUB_DELAY, SCRUB_RATE_MAX, SCRUB_RATE_MIN, SUSPECT_PAUSE, TRUST_MAX,
};
use crate::node::Node;
use crate::replica::partition::Partition;
use crate::runtime::clock::random_bytes;
use crate::runtime::tasks::{erased, spawn_blocking};

/// A corrupt segment of a single node.
struct Damage {
    partition: Arc<Partition>,
    /// It has stopped at the corrupt batch, so another step reads little.
    scrub: Scrub,
}

/// Starts the tasks. They end with the runtime.
pub(crate) fn start(node: &Arc<Node>, runtime: &Handle) {
    runtime.spawn(erased(expire_trust(node.clone())));
    if let Some(every) = node.config.properties.scrub_interval() {
        runtime.spawn(erased(scrub_periodically(node.clone(), every)));
    }
    if !node.deployment.is_member() {
        runtime.spawn(erased(report_suspects(node.clone())));
    }
}

/// A fetch doesn't notice every time that bytes leave the page cache and return from the disk, for example for another program.
async fn expire_trust(node: Arc<Node>) {
    loop {
        sleep(TRUST_MAX).await;
        let all = node.partitions.all();
        let _ = spawn_blocking(move || all.iter().for_each(|it| it.distrust())).await;
    }
}

/// Reads all logs, again and again. It begins at a random one, so that frequent restarts starve none.
async fn scrub_periodically(node: Arc<Node>, every: Duration) {
    if !node.deployment.is_member() {
        sleep(every.min(SCRUB_DELAY)).await;
    }
    loop {
        let (began, mut all) = (Instant::now(), node.partitions.all());
        let first = u128::from_be_bytes(random_bytes()) as usize % all.len().max(1);
        all.rotate_left(first);
        let bytes: u64 = all.iter().map(|it| it.size_bytes()).sum();
        let rate = (bytes / every.as_secs().max(1)).clamp(SCRUB_RATE_MIN, SCRUB_RATE_MAX);
        for partition in all {
            let (mut offset, end) = (0, partition.offsets().map_or(0, |it| it.log_end));
            while let Some(scrub) = partition.scrub(offset).filter(|_| offset < end) {
                let next = scrub.end();
                if let Some((_, Some(damage))) = check(&partition, scrub, Some(rate)).await {
                    partition.suspect(damage.offset);
                }
                offset = next;
            }
        }
        sleep_until(began + every).await;
    }
}

/// Goes on with a pass until its end or its first damage. `rate` is in bytes per second. `None` if it was interrupted.
pub(super) async fn check(
    partition: &Arc<Partition>,
    mut scrub: Scrub,
    rate: Option<u64>,
) -> Option<(Scrub, Option<Corruption>)> {
    loop {
        let (partition, before) = (partition.clone(), scrub.position());
        let step = spawn_blocking(move || (partition.scrub_step(&mut scrub), scrub));
        let (scrubbed, returned) = step.await.ok()?;
        scrub = returned;
        if let Some(rate) = rate {
            sleep(Duration::from_millis(
                (scrub.position() - before) * 1_000 / rate,
            ))
            .await;
        }
        match scrubbed.ok()? {
            Scrubbed::Sound => {}
            Scrubbed::Done => return Some((scrub, None)),
            Scrubbed::Damaged(damage) => return Some((scrub, Some(damage))),
        }
    }
}

/// Logs each corrupt segment once, and counts its partition as damaged until the segment is gone or sound.
async fn report_suspects(node: Arc<Node>) {
    let mut known = Vec::<Damage>::new();
    loop {
        let earlier = Vec::from_iter(known.iter().map(|it| it.partition.id()));
        for Damage { partition, scrub } in std::mem::take(&mut known) {
            if let Some((scrub, Some(_))) = check(&partition, scrub, Some(SCRUB_RATE_MAX)).await {
                known.push(Damage { partition, scrub });
            }
        }
        for partition in node.partitions.all() {
            check_suspects(&partition, &mut known).await;
        }
        for id in earlier
            .into_iter()
            .chain(known.iter().map(|it| it.partition.id()))
        {
            let is_damaged = known.iter().any(|it| it.partition.id() == id);
            node.partitions.reports.note_damage(id, is_damaged);
        }
        let suspected = node.sync.suspected.notified();
        if known.is_empty() {
            suspected.await;
        } else {
            let _ = timeout(DAMAGE_RECHECK, suspected).await;
        }
        sleep(SUSPECT_PAUSE).await;
    }
}

async fn check_suspects(partition: &Arc<Partition>, known: &mut Vec<Damage>) {
    let mut checked = i64::MIN;
    for offset in partition.take_suspects() {
        let Some(scrub) = partition.scrub(offset).filter(|_| offset >= checked) else {
            continue;
        };
        checked = scrub.end();
        let is_known = |it: &Damage| {
            it.partition.id() == partition.id() && it.scrub.base_offset() == scrub.base_offset()
        };
        if !known.iter().any(is_known)
            && let Some((scrub, Some(damage))) = check(partition, scrub, Some(SCRUB_RATE_MAX)).await
        {
            let Corruption { offset, what, .. } = damage;
            tracing::error!(topic = %partition.topic, partition = partition.index, offset, damage = what, "a batch is corrupt, and a single node can't repair it; check the disk");
            let partition = partition.clone();
            known.push(Damage { partition, scrub });
        }
    }
}
