//! Requests and responses without a cluster. `interop/connect/check_search.py` uses a real one.

use mainstem_plugin::{Datum, Header};
use mainstem_stdx::transcript::{self, word};
use serde_json::json;

use super::*;
use crate::fixtures::{config, origin, record};
use crate::http::Response;

#[test]
fn transcript() {
    let start = |options: &str| {
        let config = config(&CONNECTOR, &format!("connection.url=http://a {options}"));
        (Encoder::new(&config), Bulk::new(&config), 0..)
    };
    let (mut encoder, mut bulk, mut offsets) = start("");
    let expected = include_str!("transcript.txt");
    let actual = transcript::run(expected, |command| {
        match command.split(' ').collect::<Vec<_>>()[..] {
            ["start", ref options @ ..] => {
                (encoder, bulk, offsets) = start(&options.join(" "));
                "started".to_owned()
            }
            ["put", key, value, ..] => {
                let mut record = record(key, value);
                record.headers.extend(word(command, "v").map(|text| Header {
                    name: "v".to_owned(),
                    value: Datum::schemaless(text.into()),
                }));
                match encoder.encode("t".into(), origin(offsets.next().unwrap()), record) {
                    Ok(Some(action)) => {
                        let lines = String::from_utf8(action.lines.clone()).unwrap();
                        bulk.queue.push_back(action);
                        lines
                    }
                    Ok(None) => "skipped".to_owned(),
                    Err(cause) => cause.cause,
                }
            }
            ["respond", status, ref items @ ..] => respond(&mut bulk, status, items),
            _ => panic!("{command}"),
        }
    });
    assert_eq!(actual, expected);
}

/// An item is `STATUS`, `STATUS:noop` or `STATUS:ERROR`. A `+` in the error stands for a space.
fn respond(bulk: &mut Bulk, status: &str, items: &[&str]) -> String {
    let items = items.iter().map(|item| {
        let status = item[..3].parse::<u16>().unwrap();
        match item.get(4..).map(|kind| kind.replace('+', " ")) {
            Some(result) if result == "noop" => json!({ "index": { "status": status, "result": result } }),
            kind => json!({ "index": { "status": status, "error": kind.map(|kind| json!({ "type": kind })) } }),
        }
    });
    bulk.request().unwrap();
    let result = bulk.apply(&Response {
        status: status.parse().unwrap(),
        headers: Default::default(),
        body: json!({ "items": Vec::from_iter(items) }).to_string().into(),
    });
    let next = match result {
        Ok(()) => "continue",
        Err(cause) if cause.is_transient() => "retry",
        Err(cause) => return cause.to_string(),
    };
    let queued = Vec::from_iter(bulk.queue.iter().map(|action| action.origin.offset));
    let rejected = Vec::from_iter(bulk.rejected.drain(..).map(|(origin, _)| origin.offset));
    let dropped = std::mem::take(&mut bulk.dropped);
    let warning = bulk.warning().map_or("", |_| " warns");
    format!("{next} queued={queued:?} rejected={rejected:?} dropped={dropped}{warning}")
}

#[test]
fn a_map_renames_indexes() {
    let options = |map| {
        crate::fixtures::config(
            &CONNECTOR,
            &format!("connection.url=http://a topic.index.map={map}"),
        )
    };
    let found = ["db.orders", "users"]
        .map(|topic| config::index_of(&options("db.orders:Sales"), topic).unwrap());
    assert_eq!(found.join(" "), "sales users");
    for map in ["a", "a:", "a:b/_close"] {
        assert!(config::check(&options(map)).is_err(), "{map}");
    }
}

#[test]
fn a_topic_never_names_an_endpoint() {
    assert_eq!(&*name::of("_Shop.Orders").unwrap(), "shop.orders");
    for topic in ["", "..", "__all", "a/_close", "a*", "a?b"] {
        assert!(name::of(topic).is_err(), "{topic}");
    }
}

#[test]
fn any_index_remembers_the_ids_of_its_topics() {
    let index = Index {
        name: "alias".into(),
        topic_ids: [("a".into(), "1".into()), ("b".into(), "2".into())].into(),
        ..Index::default()
    };
    let meta = |ids| json!({ "_meta": { "owner": "shop", "mainstem_topic_ids": ids } });
    let update = |ids| index.missing_ids(&json!({ "real": { "mappings": meta(ids) } }));
    let both = json!({ "a": "1", "b": "2" });
    for stored in [json!(null), json!({ "a": "1" })] {
        assert_eq!(update(stored).unwrap(), Some(meta(both.clone())));
    }
    assert_eq!(update(both).unwrap(), None);
    let broken = update(json!("broken")).unwrap_err().to_string();
    assert!(broken.contains("index alias, _meta.mainstem_topic_ids can't be read"));
    let newer = json!({ "real": { "mappings": { "_meta": { "mainstem_positions_version": 2 } } } });
    let newer = index.missing_ids(&newer).unwrap_err().to_string();
    assert!(newer.contains("have format version 2"));
    let replaced = update(json!({ "a": "1", "b": "0" })).unwrap_err();
    assert!(replaced.to_string().contains("earlier topic named b"));
    assert_eq!(
        index.missing_ids(&json!({ "x": {}, "y": {} })).unwrap(),
        None
    );
}

#[test]
fn a_record_replaces_another_only_if_keys_are_the_ids() {
    for (options, topic, replaces) in [
        ("", None, true),
        ("key.ignore=true", None, false),
        ("key.ignore=true", Some("u"), false),
        ("topic.key.ignore=t", None, false),
        ("topic.key.ignore=t", Some("t"), false),
        ("topic.key.ignore=t", Some("u"), true),
    ] {
        let config = config(&CONNECTOR, &format!("connection.url=http://a {options}"));
        let key = (crate::extras(&CONNECTOR).row_key)(&config, topic);
        assert_eq!(key.is_some(), replaces, "{options} {topic:?}");
    }
}
