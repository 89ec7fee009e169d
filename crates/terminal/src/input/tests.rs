//! Converts text to records.

mod formats;
mod saved;

use clap::Parser;

use super::*;

#[derive(Parser)]
struct Produce {
    #[command(flatten)]
    options: ProduceOptions,
}

/// The longest piece in these tests.
const LIMIT: usize = 2_000;

type Found = Vec<(Option<String>, Option<String>)>;

/// What `produce` makes of an input.
#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    found: Found,
    warnings: Vec<String>,
    /// The message and the hint.
    error: Option<(String, String)>,
}

fn outcome(arguments: &str, input: impl Read) -> Outcome {
    let words = format!("produce t {arguments}");
    let Produce { options } = Produce::try_parse_from(words.split_whitespace()).unwrap();
    let mut out = Output::default();
    let converted = ChunkConverter::new(&options).and_then(|mut converter| {
        let mut failure = None;
        let origin = Origin {
            path: options.files.first().map(|path| path.as_path()),
            file: None,
            on_progress: &|_, _| {},
            #[cfg(feature = "products")]
            folders: None,
        };
        let read = split(&options, LIMIT, input, origin, |piece| {
            failure = converter.take(piece, &mut out).err();
            failure.is_none()
        });
        match (failure, read) {
            (Some(failure), _) | (None, Err(SplitError::Failed(failure))) => Err(failure),
            (None, Err(SplitError::TooLong { line })) => {
                Err(TerminalError::no(format!("{line}: long")))
            }
            (None, Err(SplitError::HasRows { line, path })) => {
                Err(TerminalError::no(format!("{line}: {path}")))
            }
            (None, Ok(())) => converter.settle(true, &mut out),
        }
    });
    let text = |bytes: Vec<u8>| {
        String::from_utf8(bytes).unwrap_or_else(|error| error.as_bytes().escape_ascii().to_string())
    };
    let found = out.records.into_iter();
    let found = found.map(|record| (record.key.map(text), record.value.map(text)));
    let error = converted
        .err()
        .map(|mistake| match mistake.counting("line") {
            TerminalError::No { message, hint } => (message, hint.unwrap_or_default()),
            TerminalError::Use { message, hint } => (message, hint),
            TerminalError::System(error) => (error.to_string(), String::new()),
            other => panic!("no input causes {other:?}"),
        });
    Outcome {
        found: found.collect(),
        warnings: out.warnings,
        error,
    }
}

/// The records of `input`, and the error if there was one.
fn records(arguments: &str, input: &[u8]) -> (Found, Option<String>) {
    let Outcome { found, error, .. } = outcome(arguments, input);
    (found, error.map(|(message, _)| message))
}

fn check(arguments: &str, input: &str, expected: &[(Option<&str>, &str)]) {
    let expected: Found = expected
        .iter()
        .map(|(key, value)| (key.map(str::to_owned), Some((*value).to_owned())))
        .collect();
    let found = records(arguments, input.as_bytes());
    assert_eq!(found, (expected, None), "{arguments}");
}

/// Checks input with an error after `records` records.
fn check_wrong(arguments: &str, input: impl AsRef<[u8]>, count: usize, expected: &str) {
    let (found, ended) = records(arguments, input.as_ref());
    assert_eq!(found.len(), count, "{arguments}: {found:?}");
    assert_eq!(ended.as_deref(), Some(expected), "{arguments}");
}

#[test]
fn lines_are_records() {
    check(
        "",
        "a\nb\r\n\nlast",
        &[(None, "a"), (None, "b"), (None, ""), (None, "last")],
    );
    check(
        "--key-separator =>",
        "k=>v\n=>w=>x\n",
        &[(Some("k"), "v"), (Some(""), "w=>x")],
    );
    check("-K \\t", "k\tv:w\n", &[(Some("k"), "v:w")]);
    check(
        "-k all",
        "a\nb\n",
        &[(Some("all"), "a"), (Some("all"), "b")],
    );
    let wrong = "line 2 has no \":\" between key and value";
    check_wrong("--key-separator :", "k:v\nnone\n", 1, wrong);
    let wrong = "line 1 has no \"\\t\" between key and value";
    check_wrong("--key-separator \\t", "none\n", 0, wrong);
}

#[test]
fn an_empty_value_can_be_a_tombstone() {
    let (found, ended) = records("-K : -Z", b"k:v\nk:\n:v\n");
    let text = |text: &str| Some(text.to_owned());
    let expected = vec![(text("k"), text("v")), (text("k"), None), (None, text("v"))];
    assert_eq!((found, ended), (expected, None));
}

#[test]
fn a_piece_above_the_limit_is_not_read_to_its_end() {
    let fits = "x".repeat(LIMIT);
    check(
        "",
        &format!("a\n{fits}\r\n{fits}"),
        &[(None, "a"), (None, &fits), (None, &fits)],
    );
    check_wrong("", format!("a\n{fits}x\nb\n"), 1, "2: long");
    check_wrong("--format json", format!("1\n\"{fits}\"\n"), 1, "2: long");
    let fits = "x".repeat(LIMIT - 2);
    let row = format!("{{\"a\":\"1\",\"b\":\"{fits}\"}}");
    let few = "{\"a\":\"1\",\"b\":\"2\"}";
    let table = format!("a,b\n{}1,{fits}", "1,2\n".repeat(3));
    let all = [few, few, few, &row].map(|row| (None, row));
    check("--format csv --text a", &table, &all);
    // A missing quote turns the rest into one cell.
    let open = format!("a,b\n1,2\n1,\"2\n{}", "3,4\n".repeat(LIMIT));
    let wrong = "line 3 opens a quote that isn't closed within 2,000 bytes, the limit of a record";
    check_wrong("--format csv --text a --text b", open, 1, wrong);
    for cell in [format!("{fits}x"), format!("\"{fits}xxx\"")] {
        check_wrong("--format csv", format!("a,b\n1,{cell}\n"), 0, "2: long");
    }
    let numbers = format!("{{\"a\":[{}1]}}", "-1.5,".repeat(LIMIT));
    for spaces in 0..5 {
        let shifted = numbers.replace('[', &format!("[{}", " ".repeat(spaces)));
        check_wrong("--format json", shifted, 0, "1: long");
    }
}

#[test]
fn json_objects_have_a_key_field() {
    check(
        "--format json --key id",
        "{\"id\":\"a\",\"n\":1}\n\n{\"id\":7}\n{\"id\":null}\n{\"id\":1,\"i\\u0064\":\"\\u00e4\"}\n",
        &[
            (Some("a"), "{\"id\":\"a\",\"n\":1}"),
            (Some("7"), "{\"id\":7}"),
            (None, "{\"id\":null}"),
            (Some("ä"), "{\"id\":1,\"i\\u0064\":\"\\u00e4\"}"),
        ],
    );
    let wrong = "line 1 is not JSON: expected value in column 1";
    check_wrong("--format json", "oops\n", 0, wrong);
    let wrong = "line 2 has no field \"id\"";
    check_wrong(
        "--format json --key id",
        "{\"id\":1}\n{\"x\":1}\n",
        1,
        wrong,
    );
    let wrong = "line 1 is not an object, so it has no field \"id\"";
    check_wrong("--format json --key id", "[1]\n", 0, wrong);
    let wrong = "line 1 isn't UTF-8";
    check_wrong("--format json", b"\"\xff\"\n", 0, wrong);
}

#[test]
fn json_numbers_keep_their_digits() {
    for number in [
        "9007199254740993",
        "89014103211118510720",
        "0.10000000000000000001",
        "1e400",
        "1.50",
    ] {
        let line = format!("{{\"id\": {number}}}");
        check("--format json --key id", &line, &[(Some(number), &line)]);
    }
}

#[test]
fn csv_rows_become_objects() {
    check(
        "--format csv --key tail --null NA --text airport",
        "tail,delay,airport,note\nN1,-5,369,\"a, b\"\nNA,NA,JFK,\n,2.50,369,007\n",
        &[
            (
                Some("N1"),
                r#"{"tail":"N1","delay":-5,"airport":"369","note":"a, b"}"#,
            ),
            (
                None,
                r#"{"tail":null,"delay":null,"airport":"JFK","note":null}"#,
            ),
            (
                None,
                r#"{"tail":null,"delay":2.50,"airport":"369","note":"007"}"#,
            ),
        ],
    );
    check(
        "--format csv --key n",
        "\u{feff}n\n12\n",
        &[(Some("12"), r#"{"n":12}"#)],
    );
    check("--format csv", "a,b\n", &[]);
    let check = |arguments: &str, input: &str, wrong: &str| {
        check_wrong(&format!("--format csv {arguments}"), input, 0, wrong);
    };
    check("--key x", "a,b\n1,2\n", "the header has no column \"x\"");
    let wrong = "columns 1 and 3 are both called \"id\"";
    check("", "id,b,id\n1,2,3\n", wrong);
    let wrong = "line 2 has 1 cell, but the header has 2";
    check("", "a,b\n1\n", wrong);
    let wrong = "column \"a\" can't be both text and numbers";
    check("--text a --number a", "a\n1\n", wrong);
}

/// A column as JSON, cell by cell.
fn column(arguments: &str, cells: &[&str]) -> Vec<String> {
    let table = format!(
        "c,d\n{}",
        cells
            .iter()
            .map(|cell| format!("{cell},x\n"))
            .collect::<String>()
    );
    let (found, ended) = records(&format!("--format csv {arguments}"), table.as_bytes());
    assert_eq!(ended, None, "{cells:?}");
    let value = |(_, value): (_, Option<String>)| {
        let value = value.unwrap();
        let value = value.strip_prefix("{\"c\":").unwrap();
        value.strip_suffix(",\"d\":\"x\"}").unwrap().to_owned()
    };
    found.into_iter().map(value).collect()
}

#[test]
fn a_column_has_one_type_and_numbers_keep_their_digits() {
    for cells in [
        &["1", "-5", "", "9007199254740992"][..],
        &["0.1", "2.50", "41.878113600000006", "1e5", "-0"],
    ] {
        let expected = cells
            .iter()
            .map(|cell| if cell.is_empty() { "null" } else { cell });
        assert_eq!(column("", cells), expected.collect::<Vec<_>>());
    }
    for cells in [
        &["89014103211118510720", "12"][..],
        &["9007199254740993"],
        &["12", "007"],
        &["1", "n/a"],
        &["+1"],
        &["1."],
        &[".5"],
        &["1e"],
        &["-"],
        &["NaN"],
    ] {
        let expected = cells.iter().map(|cell| format!("\"{cell}\""));
        assert_eq!(column("", cells), expected.collect::<Vec<_>>());
    }
    let id = "89014103211118510720";
    assert_eq!(column("--number c", &["", id]), ["null", id]);
    assert_eq!(column("--text c", &["", "1"]), ["null", "\"1\""]);
}

#[test]
fn the_first_rows_decide_the_type_of_a_column() {
    let rows = "1,2\n".repeat(crate::limits::SAMPLE_ROWS);
    let all = crate::limits::SAMPLE_ROWS + 1;
    let wrong = format!(
        "line {}: column \"a\" holds numbers, but here it is \"C7\"",
        all + 2
    );
    let table = format!("a,b\n{rows}89014103211118510720,2\nC7,3\n");
    check_wrong("--format csv", &table, all, &wrong);
    let (found, ended) = records("--format csv --text a", table.as_bytes());
    assert_eq!((found.len(), ended), (all + 1, None));
}

#[test]
fn options_without_effect_in_a_format_are_rejected() {
    for (arguments, name, format) in [
        ("--key id", "--key", "lines"),
        ("--null NA", "--null", "lines"),
        ("--text a", "--text", "lines"),
        ("--format json --number a", "--number", "json"),
        ("--format json -Z", "--tombstones", "json"),
        ("--delimiter ;", "--delimiter", "lines"),
        ("--columns a", "--columns", "lines"),
        ("--format json --skip-lines 1", "--skip-lines", "json"),
        ("--decimal-comma", "--decimal-comma", "lines"),
        ("--format csv --raw", "--raw", "csv"),
        ("--format csv -K :", "--key-separator", "csv"),
    ] {
        let wrong = format!("{name} has no effect with --format {format}");
        check_wrong(arguments, "", 0, &wrong);
    }
}
