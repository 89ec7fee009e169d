//! Checks the advice for Apache Kafka's messages.

use super::*;

#[test]
fn advice_names_the_topic() {
    let check = |topic: &str, code: ErrorCode, expected: &str| {
        let advice = Asked::topic(topic).advice(code, "");
        assert_eq!(advice.as_deref(), Some(expected), "{code}");
    };
    check(
        "a-1",
        ErrorCode::TopicAlreadyExists,
        "see it: mainstem topic describe a-1",
    );
    check(
        "a-1",
        ErrorCode::MessageTooLarge,
        "raise the topic's limit: mainstem topic alter a-1 --set max.message.bytes=N",
    );
}

#[test]
fn a_legal_name_that_collides_needs_no_other_characters() {
    for message in [
        "Topic 'a.b' collides with existing topic: a_b",
        "Topic 'a.b' collides with 'A.b', because the file system ignores letter case.",
    ] {
        let advice = Asked::topic("a.b").advice(ErrorCode::InvalidTopicException, message);
        assert!(advice.unwrap().contains("a name that differs"), "{message}");
    }
}

#[test]
fn advice_names_the_rejected_property() {
    let check = |properties: &[(&str, &str)], message: &str, expected: &str| {
        let asked = Asked::topic("t").with_properties(properties.iter().copied());
        let advice = asked.advice(ErrorCode::InvalidConfig, message);
        assert_eq!(advice.unwrap_or_default(), expected, "{message}");
    };
    check(
        &[("retention.ms", "7d")],
        "Invalid value 7d for configuration retention.ms: Not a number of type LONG",
        "write it in ms: retention.ms=604800000",
    );
    check(
        &[("retention.ms", "soon")],
        "Invalid value soon for configuration retention.ms: Not a number of type LONG",
        "see which values it accepts: mainstem config docs retention.ms",
    );
    check(
        &[("retention.m", "1")],
        "Unknown topic config name: retention.m",
        "did you mean \"retention.ms\"?",
    );
    check(
        &[("min.compaction.lag.ms", "2")],
        "conflict topic config setting min.compaction.lag.ms (2) > max.compaction.lag.ms (1)",
        "see which values it accepts: mainstem config docs min.compaction.lag.ms",
    );
    let several = [("retention.ms", "7d"), ("local.retention.ms", "soon")];
    check(
        &several,
        "Invalid value soon for configuration local.retention.ms: Not a number of type LONG",
        "see which values it accepts: mainstem config docs local.retention.ms",
    );
    check(&several, "something else", "");
    check(&[], "something else", "");
}

#[test]
fn advice_for_brokers_knows_which_properties_can_change() {
    let check = |properties: &[(&str, &str)], message: &str, expected: &str| {
        let asked = Asked::default().with_properties(properties.iter().copied());
        let advice = asked.advice(ErrorCode::InvalidRequest, message);
        assert_eq!(advice.unwrap_or_default(), expected, "{message}");
    };
    check(
        &[("log.dirs", "/a")],
        "Cannot update these configs dynamically: [log.dirs]",
        "set it when the node starts: mainstem server -o log.dirs=VALUE",
    );
    check(
        &[("num.io.threads", "80")],
        "Invalid value org.apache.kafka.common.config.ConfigException: Dynamic thread count update validation failed for num.io.threads=80: value should not be greater than double the current value 8 for configuration Invalid dynamic configuration",
        "see which values it accepts: mainstem config docs num.io.threads",
    );
    check(
        &[("num.io.threads", "8"), ("background.threads", "10")],
        "Invalid value org.apache.kafka.common.config.ConfigException: No security protocol defined for listener X for configuration Invalid dynamic configuration",
        "",
    );
}

#[test]
fn the_message_tells_which_policy_was_violated() {
    let check = |message: &str, expected: &str| {
        let advice = Asked::topic("t").advice(ErrorCode::PolicyViolation, message);
        assert_eq!(advice.unwrap_or_default(), expected, "{message}");
    };
    let fewer = "a new topic has at most 9,999 partitions and properties together; create it with fewer, then add the rest: mainstem topic alter t --partitions N";
    let large = "Unable to perform excessively large batch operation.";
    check("Excessively large number of partitions per request.", fewer);
    check(large, fewer);
    check(
        "Excessively large number of additional partitions per request.",
        "add at most 10,000 partitions at a time: mainstem topic alter t --partitions N",
    );
    assert_eq!(
        Asked::default()
            .advice(ErrorCode::PolicyViolation, large)
            .unwrap(),
        "split the request: it may make at most 10,000 changes"
    );
    // Users can write their own policies, with any message.
    check("topics here have at least 3 partitions", "");
    check("names begin with that of a team", "");
    check("policy violation", ""); // the client's own message if the broker sends none
}
