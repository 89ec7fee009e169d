//! The packs that many slow partitions share.

use std::sync::mpsc::channel;

use mainstem_backup::head_store;

use super::*;
use crate::administration::topics;
use crate::wire::produce_request;

/// Enough partitions for a pack.
pub(super) const MANY: i32 = 40;
const ROUND_TIME: std::time::Duration = std::time::Duration::from_secs(120);

fn is_sweep(request: Request, key: &str) -> bool {
    request == Request::List && key.starts_with("logs/")
}

/// A node whose periodic rounds each wait for [`round`]. It doesn't sweep until the store gets another plan.
pub(super) fn stepped(options: &[&str]) -> Scene {
    let store = Arc::<MemStore>::default();
    store.plan(|request, key| is_sweep(request, key).then_some(Fault::Hang));
    let options = [&["backup.interval.ms=100"], options].concat();
    let scene = Scene::start(tempfile::tempdir().unwrap(), &store, &options);
    round(&store, |_, _| None);
    scene
}

/// Lets one round run, and holds the next one at its probe, which precedes its cut. Returns the number of requests.
pub(super) fn round(
    store: &MemStore,
    mut plan: impl FnMut(Request, &str) -> Option<Fault> + Send + 'static,
) -> usize {
    let ((sender, ended), mut probes, mut requests) = (channel(), 0, 0);
    store.plan(move |request, key| {
        let is_probe = request == Request::Put && key.ends_with(".probe");
        probes += usize::from(is_probe);
        if is_probe && probes > 1 {
            let _ = sender.send(requests);
            return Some(Fault::Hang);
        }
        if is_sweep(request, key) {
            return Some(Fault::Hang);
        }
        requests += 1;
        plan(request, key)
    });
    ended.recv_timeout(ROUND_TIME).unwrap()
}

/// Sends a record of its own to each of the first partitions of the topic `slow`.
pub(super) fn trickle(wire: &mut Wire, partitions: i32, text: &str) {
    let each = (0..partitions).map(|index| {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        // A remote segment without a timestamp never grows.
        builder.append(1, None, Some(format!("{text} in {index}").as_bytes()), &[]);
        let records = Some(builder.build().unwrap().into());
        produce_request::PartitionProduceData { index, records }
    });
    let mut request = produce_request("slow", Bytes::new());
    request.topic_data[0].partition_data = each.collect();
    let responses = wire.ask(9, &request).responses.remove(0);
    let mut responses = responses.partition_responses.iter();
    assert_eq!(responses.find(|it| it.error_code != 0), None);
}

/// The batches with records in each partition of that topic.
fn contents(wire: &mut Wire, partitions: i32) -> Vec<Bytes> {
    // A response may have only a part of the tier, so each partition is read to its end.
    let mut all = Vec::new();
    for partition in 0..partitions {
        let (mut from, mut end) = (0, 1);
        while from < end {
            let mut request = fetch_request(from, 60_000);
            request.min_bytes = 1;
            let topic = &mut request.topics[0];
            (topic.topic, topic.partitions[0].partition) = ("slow".into(), partition);
            let mut response = wire.ask(12, &request).responses.remove(0);
            let data = response.partitions.remove(0);
            assert_eq!(data.error_code, 0);
            end = data.high_watermark;
            let bytes = data.records.unwrap().into_memory().unwrap();
            for (header, batch) in batches(&bytes).map(Result::unwrap) {
                from = header.next_offset();
                all.extend((!header.attributes.is_control()).then_some(batch));
            }
        }
    }
    assert!(all.len() >= usize::try_from(partitions).unwrap());
    all
}

/// Loses the node, and compares its records with those of a restore.
#[track_caller]
pub(super) fn check_restore(mut old: Scene, partitions: i32) {
    let expected = contents(&mut old.wire, partitions);
    old.node.abort();
    old.store.plan(|_, _| None);
    let mut new = Scene::restored(&old.store, true);
    assert!(contents(&mut new.wire, partitions) == expected);
    new.node.abort();
}

pub(super) fn keys(store: &MemStore, ending: &str) -> Vec<String> {
    let objects = store.objects();
    Vec::from_iter(objects.keys().filter(|it| it.ends_with(ending)).cloned())
}

/// Whether the newest point is complete, and the sum of its heads' ends.
pub(super) fn newest_point(store: &Arc<MemStore>) -> (bool, i64) {
    let (store, runtime): (Arc<dyn BackupStore>, _) = (store.clone(), runtime());
    let mut all = runtime.block_on(PointName::list(&store, None)).unwrap();
    let name = all.pop().unwrap();
    let point = runtime.block_on(RestorePoint::load(&store, &name)).unwrap();
    let ends = head_store::heads(&point.image)
        .unwrap()
        .into_values()
        .map(|it| it.end);
    (name.is_complete, ends.sum())
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_thousand_slow_partitions_need_a_tenth_of_six_requests_each() {
    let mut scene = stepped(&[]);
    topics(&mut scene.wire, &[("slow", 1_000)]);
    for number in 1..=3 {
        trickle(&mut scene.wire, 1_000, &number.to_string());
        let requests = round(&scene.store, |_, _| None);
        assert_eq!(newest_point(&scene.store), (true, number * 1_000));
        assert!(requests <= 600, "{requests} in round {number}");
    }
    check_restore(scene, 1_000);
}

#[test]
fn tiered_partitions_share_no_pack() {
    let mut scene = stepped(&[]);
    topics(&mut scene.wire, &[("slow", MANY)]);
    set_config(&mut scene.wire, "slow", "remote.storage.enable", "true");
    for text in ["first", "second"] {
        trickle(&mut scene.wire, MANY, text);
        round(&scene.store, |_, _| None);
    }
    assert!(keys(&scene.store, ".pack").is_empty());
    check_restore(scene, MANY);
}

#[test]
fn the_sweep_deletes_only_the_packs_that_no_partition_needs() {
    let mut scene = stepped(&["backup.retention.ms=1000"]);
    topics(&mut scene.wire, &[("slow", MANY)]);
    // One partition stays in the second pack. The last round has too few for a pack.
    for partitions in [MANY, MANY, MANY - 1, 2] {
        trickle(&mut scene.wire, partitions, "record");
        round(&scene.store, |_, _| None);
    }
    let packs = keys(&scene.store, ".pack");
    assert_eq!(packs.len(), 3);
    scene.store.plan(|_, _| None);
    until("the sweep", || {
        (!scene.store.objects().contains_key(&packs[0])).then_some(())
    });
    // The sweep of a requested backup would find a loss.
    assert_eq!(back_up(&mut scene.wire).state(), "complete");
    assert_eq!(keys(&scene.store, ".pack"), packs[1..]);
    check_restore(scene, MANY);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn quiet_partitions_leave_their_pack() {
    let mut scene = stepped(&["backup.retention.ms=1000"]);
    topics(&mut scene.wire, &[("slow", MANY)]);
    trickle(&mut scene.wire, MANY, "record");
    round(&scene.store, |_, _| None);
    assert_eq!(keys(&scene.store, ".pack").len(), 1);
    scene.store.plan(|_, _| None);
    for _ in 0..288 {
        back_up(&mut scene.wire);
    }
    until("the sweep", || {
        keys(&scene.store, ".pack").is_empty().then_some(())
    });
    check_restore(scene, MANY);
}

#[test]
fn a_pack_that_fails_commits_no_head() {
    let mut scene = stepped(&[]);
    topics(&mut scene.wire, &[("slow", MANY)]);
    for (sound, fault) in (0..).zip([Fault::Lie, Fault::Refuse]) {
        trickle(&mut scene.wire, MANY, "record");
        round(&scene.store, move |request, key| {
            (request == Request::Put && key.ends_with(".pack")).then_some(fault)
        });
        let ends = sound * i64::from(MANY);
        assert_eq!(newest_point(&scene.store), (false, ends), "{fault:?}");
        assert_eq!(status(&mut scene.wire).state(), "failing");
        round(&scene.store, |_, _| None);
        assert_eq!(newest_point(&scene.store), (true, ends + i64::from(MANY)));
    }
    check_restore(scene, MANY);
}
