//! Takes a cut for a standby, on the node of the active controller. It needs no bucket, and keeps nothing for an upload.
//!
//! A standby lacks the transaction log. So the cut also names the transactions that have only some of their commit markers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mainstem_link::{CutTopic, RecoveryPoint, SourceCut};
use mainstem_metadata::control::Decision;
use mainstem_metadata::{MetadataImage, recovery};
use tokio::time::sleep;

use super::limits::{HOLDS_MS, STANDBY_CUT_PAUSE, STANDBY_NOTE_MS};
use super::round::{Team, ask_all, join_team, leaders};
use super::session::{Reply, Step};
use crate::node::Node;
use crate::replica::partition::PartitionId;
use crate::runtime::clock::now_ms;

/// `stored_ms` is the time of the standby's recovery point, or 0.
pub(crate) async fn cut_for_standby(node: &Arc<Node>, stored_ms: i64) -> Result<SourceCut, String> {
    let _turn = node.mirrors.cuts.lock().await;
    sleep(STANDBY_CUT_PAUSE).await;
    let image = note(node, Some(stored_ms)).await?;
    let (mut team, mut why) = (join_team(node, &image).await, String::new());
    for ms in HOLDS_MS {
        match attempt(node, &mut team, ms).await {
            Ok(cut) => return Ok(cut),
            Err(cause) => why = cause,
        }
        sleep(Duration::from_millis(2 * ms)).await;
    }
    Err(why)
}

async fn attempt(node: &Node, team: &mut Team, ms: u64) -> Result<SourceCut, String> {
    let (before, source_ms) = (note(node, None).await?, now_ms());
    ask_all(team, &Step::Pause(ms)).await;
    ask_all(team, &Step::Mark).await;
    let replies = ask_all(team, &Step::Confirm).await;
    let (image, mut ends, mut committing) = (note(node, None).await?, BTreeMap::new(), Vec::new());
    for (id, reply) in team.keys().zip(replies) {
        match reply {
            Reply::Marked(partitions, producers) => {
                let led = partitions.into_iter();
                ends.extend(led.map(|(it, epoch, end)| ((PartitionId::from(it), *id, epoch), end)));
                committing.extend(producers);
            }
            Reply::Failed(why) => return Err(format!("node {id} takes no part in it: {why}")),
            _ => return Err(format!("node {id} couldn't hold its commits long enough")),
        }
    }
    if !leaders(node, &before).eq(leaders(node, &image)) {
        return Err("its partitions or their leaders keep changing".to_owned());
    }
    let mut topics = image
        .topics()
        .map(|it| (it.id, (it, Vec::new())))
        .collect::<BTreeMap<_, _>>();
    for place @ ((id, index), ..) in leaders(node, &image) {
        if let Some((topic, all)) = topics.get_mut(&id) {
            let unled = || {
                format!(
                    "partition {}-{index} has no leader that has caught up",
                    topic.name
                )
            };
            all.push(*ends.get(&place).ok_or_else(unled)?);
        }
    }
    let topics = topics.into_values().map(|(topic, ends)| CutTopic {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        ends,
    });
    Ok(SourceCut {
        point: RecoveryPoint {
            source_ms,
            taken_ms: 0,
            committing,
        },
        topics: topics.collect(),
    })
}

/// Returns the controller's image. It stores the standby's time only now and then, because every node applies each record.
async fn note(node: &Node, stored_ms: Option<i64>) -> Result<MetadataImage, String> {
    let decide = move |image: &MetadataImage| {
        let (now_ms, number) = (now_ms(), |name| recovery::number(image, name));
        let is_due = |stored_ms: &i64| {
            (now_ms - number(recovery::STANDBY_SEEN)).abs() >= STANDBY_NOTE_MS
                || (*stored_ms > 0 && number(recovery::STANDBY_POINT) == 0)
        };
        let records = stored_ms.filter(is_due).map(|it| {
            vec![
                recovery::record(recovery::STANDBY_POINT, it),
                recovery::record(recovery::STANDBY_SEEN, now_ms),
            ]
        });
        Decision {
            records: records.unwrap_or_default(),
            response: image.clone(),
        }
    };
    let changed = node.deployment.change(None, decide).await;
    changed.map_err(|code| format!("the controller returned {code}"))
}
