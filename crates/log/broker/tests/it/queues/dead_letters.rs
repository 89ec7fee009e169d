//! The dead-letter topic of a share group.

use super::*;
use crate::power_failure::set_config;

const NAME: &str = "errors.deadletterqueue.topic.name";
const COPY: &str = "errors.deadletterqueue.copy.record.enable";
const OPT_IN: &str = "errors.deadletterqueue.group.enable";
const CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable=true";

#[test]
fn rejected_and_exhausted_records_get_letters() {
    let mut scene = Scene::new(&[CREATE, "group.share.delivery.count.limit=2"]);
    configure(&mut scene.admin, NAME, "dlq.orders");
    send(&mut scene.admin, &["rejected", "gap", "released"]);
    let mut a = scene.consumer("a");
    assert_eq!(a.fetch(), [(0, 2, 1)]);
    a.settle(0, 2, &[REJECT, GAP, RELEASE]);
    scene.await_start(2);
    configure(&mut scene.admin, COPY, "true");
    assert_eq!(a.fetch(), [(2, 2, 2)]);
    drop(a);
    scene.await_start(3);
    let letters = letters(&mut scene.admin, 2).into_iter();
    assert_eq!(
        letters
            .map(|it| format!("{it:?}").replace('"', ""))
            .collect::<Vec<_>>(),
        [
            "{delivery.count: 1, group: workers, message: Offset rejected by client., offset: 0, partition: 0, topic: orders}",
            "{delivery.count: 2, group: workers, message: Offset delivery count exceeded the threshold., offset: 2, partition: 0, \
             topic: orders, value: released}",
        ]
    );
    assert_eq!(scene.metric("dead_letters_total"), 2.0);
    scene.stop();
}

#[test]
fn letters_wait_for_their_topic_even_across_a_restart() {
    let mut scene = Scene::new(&[]);
    configure(&mut scene.admin, NAME, "dlq.orders");
    configure(&mut scene.admin, COPY, "true");
    send(&mut scene.admin, &["deleted", &"large".repeat(400), "kept"]);
    let mut a = scene.consumer("a");
    assert_eq!(a.fetch(), [(0, 2, 1)]);
    a.settle(0, 2, &[REJECT]);
    let mut scene = Scene::start(scene.stop(), None, &[]);
    topic(&mut scene.admin, "dlq.orders");
    send(&mut scene.admin, &["later"]);
    let mut b = scene.consumer("b");
    assert_eq!(b.fetch(), [(3, 3, 1)]);
    b.settle(3, 3, &[ACCEPT]);
    assert_eq!(progress(&mut scene.admin).0, 0);
    assert_eq!(scene.metric("dead_letters_waiting"), 3.0);
    delete_records(&mut scene.admin, "orders", 1);
    set_config(&mut scene.admin, "dlq.orders", "max.message.bytes", "1000");
    set_config(&mut scene.admin, "dlq.orders", OPT_IN, "true");
    scene.await_start(4);
    let letters = letters(&mut scene.admin, 3);
    assert!(letters[0]["mainstem.errors.not.copied"].contains("no longer"));
    assert!(letters[1]["mainstem.errors.not.copied"].contains("max.message.bytes"));
    assert_eq!((letters.len(), &*letters[2]["value"]), (3, "kept"));
    scene.stop();
}

#[test]
fn unsetting_a_broken_topic_frees_a_full_window() {
    let mut scene = Scene::new(&[CREATE, "group.share.partition.max.record.locks=100"]);
    configure(&mut scene.admin, NAME, "lacks-the-prefix");
    send(&mut scene.admin, &["x"; 101]);
    let mut a = scene.consumer("a");
    assert_eq!(a.fetch(), [(0, 99, 1)]);
    a.settle(0, 99, &[REJECT]);
    assert_eq!(ranges(&a.ask(50)), []);
    configure(&mut scene.admin, NAME, "");
    assert_eq!(a.fetch(), [(100, 100, 1)]);
    assert_eq!(scene.metric("records_discarded_total"), 100.0);
    scene.stop();
}

#[test]
fn many_letters_arrive_once_and_in_order() {
    let mut scene = Scene::new(&[CREATE]);
    configure(&mut scene.admin, NAME, "dlq.orders");
    configure(&mut scene.admin, COPY, "true");
    let values: Vec<_> = (0..2_000).map(|at| format!("{at:400}")).collect();
    send(
        &mut scene.admin,
        &values.iter().map(String::as_str).collect::<Vec<_>>(),
    );
    let mut a = scene.consumer("a");
    a.max_records = 2_000;
    assert_eq!(a.fetch(), [(0, 1_999, 1)]);
    a.settle(0, 1_999, &[REJECT]);
    scene.await_start(2_000);
    assert!(
        letters(&mut scene.admin, 2_000)
            .iter()
            .map(|it| &it["value"])
            .eq(&values)
    );
    scene.stop();
}
