//! The stream of live updates.

use mainstem_console::limits::TABS_MAX;
use reqwest::Method;
use serde_json::{Map, Value, json};

use crate::site::Site;

#[tokio::test]
async fn a_response_is_sent_only_when_it_changes() {
    let site = Site::start().await;
    let urls = ["/api/me", "/api/nothing", "/api/live", "not a URL"];
    let (mut live, mut seen) = (site.watch(&urls).await, Map::new());
    while seen.len() < urls.len() {
        seen.append(
            live.next().await.unwrap()["changed"]
                .as_object_mut()
                .unwrap(),
        );
    }
    assert_eq!(
        urls.map(|url| seen[url]["status"].clone()),
        [200, 404, 404, 400]
    );
    assert_eq!(
        seen["/api/me"]["body"]["bootstrap"],
        site.options.cluster.bootstrap
    );
    assert_eq!(live.next().await.unwrap()["changed"], json!({}));
}

#[tokio::test]
async fn tabs_are_limited_and_a_closed_one_makes_room() {
    let site = Site::start().await;
    let mut tabs = Vec::new();
    for _ in 0..TABS_MAX {
        tabs.push(site.stream("/api/live").await);
    }
    assert_eq!(
        site.call(Method::GET, "/api/live", Value::Null).await.0,
        429
    );
    tabs.pop();
    while site
        .request(Method::GET, "/api/live")
        .send()
        .await
        .unwrap()
        .status()
        != 200
    {
        tabs[0].next().await.unwrap();
    }
}
