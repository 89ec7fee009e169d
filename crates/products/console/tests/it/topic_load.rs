//! Tails and searches under load. `web/e2e/topic-memory.test.ts` measures the memory of a real node.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::Extensions;
use futures::StreamExt;
use mainstem_client::{NewRecord, Producer, ProducerOptions};
use mainstem_console::limits::{
    FAILED_SCHEMAS_MAX, READERS_MAX, SCANS_MAX, TAIL_RECORDS, TAILS_MAX, UNPACK_BYTES_MAX,
};
use mainstem_console::{Console, ConsoleOptions};
use mainstem_protocol::compress::Codec;
use mainstem_web::{ApiEndpoint, LimitedListener};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::timeout;
use tower_service::Service;

use crate::site::{Feed, Site, listen};
use crate::topic::{MESSAGES, fill, search, site_with_topic};

const TAIL: &str = "/api/topics/orders/tail";
const MAX_WAIT: Duration = Duration::from_secs(30);

fn second_console(site: &Site, registry_url: Option<String>) -> Router {
    let (router, requests) = mainstem_console::gateway();
    let options = ConsoleOptions {
        registry: registry_url.map(ApiEndpoint::foreign),
        ..site.options.clone()
    };
    tokio::spawn(requests.serve(Console::new(options, site.monitor.clone())));
    router
}

/// What a listener adds to a request. The console refuses requests without it.
async fn connection(site: &Site) -> Extensions {
    let ((address, listener), (sender, mut receiver)) =
        (listen().await, tokio::sync::mpsc::channel(1));
    let keep =
        async move |request: Request| sender.send(request.extensions().clone()).await.unwrap();
    tokio::spawn(LimitedListener::new(listener, 1, MAX_WAIT).serve(Router::new().fallback(keep)));
    site.http
        .get(format!("http://{address}"))
        .send()
        .await
        .unwrap();
    receiver.recv().await.unwrap()
}

async fn until_admitted(site: &Site, url: &str) {
    let attempts = async { while site.http.get(url).send().await.unwrap().status() == 429 {} };
    timeout(MAX_WAIT, attempts).await.expect("a free slot");
}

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
    until_admitted(&site, &format!("{}{TAIL}", site.url)).await;
}

/// The tails have no sockets, whose buffers would hide that nobody reads.
#[tokio::test]
async fn a_tail_that_nobody_reads_builds_no_backlog_and_delays_nobody() {
    let (site, mut tails) = (site_with_topic().await, Vec::new());
    let (mut console, connection) = (second_console(&site, None), connection(&site).await);
    fill(&site, 300, |_| Vec::new()).await;
    for _ in 0..2 * READERS_MAX {
        let request = Request::get(format!("{TAIL}?cursor=0:0-0")).header("host", "localhost");
        let mut request = request.body(Body::empty()).unwrap();
        request.extensions_mut().extend(connection.clone());
        let response = console.call(request).await.unwrap();
        tails.push(response.into_body().into_data_stream());
    }
    // Returns the number of updates that it takes to show or skip these records.
    let mut updates = async |tail: usize, mut records: u64| {
        let mut count = 0;
        while records > 0 {
            let line = timeout(MAX_WAIT, tails[tail].next()).await.unwrap();
            // The other lines only keep the stream alive.
            if let Ok(update) = serde_json::from_slice::<Value>(&line.unwrap().unwrap()) {
                records -= update["records"].as_array().unwrap().len() as u64
                    + update["skipped"].as_u64().unwrap();
                count += 1;
            }
            assert!(count < 30, "{records} records are missing");
        }
        count
    };
    updates(0, 300).await;
    for _ in 0..2 {
        fill(&site, 300, |_| Vec::new()).await;
        updates(0, 300).await;
    }
    assert!(updates(1, 900).await <= 2);
}

#[tokio::test]
async fn a_burst_is_sampled() {
    let site = site_with_topic().await;
    fill(&site, 1000, |_| Vec::new()).await;
    let mut tail = site.stream(&format!("{TAIL}?cursor=0:0-0")).await;
    let update = tail.next().await.unwrap();
    assert_eq!(update["records"].as_array().unwrap().len(), TAIL_RECORDS);
    assert_eq!(update["records"][0]["key"]["text"], "999");
    assert_eq!(update["skipped"], 1000 - TAIL_RECORDS);
}

#[tokio::test]
async fn a_tail_follows_new_partitions() {
    let site = site_with_topic().await;
    let mut tail = site.stream(TAIL).await;
    site.cluster.add_partitions("orders", 3).await.unwrap();
    site.post(MESSAGES, json!({ "partition": 2 })).await;
    let arrival = async { while tail.next().await.unwrap()["records"][0]["partition"] != 2 {} };
    timeout(MAX_WAIT, arrival).await.unwrap();
}

/// The searches wait for a silent registry. If they went on, they would hold all readers for more than a minute.
#[tokio::test]
async fn searches_stop_when_their_clients_disconnect() {
    let site = site_with_topic().await;
    fill(&site, 2, |n| vec![n as u8, 0, 0, 0, 1]).await;
    let ((registry, _silent), (address, listener)) = (listen().await, listen().await);
    let console = second_console(&site, Some(format!("http://{registry}")));
    tokio::spawn(LimitedListener::new(listener, 2 * SCANS_MAX, MAX_WAIT).serve(console));
    let [stuck, plain] = [0, 1].map(|part| format!("http://{address}{MESSAGES}?part={part}"));
    let mut searches = Vec::new();
    for _ in 1..SCANS_MAX {
        searches.push(Feed::open(site.http.get(&stuck)).await);
    }
    drop(searches);
    let lines = timeout(MAX_WAIT, Feed::open(site.http.get(plain)).await.rest()).await;
    assert_eq!(lines.unwrap()[0]["records"][0]["key"]["text"], "1");
}

#[tokio::test]
async fn a_compression_bomb_is_an_error() {
    let (site, topic) = (site_with_topic().await, "orders".into());
    let options = ProducerOptions {
        codec: Codec::Zstd,
        buffer_bytes: 2 * UNPACK_BYTES_MAX,
        ..ProducerOptions::default()
    };
    let producer = Producer::new(&site.cluster, options);
    // The node rejects a batch that grows to more than 64 times its size, so the value begins with noise.
    let (mut value, mut random) = (vec![0_u8; UNPACK_BYTES_MAX], 1_u64);
    for byte in &mut value[..UNPACK_BYTES_MAX / 50] {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        *byte = random.to_be_bytes()[0];
    }
    let empty = vec![(&b""[..], None); UNPACK_BYTES_MAX / 64];
    for (partition, value, headers) in [(0, &value[..], &[][..]), (1, &[], &empty)] {
        let record = NewRecord {
            partition: Some(partition),
            timestamp: 7,
            headers,
            ..NewRecord::new(&topic, None, Some(value))
        };
        producer.send(record).await.unwrap().await.unwrap();
        let mut search = site.stream(&format!("{MESSAGES}?part={partition}")).await;
        assert_eq!(
            search.next().await.unwrap()["error"]["why"],
            format!("zstd data exceeds {UNPACK_BYTES_MAX} bytes when decompressed")
        );
        let unread = site.cluster.unread("orders", partition, 0..1).await;
        assert_eq!(unread.unwrap().oldest, Some(7), "lag is still known");
    }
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
        assert!(record.to_string().len() < 4000);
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
