//! What the generator's page promises.

use mainstem_plugin::{Record, Value};

use super::events::Events;
use super::*;
use crate::fixtures::{config, source};

fn column(options: &str, name: &str) -> Vec<Option<i64>> {
    let events = Events::new(&config(&CONNECTOR, &format!("kafka.topic=t {options}")));
    let read = |record: Record| match record.value.value {
        Value::Struct(values) => {
            values[record.value.schema.unwrap().index_of(name).unwrap()].as_int()
        }
        other => panic!("{other:?}"),
    };
    (0..5000)
        .map(|number| read(events.record(number, 0)))
        .collect()
}

#[test]
fn payments_match_their_orders() {
    for name in ["order_id", "user_id", "amount_cents"] {
        assert_eq!(
            column("quickstart=orders late.share=0.5", name),
            column("quickstart=payments", name)
        );
    }
    assert_ne!(
        column("quickstart=orders", "user_id"),
        column("quickstart=orders random.seed=1", "user_id")
    );
}

#[test]
fn shares_follow_the_options() {
    // Options, a field, a bound, and the percentage of values that are null or below it.
    let cases = [
        ("quickstart=clicks skew=0", "user_id", 100, 10),
        ("quickstart=clicks", "user_id", 10, 10),
        ("quickstart=clicks skew=1", "user_id", 1, 100),
        ("quickstart=orders late.share=0.2", "event_time", 0, 20),
        ("quickstart=users broken.share=0.3", "age", 0, 30),
    ];
    for (options, name, bound, percent) in cases {
        let count = column(options, name)
            .iter()
            .filter(|value| **value < Some(bound))
            .count();
        assert!(count.abs_diff(percent * 50) < 100, "{options}: {count}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_keeps_its_rate_and_continues_at_any_offset() {
    let options = "kafka.topic=t quickstart=orders iterations=200 rate=100 start.time.ms=0";
    let (mut task, began) = (
        source(&CONNECTOR, options, Vec::new()).await,
        Instant::now(),
    );
    let mut expected = Vec::new();
    while expected.len() < 200 {
        expected.extend(task.poll().await.unwrap().records);
    }
    assert!(began.elapsed().abs_diff(Duration::from_secs(2)) <= PAUSE_MIN);
    assert!(task.poll().await.unwrap().records.is_empty());

    let (mut actual, mut offsets) = (Vec::new(), Vec::new());
    while actual.len() < 200 {
        let batch = source(&CONNECTOR, options, offsets)
            .await
            .poll()
            .await
            .unwrap();
        actual.extend(batch.records);
        offsets = batch.offsets;
    }
    assert_eq!(actual, expected);
}

/// Eight values as JSON.
fn generated(option: &str) -> Result<Vec<String>, mainstem_plugin::InvalidOption> {
    let content = Content::without_file(&config(&CONNECTOR, &format!("kafka.topic=t {option}")))?;
    let text = |number| {
        let datum = content.record(number, 0).unwrap().value;
        String::from_utf8(crate::text::of_value(datum.schema.as_deref(), datum.value).unwrap())
            .unwrap()
    };
    Ok((0..8).map(text).collect())
}

#[test]
fn each_quickstart_has_its_own_fields() {
    for (at, name) in super::config::QUICKSTARTS.iter().enumerate() {
        assert_eq!(
            generated(&format!("quickstart={name}")).unwrap()[0].contains("event_id"),
            at < 5,
            "{name}"
        );
    }
}

#[test]
fn values_follow_their_rules() {
    for line in include_str!("rules.txt").lines().skip(1) {
        let [kind, rules, expected] = Vec::from_iter(line.splitn(3, ' '))[..] else {
            panic!("{line}")
        };
        let found = generated(&format!(
            r#"schema.string={{"type":{kind},"arg.properties":{rules}}}"#
        ));
        let found = found.map_or_else(|problem| problem.message, |values| values.join(";") + ";");
        assert!(
            regex::Regex::new(&format!("^{expected}$"))
                .unwrap()
                .is_match(&found),
            "{line}\n{found}"
        );
    }
}
