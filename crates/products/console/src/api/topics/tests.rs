//! The filter language, the facets and the window.

use mainstem_monitor::alerts::Severity;
use mainstem_monitor::model::TopicSettings;

use super::facets::facets;
use super::row::TopicRow;
use super::window;
use crate::api::list::select;

#[test]
fn filters_match_or_are_rejected() {
    let row = TopicRow {
        name: "raw.Orders".to_owned(),
        bytes: Some(2048),
        behind_seconds: Some(90.0),
        config: Some(TopicSettings {
            is_compacted: true,
            ..TopicSettings::default()
        }),
        ..TopicRow::default()
    };
    for (text, expected) in [
        ("", Some(true)),
        ("ORDERS raw", Some(true)),
        ("orders -raw", Some(false)),
        ("behind>1m behind<=1.5m", Some(true)),
        ("size=2KiB", Some(true)),
        ("readers!=0", Some(false)),
        ("keeps>999d", Some(true)),
        ("in<1k", Some(false)),
        ("cleanup=compact", Some(true)),
        ("behind>", None),
        ("behind>NaN", None),
        ("behind>1é", None),
        ("lga>1", None),
    ] {
        assert_eq!(
            select(vec![row.clone()], text, None)
                .ok()
                .map(|rows| !rows.is_empty()),
            expected,
            "{text}"
        );
    }
}

#[test]
fn facets_are_one_word_longer_than_their_parent() {
    let names = [
        "raw.web.clicks",
        "raw.web.views",
        "raw.x",
        "my_app.log",
        "__consumer_offsets",
        "plain",
    ];
    for (parent, expected) in [
        ("", "__consumer_1 my_app.1 raw.3"),
        ("raw.", "raw.web.2"),
        ("é", ""),
    ] {
        let found: Vec<String> = facets(names, parent)
            .iter()
            .map(|facet| format!("{}{}", facet.prefix, facet.topics))
            .collect();
        assert_eq!(found.join(" "), expected);
    }
}

#[test]
fn windows_are_filtered_sorted_and_cut() {
    let topics = [
        ("a", None),
        ("b", Some(1.0)),
        ("c", Some(20.0)),
        ("_d", Some(300.0)),
    ]
    .map(|(name, in_rate)| TopicRow {
        name: name.to_owned(),
        is_internal: name == "_d",
        problem: (name == "a").then_some(Severity::Warning),
        in_rate,
        ..TopicRow::default()
    });
    for (query, expected) in [
        ("{}", "a c b"),
        (r#"{"sort":"-in"}"#, "c b a"),
        (r#"{"q":"is:problem"}"#, "a"),
        (r#"{"sort":"in"}"#, "b c a"),
        (r#"{"internal":true,"limit":2}"#, "a _d"),
        (r#"{"sort":"name","skip":1}"#, "b c"),
        (r#"{"skip":9}"#, ""),
    ] {
        let list = window(topics.to_vec(), &serde_json::from_str(query).unwrap()).unwrap();
        let names: Vec<String> = list.rows.into_iter().map(|row| row.name).collect();
        assert_eq!(names.join(" "), expected, "{query}");
    }
}
