//! A share group has lag and deliveries, and can be reset.

use std::time::Duration;

use mainstem_client::Acknowledgement::{Accept, Reject, Release};
use mainstem_client::{GroupKind, MemberOptions, ShareConsumer};
use mainstem_monitor::Metric;
use serde_json::json;

use super::produce;
use crate::site::Site;

#[tokio::test]
async fn a_queue_shows_its_deliveries_and_is_reset() {
    let (site, wait) = (Site::start().await, Duration::from_secs(30));
    site.create_topic("t", 1).await;
    produce(&site, "t", &[900, 0, 0, 0, 0]).await;
    let start = [(("t".into(), 0), 0)].into();
    site.cluster
        .set_group_offsets("q", GroupKind::Share, &start)
        .await
        .unwrap();
    let mut worker = ShareConsumer::join(&site.cluster, MemberOptions::new("q"), &["t".into()]);
    assert_eq!(worker.poll(wait, 4).await.unwrap().len(), 4);
    worker
        .acknowledge(&[Release, Accept, Accept, Reject])
        .await
        .unwrap();
    assert_eq!(worker.poll(wait, 1).await.unwrap()[0].delivery_count, 2);

    let snapshot = site.monitor.refresh().await.unwrap();
    let is_failing =
        |(metric, name, value)| (metric, name) == (Metric::QueueFailures, "q") && value > 0.0;
    assert!(snapshot.samples().any(is_failing));
    let group = &site.get("/api/groups/q").await["group"];
    assert_eq!(group["kind"], "share");
    assert_eq!(group["lag"]["records"], 2);
    assert!(group["lag"]["behind_seconds"].as_f64() > Some(899.0));
    let figures = ["in_flight", "accepted", "redeliveries", "discarded"];
    assert_eq!(
        figures.map(|name| group["queue"][name].clone()),
        [1.0, 2.0, 1.0, 1.0]
    );

    let preview = || site.post("/api/groups/q/reset/preview", json!({ "to": "latest" }));
    assert!(preview().await["token"].is_null());
    worker.leave().await.unwrap();
    let confirmation = json!({ "token": preview().await["token"] });
    site.post("/api/groups/q/reset", confirmation).await;
    assert_eq!(
        site.get("/api/groups/q").await["group"]["lag"]["records"],
        0
    );
}
