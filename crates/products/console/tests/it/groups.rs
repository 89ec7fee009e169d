//! Groups. These tests also check the monitor's lag against real logs.

mod lag;
mod queue;
mod reset;

use mainstem_client::{NewRecord, Producer, ProducerOptions};
use mainstem_protocol::Str;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;
use serde_json::Value;

use crate::site::Site;

fn record(topic: &Str, age_seconds: i64) -> NewRecord<'_> {
    let record = NewRecord::new(topic, None, Some(b"x"));
    NewRecord {
        partition: Some(0),
        timestamp: record.timestamp - age_seconds * 1000,
        ..record
    }
}

/// Appends a record of each age to partition 0.
pub(crate) async fn produce(site: &Site, topic: &str, ages_seconds: &[i64]) {
    let (producer, topic) = (
        Producer::new(&site.cluster, ProducerOptions::default()),
        topic.into(),
    );
    let mut deliveries = Vec::new();
    for &age in ages_seconds {
        deliveries.push(producer.send(record(&topic, age)).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

pub(crate) async fn commit(site: &Site, group: &str, topic: &str, offset: i64) {
    let offsets = [((topic.into(), 0), offset)].into();
    site.cluster.set_committed(group, &offsets).await.unwrap();
}

#[tokio::test]
async fn any_name_has_an_address_and_a_typo_gets_a_hint() {
    let site = Site::start().await;
    site.create_topic("t", 1).await;
    for name in [
        "billing",
        "a/reset?b#c%2F",
        "\"><img src=x>",
        "\u{202e}\0\n",
    ] {
        commit(&site, name, "t", 0).await;
        let path = format!(
            "/api/groups/{}",
            utf8_percent_encode(name, NON_ALPHANUMERIC)
        );
        assert_eq!(site.get(&path).await["group"]["name"], name);
    }
    let (status, body) = site
        .call(Method::GET, "/api/groups/biling", Value::Null)
        .await;
    assert_eq!(status, 404);
    assert!(
        body["error"]["remedy"].to_string().contains("billing"),
        "{body}"
    );
}
