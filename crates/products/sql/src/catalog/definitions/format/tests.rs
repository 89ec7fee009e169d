//! Each kind of definition in both versions.

use super::*;
use crate::catalog::definitions::Unfinished;

const COMMON: &str = r#""number":1,"statement":"s","directory":"d","schema":null,"reads":[],"dead_letters":"","is_paused":false,"restarts":0"#;
const NEXT: &str = r#""root":["r",2],"since_ms":0,"built":null,"is_drained":false,"emptied":{},"renewals":[],"refills":false"#;

/// The fields of version 1, then those of version 2.
const CASES: &str = r#"
"kind":"source","is_inferred":true | "kind":"source","is_inferred":true
"kind":"view" | "kind":"view","has_raw_keys":true
"kind":"view","is_since_release_5":true,"commit_group":"g" | "kind":"view","commit_group":"g"
"kind":"insert","writes":"t","views":["p"],"is_since_release_5":true | "kind":"insert","writes":"t","views":["p"]
"kind":"sink","late_columns":["b"],"file":"/f" | "kind":"sink","late_columns":["b"],"file":"/f"
"kind":"plainview","aside":"function" | "kind":"function"
"kind":"plainview","aside":{"leftover":{"id":"x","end":3}} | "kind":"leftover","id":"x","end":3
"kind":"source","aside":{"connector":{"is_dropped":true}} | "kind":"connector","is_source":true,"is_dropped":true
"kind":"sink","aside":{"connector":{"is_dropped":false}} | "kind":"connector","is_source":false,"is_dropped":false
"kind":"sink","aside":{"dropped":{"root":"r"}} | "kind":"sink","dropped_by":"r"
"kind":"view","is_since_release_5":true,"waits_for":"v" | "kind":"view","unfinished":{"create":"v"}
"kind":"sink","waits_for":"v" | "kind":"sink","unfinished":{"replace":"v"}
"kind":"sink","waits_for":"r","next":{NEXT,"phase":"draining","definition":{COMMON,"kind":"view"}} | "kind":"sink","next":{NEXT,"phase":"draining","definition":{COMMON,"kind":"view","has_raw_keys":true}}
"kind":"sink","waits_for":"v","next":{NEXT,"phase":"building","held_for":"v","definition":{COMMON,"kind":"sink"}} | "kind":"sink","unfinished":{"replace":"v"},"next":{NEXT,"phase":"building","definition":{COMMON,"kind":"sink"}}
"kind":"view","is_on_flink":true,"trial":{"view":"v","inputs":{},"definition":{COMMON,"kind":"view"}} | "kind":"trial","trial":{"view":"v","inputs":{},"definition":{COMMON,"kind":"view","has_raw_keys":true}}
"#;

fn stored(fields: &str, version: u64) -> Vec<u8> {
    let text = format!(r#"{{COMMON,{fields},"version":{version}}}"#);
    text.replace("COMMON", COMMON)
        .replace("NEXT", NEXT)
        .into_bytes()
}

/// True if `whole` has every field of `part`.
fn contains(whole: &Value, part: &Value) -> bool {
    match part.as_object() {
        Some(fields) => fields.iter().all(|(name, it)| contains(&whole[name], it)),
        None => whole == part,
    }
}

#[test]
fn both_versions_have_the_same_definitions() {
    for case in CASES.trim().lines() {
        let (first, second) = case.split_once(" | ").unwrap();
        let (first, second) = (stored(first, 1), stored(second, 2));
        let definition = read(&second).expect(case);
        assert_eq!(read(&first).as_ref(), Ok(&definition), "{case}");
        for (format, expected) in [(PREVIOUS, &first), (VERSION, &second)] {
            let written = encode(&definition, Some(&first), format).unwrap();
            assert_eq!(decode(&written), definition, "{case}");
            let [written, expected] =
                [&written, expected].map(|it| serde_json::from_slice(it).unwrap());
            assert!(contains(&written, &expected), "{case}\n{written}");
        }
    }
}

#[test]
fn an_unreadable_definition_protects_its_names() {
    for (fields, version) in [
        (r#""kind":"insert""#, 3),
        (r#""kind":"index""#, 2),
        (r#""kind":"view","aside":{"new":1}"#, 1),
    ] {
        let found = decode(&stored(
            &format!(r#"{fields},"writes":"t","views":["p"]"#),
            version,
        ));
        assert!(found.unreadable().is_some(), "{fields}");
        assert_eq!(Vec::from_iter(found.uses()), ["t", "p"]);
    }
}

#[test]
fn only_an_unfinished_create_awaits_a_leftover() {
    let mut view = decode(&stored(r#""kind":"view","waits_for":"v""#, 1));
    assert!(view.hold().is_some() && !view.awaits_leftover());
    view.unfinished = Some(Unfinished::Create("v".to_owned()));
    assert!(view.hold().is_some() && view.awaits_leftover());
}
