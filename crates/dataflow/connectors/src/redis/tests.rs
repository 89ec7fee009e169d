//! Commands without a Redis. `interop/connect/check_redis.py` uses a real one.

use super::*;
use crate::fixtures::{config, record};

fn words(command: &Cmd) -> String {
    let packed = String::from_utf8(command.get_packed_command()).unwrap();
    Vec::from_iter(packed.lines().skip(2).step_by(2)).join(" ")
}

#[test]
fn records_become_commands() {
    let cases = [
        ("STRING", "1", r#""é""#, Some("SET t:1 é")),
        (
            "STRING redis.keyspace=",
            r#"{"id":1}"#,
            "[1]",
            Some("SET 1 [1]"),
        ),
        (
            "STRING",
            r#"{"a":1,"b":2}"#,
            "3",
            Some(r#"SET t:{"a":1,"b":2} 3"#),
        ),
        ("STRING", "null", "1", None),
        (
            "JSON redis.key.ttl=9",
            "1",
            "{}",
            Some("JSON.SET t:1 $ {}; EXPIRE t:1 9"),
        ),
        ("HASH redis.key.ttl=9", "1", "null", Some("DEL t:1")),
        (
            "HASH",
            "1",
            r#"{"a":"x","b":null,"c":[1]}"#,
            Some("HSET t:1 a x c [1]; HDEL t:1 b"),
        ),
        ("HASH", "1", "{}", Some("")),
        ("HASH", "1", "2", None),
    ];
    for (options, key, value, expected) in cases {
        let mut encoder = Encoder::new(&config(&CONNECTOR, &format!("redis.type={options}")));
        let commands = encoder.encode(record(key, value)).ok();
        let text = commands.map(|commands| Vec::from_iter(commands.iter().map(words)).join("; "));
        assert_eq!(text.as_deref(), expected);
    }
}

#[test]
fn problems_name_the_option_but_not_its_value() {
    for option in [
        "redis.uri=ftp://:secret@a",
        "redis.uri=unix:///secret",
        "redis.cluster=true",
        "redis.key=a",
    ] {
        let problem =
            config::check(&config(&CONNECTOR, &format!("redis.type=HASH {option}"))).unwrap_err();
        assert!(option.starts_with(&problem.option));
        assert!(!problem.message.contains("secret"));
    }
}

#[test]
fn a_pattern_matches_only_its_own_prefix() {
    let encoder = Encoder::new(&config(&CONNECTOR, "redis.type=HASH"));
    assert_eq!(encoder.pattern("a[1]*"), r"a\[1\]\*:*");
}
