//! Tails and searches under load. `web/e2e/topic-memory.test.ts` measures the memory of a real node.

use mainstem_console::limits::{FAILED_SCHEMAS_MAX, TAIL_RECORDS, TAILS_MAX};
use reqwest::Method;
use serde_json::Value;

use crate::topic::{MESSAGES, fill, search, site_with_topic};

const TAIL: &str = "/api/topics/orders/tail";

#[tokio::test]
async fn every_tail_gets_a_record_and_one_too_many_is_refused() {
    let (site, mut tails) = (site_with_topic().await, Vec::new());
    for _ in 0..TAILS_MAX {
        tails.push(site.stream(TAIL).await);
    }
    let (status, body) = site.call(Method::GET, TAIL, Value::Null).await;
    assert_eq!(status, 429);
    assert_eq!(
        body["error"]["what"],
        "The console already runs 128 live tails."
    );
    fill(&site, 1, |_| "hello".into()).await;
    for tail in &mut tails {
        while tail.next().await.unwrap()["records"][0]["value"]["text"] != "hello" {}
    }
    tails.pop();
    while site
        .request(Method::GET, TAIL)
        .send()
        .await
        .unwrap()
        .status()
        != 200
    {
        tails[0].next().await.unwrap();
    }
}

#[tokio::test]
async fn a_burst_is_sampled_while_other_clients_never_read() {
    let (site, mut stalled) = (site_with_topic().await, Vec::new());
    fill(&site, 1000, |_| vec![0xff; 600]).await;
    let from_start = format!("{TAIL}?cursor=0:0-0");
    for _ in 0..8 {
        stalled.push(site.stream(&from_start).await);
    }
    let update = site.stream(&from_start).await.next().await.unwrap();
    assert_eq!(update["records"].as_array().unwrap().len(), TAIL_RECORDS);
    assert_eq!(update["records"][0]["key"]["text"], "999");
    assert_eq!(update["skipped"], 1000 - TAIL_RECORDS);
}

#[tokio::test]
async fn huge_binary_values_are_truncated_but_download_whole() {
    let site = site_with_topic().await;
    let value: Vec<u8> = (1..=255).cycle().take(1_000_000).collect();
    fill(&site, 8, |_| value.clone()).await;
    let (records, _) = search(&site, "").await;
    assert_eq!(records.len(), 8);
    for record in records {
        assert_eq!(record["value"]["stored_bytes"], value.len());
        assert!(record.to_string().len() < 2000);
    }
    let download = site.request(Method::GET, &format!("{MESSAGES}/1/2/value"));
    assert!(download.send().await.unwrap().bytes().await.unwrap() == value);
}

#[tokio::test]
async fn bytes_that_look_like_schema_ids_cause_few_lookups() {
    let site = site_with_topic().await;
    fill(&site, 100, |n| vec![0, 0, 0, 1, n as u8]).await;
    let (records, _) = search(&site, "").await;
    let looked_up = records
        .iter()
        .filter(|it| it.to_string().contains("not in the registry"));
    assert_eq!(looked_up.count(), FAILED_SCHEMAS_MAX);
}
