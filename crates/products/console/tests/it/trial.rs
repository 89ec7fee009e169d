//! A trial names all problems of a connector at once, and its fixes solve them.

use mainstem_client::{NewRecord, Producer, ProducerOptions};
use mainstem_protocol::Str;
use serde_json::{Value, json};

use crate::site::Site;

const TRY: &str = "/api/connector-plugins/try";
const ROW: &str = r#"{"n":1}"#;

/// Keys and values, and the options that the fixes set.
const CASES: [(&[(&str, &str)], &str); 5] = [
    (&[], ""),
    (
        &[("7", ROW), ("a7", ROW)],
        "key.converter value.converter.schemas.enable auto.create",
    ),
    (
        &[("", ROW), ("", "broken"), ("", ROW)],
        "value.converter.schemas.enable auto.create errors.tolerance",
    ),
    (
        &[("", ROW), ("", r#"{"n":1,"more":2}"#)],
        "value.converter.schemas.enable auto.create auto.evolve",
    ),
    // Avro with schema 1.
    (&[("", "\0\0\0\0\x01\x02")], "value.converter auto.create"),
];

#[tokio::test]
async fn the_fixes_of_one_trial_leave_no_problem_and_no_trace() {
    let site = Site::with_logins().await;
    let text = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}"#;
    site.post(
        "/api/schemas/t4-value/versions",
        json!({ "format": "AVRO", "text": text }),
    )
    .await;
    let producer = Producer::new(&site.cluster, ProducerOptions::default());
    let folder = site.dir.path().join("out");
    for (at, (records, expected)) in CASES.into_iter().enumerate() {
        let topic = Str::from(&format!("t{at}"));
        site.create_topic(&topic, 1).await;
        for (key, value) in records {
            let key = (!key.is_empty()).then_some(key.as_bytes());
            producer
                .send(NewRecord::new(&topic, key, Some(value.as_bytes())))
                .await
                .unwrap()
                .await
                .unwrap();
        }
        let url = format!("jdbc:sqlite:{}/shop.db", folder.display());
        let mut config = json!({"name": "copy", "connector.class": "jdbc-sink", "topics": topic.as_str(), "connection.url": url});
        let trial = site.post(TRY, json!({ "config": config })).await;
        let problems = trial["problems"].as_array().unwrap().iter();
        let fixes: Vec<(String, Value)> = problems
            .flat_map(|it| it["fix"].as_object().unwrap().clone())
            .collect();
        let options: Vec<_> = fixes.iter().map(|(option, _)| option.as_str()).collect();
        assert_eq!(options.join(" "), expected, "{trial}");
        assert_eq!(trial["records"], records.len());
        config.as_object_mut().unwrap().extend(fixes);
        assert_eq!(
            site.post(TRY, json!({ "config": config })).await["problems"],
            json!([])
        );
    }
    assert!(!folder.exists());
    assert_eq!(site.get("/api/groups").await["total"], 0);
}
