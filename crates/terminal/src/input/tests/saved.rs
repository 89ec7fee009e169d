//! A file in another form gives the same records as a clean one, or a message that names the cause.

use std::io::{self, Read, Write};

use mainstem_stdx::SeededRng;
use serde_json::{Value, json};

use super::{LIMIT, Outcome, outcome};

const CSV: &str = "id,name,sum\n1,Zoë 😀,12.5\n2,Bo,7\n";
const ROWS: [&str; 2] = [
    r#"{"id":1,"name":"Zoë 😀","sum":12.5}"#,
    r#"{"id":2,"name":"Bo","sum":7}"#,
];

/// Returns one byte for each read, so that every look-ahead crosses a read.
struct Trickle<'a>(&'a [u8]);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(1);
        self.0.read(&mut buffer[..length])
    }
}

fn read(arguments: &str, input: impl AsRef<[u8]>) -> Outcome {
    let whole = outcome(arguments, input.as_ref());
    assert_eq!(outcome(arguments, Trickle(input.as_ref())), whole);
    whole
}

/// An empty `warning` means none.
fn check(arguments: &str, input: impl AsRef<[u8]>, values: &[&str], warning: &str) {
    let done = read(arguments, &input);
    let context = format!("{}: {done:?}", input.as_ref().escape_ascii());
    let found = done.found.iter().map(|record| record.1.as_deref().unwrap());
    assert_eq!(
        (Vec::from_iter(found), &done.error),
        (values.to_vec(), &None),
        "{context}"
    );
    assert_eq!(
        done.warnings.len(),
        usize::from(!warning.is_empty()),
        "{context}"
    );
    assert!(done.warnings.concat().contains(warning), "{context}");
}

/// No record may come before the error.
fn check_refused(arguments: &str, input: impl AsRef<[u8]>, cause: &str) {
    let done = read(arguments, &input);
    let context = format!("{}: {done:?}", input.as_ref().escape_ascii());
    let (message, hint) = done.error.expect(&context);
    assert!(format!("{message} / {hint}").contains(cause), "{context}");
    assert_eq!(done.found, [], "{context}");
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packer.write_all(bytes).unwrap();
    packer.finish().unwrap()
}

fn encodings(text: &str) -> Vec<Vec<u8>> {
    let marked = format!("\u{feff}{text}");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(bytes));
    let (first, second) = text.as_bytes().split_at(text.len() / 2);
    vec![
        text.into(),
        marked.clone().into(),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
        [gzip(first), gzip(second)].concat(),
        zstd::encode_all(utf16(u16::to_le_bytes).as_slice(), 1).unwrap(),
    ]
}

#[test]
fn every_format_has_every_encoding() {
    let lines = ROWS.join("\n");
    for (format, text, ends) in [
        ("csv", CSV, &["\n", "\r\n", "\r"][..]),
        ("json", &lines, &["\n", "\r\n", "\r"]),
        ("lines", &lines, &["\n", "\r\n"]),
    ] {
        for input in ends
            .iter()
            .flat_map(|end| encodings(&text.replace('\n', end)))
        {
            check(&format!("--format {format}"), input, &ROWS, "");
        }
    }
}

#[test]
fn what_is_not_text_is_named_in_every_format() {
    for format in ["--format csv", "--format json", ""] {
        check_refused(format, b"ORC\0\0\n", "the input is ORC");
        check_refused(format, gzip(b"PK\x03\x04\n"), "a ZIP archive");
        check_refused(format, b"\xff\xfe\0\0a\0\0\0", "UTF-32");
        check_refused(format, b"\xff\xfe1\0\0\xd8", "line 1 isn't UTF-16LE");
        check_refused(format, &gzip(b"1")[..12], "gzip, but can't be unpacked");
    }
    // The search for the delimiter meets the damage first.
    let mut damaged = gzip(b"a,b;c\n1,2");
    *damaged.last_mut().unwrap() ^= 1;
    check_refused("--format csv", damaged, "can't be unpacked");
}

#[test]
fn a_label_names_any_encoding() {
    for (label, input, value) in [
        ("windows-1252", &b"a\n\x80\xfc\n"[..], "€ü"),
        ("KOI8-R", b"a\n\xc4\xc1\n", "да"),
        // The second byte is a bar, which is no delimiter here.
        ("shift_jis", b"a\n\x83\x7c\n", "ポ"),
        ("utf-16le", b"a\0\n\0\xfc\0\n\0", "ü"),
        ("utf-16be", b"\0a\0\n\0\xfc", "ü"),
        ("utf-8", b"a\n\xef\xbf\xbd\n", "\u{fffd}"),
        // A byte-order mark wins.
        ("windows-1252", b"\xef\xbb\xbfa\n\xc3\xbc\n", "ü"),
        ("windows-1252", b"\xff\xfea\0\n\0\xfc\0", "ü"),
    ] {
        let row = format!(r#"{{"a":"{value}"}}"#);
        check(&format!("x.csv --encoding {label}"), input, &[&row], "");
        check(&format!("--encoding {label}"), input, &["a", value], "");
    }
}

#[test]
fn other_bytes_are_refused_with_their_line_and_the_option() {
    for (arguments, input, cause) in [
        ("x.csv", &b"a\nM\xfcller\n"[..], "line 2 isn't UTF-8"),
        ("x.csv", b"\xef\xbb\xbfa\n\xfc\n", "line 2 isn't UTF-8"),
        ("x.csv", b"a\0,\0b\0", "line 1 has a NUL"),
        ("x.csv --delimiter ,", b"\0a\0,\0b", "line 1 has a NUL"),
        (
            "x.csv",
            b"\xff\xfea\0\n\0\0\xd8b\0",
            "line 2 isn't UTF-16LE",
        ),
        (
            "x.csv --encoding sjis",
            b"a;b,c\r\n\x83",
            "line 2 isn't Shift_JIS",
        ),
        ("x.csv --encoding latin1", b"a\0\n\0", "line 1 has a NUL"),
        ("x.json", b"\n{\"a\":\"\xfc\"}", "line 2 isn't UTF-8"),
        ("x.json", b"{\0}\0", "line 1 has a NUL"),
        ("x.txt", b"M\xfcller\n", "line 1 isn't UTF-8"),
        ("x.txt", b"a\0\n\0", "line 1 has a NUL"),
    ] {
        check_refused(arguments, input, cause);
        check_refused(arguments, input, "--encoding");
    }
}

#[test]
fn the_removed_option_names_its_replacement() {
    check_refused("x.csv --no-types", CSV, "add --text FIELD");
}

#[test]
fn lines_may_hold_any_bytes() {
    check(
        "",
        b"a\rb\n\xe4\0\nPAR1\x15",
        &["a\rb", "\\xe4\\x00", "PAR1\x15"],
        "",
    );
    check("", b"\0\0\0\x01x", &["\0\0\0\x01x"], "");
    check("", "a\rb\r", &["a\rb\r"], "CR but no LF");
    check(
        "--raw",
        b"\x1f\x8b\x08\na\r",
        &["\\x1f\\x8b\\x08", "a\r"],
        "",
    );
    check("--raw", "\u{feff}a", &["\u{feff}a"], "");
}

#[test]
fn exports_and_spreadsheets_give_the_same_rows() {
    let with = |from: &str, to: &str| CSV.replace(from, to);
    let rows = CSV.split_once('\n').unwrap().1;
    let quoted = with(",", "\"; \"").replace('\n', "\"\n\"");
    for (arguments, input, warning) in [
        ("", with(",", ";"), ""),
        ("", with(",", "\t"), ""),
        ("", with(",", " | "), ""),
        ("", with(",", ", "), ""),
        ("", format!("\"{}", quoted.strip_suffix('"').unwrap()), ""),
        ("--delimiter \\x1f", with(",", "\x1f"), ""),
        ("", format!("sep=^\n{}", with(",", "^")), ""),
        ("", with("id,name,sum", "id ,name\u{a0},\" sum\""), ""),
        ("", with(",7", ", 7 "), ""),
        ("", with("\n", ",,\n"), ""),
        ("", with("sum\n", "sum,\n"), ""),
        ("", with("\n", "\n  \n\n"), ""),
        ("", format!(",,\n{CSV},,\n, ,\n"), "line 5 has no value"),
        (
            "",
            with("\n2", "\n\u{feff}id,name,sum\n2"),
            "line 3 repeats the header",
        ),
        ("--skip-lines 2", format!("\"Sales\r\n\r\n{CSV}"), ""),
        ("--columns id,name,sum", rows.to_owned(), ""),
        ("--decimal-comma", with(",", ";").replace('.', ","), ""),
        (
            "--decimal-comma --columns id,name,sum",
            rows.replace(',', ";").replace('.', ","),
            "",
        ),
    ] {
        check(&format!("--format csv {arguments}"), input, &ROWS, warning);
    }
}

#[test]
fn a_doubtful_column_gets_a_warning() {
    for (arguments, input, values, warning) in [
        (
            // Otherwise the survey tells SQL of the marks.
            "--decimal-comma",
            "n\n9\nNA\n",
            &[r#"{"n":"9"}"#, r#"{"n":"NA"}"#][..],
            "except \"NA\", so it is text: add --null NA",
        ),
        (
            "--decimal-comma",
            "a;b\n9;1\n\\N;\\N\n",
            &[r#"{"a":"9","b":"1"}"#, r#"{"a":"\\N","b":"\\N"}"#],
            "columns \"a\", \"b\" hold",
        ),
        (
            "--null NA --null=-",
            "n\n9\nNA\n-\n",
            &[r#"{"n":9}"#, r#"{"n":null}"#, r#"{"n":null}"#],
            "",
        ),
        ("", "n\nDE\nNA\n", &[r#"{"n":"DE"}"#, r#"{"n":"NA"}"#], ""),
        (
            "",
            "n\n10115\n01067\n",
            &[r#"{"n":"10115"}"#, r#"{"n":"01067"}"#],
            "",
        ),
        (
            "",
            "n\n9\nTotal\n",
            &[r#"{"n":"9"}"#, r#"{"n":"Total"}"#],
            "line 3 has \"Total\"",
        ),
        (
            "",
            "n\n$9\n€9\n",
            &[r#"{"n":"$9"}"#, r#"{"n":"€9"}"#],
            "line 3 has \"€9\"",
        ),
        (
            "",
            "a;n\nx;9,5\nx;-\n",
            &[r#"{"a":"x","n":9.5}"#, r#"{"a":"x","n":null}"#],
            "is sent as null",
        ),
        (
            "--decimal-comma",
            "a;b\n-1.234,5;1.5\n",
            &[r#"{"a":-1234.5,"b":"1.5"}"#],
            "",
        ),
    ] {
        check(&format!("--format csv {arguments}"), input, values, warning);
    }
}

#[test]
fn a_column_with_one_reading_as_numbers_is_numbers() {
    for (delimiter, cells, wanted) in [
        (';', "9,50|100,00|1.200", "9.50|100.00|1200"),
        (
            ';',
            "+9,50|−25,10|7,00-|1 200,00 €",
            "9.50|-25.10|-7.00|1200.00",
        ),
        (';', "1.200|0.5", "1.200|0.5"),
        (',', "1.200|950", "1.200|950"),
        (',', "1,200|950", "1200|950"),
        (
            ',',
            "$1,200.00|($25.10)|-$3|+ $1.00|7",
            "1200.00|-25.10|-3|1.00|7",
        ),
        (',', "1'200.50|(25.10)", "1200.50|-25.10"),
        (',', "+4915112345678|+49 151 123 456", ""),
        (',', "(030) 123 456|(555)", ""),
        (',', "1.2.3|192.168.1.1|2026-01-31|1,2,3|12%", ""),
    ] {
        let rows = String::from_iter(cells.split('|').map(|it| format!("x{delimiter}\"{it}\"\n")));
        let texts = cells.split('|').map(|it| format!("\"{it}\""));
        let values = match wanted {
            "" => Vec::from_iter(texts),
            _ => Vec::from_iter(wanted.split('|').map(str::to_owned)),
        };
        let rows_wanted =
            Vec::from_iter(values.iter().map(|it| format!(r#"{{"a":"x","n":{it}}}"#)));
        let rows_wanted = Vec::from_iter(rows_wanted.iter().map(String::as_str));
        check(
            "--format csv",
            format!("a{delimiter}n\n{rows}"),
            &rows_wanted,
            "",
        );
    }
    check(
        "--format csv",
        "a;n\n0,5;1.200\n",
        &[r#"{"a":0.5,"n":1200}"#],
        "",
    );
    check(
        "--format csv --number n",
        "a;n\nx;1.200\n",
        &[r#"{"a":"x","n":1.200}"#],
        "",
    );
    check_refused(
        "--format csv",
        "a;n\nx;950\nx;1.200\n",
        "for a decimal comma, add --decimal-comma",
    );
}

#[test]
fn a_doubtful_header_or_delimiter_gets_a_warning() {
    for (arguments, input, values, warning) in [
        (
            "",
            "1,Al\n2,Bo\n",
            &[r#"{"1":2,"Al":"Bo"}"#][..],
            "\"1\" looks like data",
        ),
        (
            "",
            ",a\n0,x\n",
            &[r#"{"":0,"a":"x"}"#],
            "column 1 has no name",
        ),
        (
            "",
            "word\nword\n",
            &[r#"{"word":"word"}"#],
            "it is sent as a value",
        ),
        ("", "a^b\n1^2\n", &[r#"{"a^b":"1^2"}"#], "--delimiter '^'"),
        (
            "",
            "a;b,c\nx;y,z\n",
            &[r#"{"a;b":"x;y","c":"z"}"#],
            "both ',' and ';' fit",
        ),
        ("", "a;b, c, d\nx;y\n", &[r#"{"a":"x","b, c, d":"y"}"#], ""),
        ("", "a|b|c,d\nx,y\n", &[r#"{"a|b|c":"x","d":"y"}"#], ""),
        (
            "",
            "a,b\n x ,5\" disk\n",
            &[r#"{"a":" x ","b":"5\" disk"}"#],
            "",
        ),
        (
            "",
            "a\tb\n\"Q\" x\ty\n",
            &[r#"{"a":"\"Q\" x","b":"y"}"#],
            "",
        ),
    ] {
        check(&format!("--format csv {arguments}"), input, values, warning);
    }
}

#[test]
fn rows_after_the_first_ones_get_advice_too() {
    let first = format!("a,b\n{}", "1,\n".repeat(crate::limits::SAMPLE_ROWS));
    let done = outcome(
        "--format csv",
        format!("{first}1,5\nNA,6\nx,7\n").as_bytes(),
    );
    let warns = |part| done.warnings.iter().any(|it| it.contains(part));
    assert_eq!(warns("add --number b"), cfg!(not(feature = "products")));
    assert!(warns("is sent as null"), "{:?}", done.warnings);
    assert!(done.error.unwrap().1.contains("--text a"));
}

#[test]
fn a_broken_table_is_refused_before_its_first_record() {
    for (input, cause) in [
        (
            "a,b\n1,x\n2,\"y\n3,z\n",
            "line 3 opens a quote that isn't closed",
        ),
        (
            "a,b\r1,\"x\r2,\"y\"\r",
            "line 2 opens a quote that isn't closed: the next quote, in line 3",
        ),
        (
            "a,b\n1,\"x\\\"y\"\n",
            "line 2 has text after the closing quote",
        ),
        ("Sales,,\n,,\na,b,c\n1,2,3\n", "line 1 isn't the header"),
        ("Sales,\na,b\n1,2\n", "add --skip-lines 1"),
        (
            "Sales\n\na,b\n1,2\n",
            "if line 3 is the header, add --skip-lines 2",
        ),
        (
            "a;b\n\"1\r\n\";2\n1;2;3\n",
            "line 4 has 3 cells, but the header has 2 / a cell with ';'",
        ),
        ("a,b\n1,x,\n", "line 2 has 3 cells"),
        ("1,1\n2,3\n", "--columns"),
        (
            "{\"a\":1,\"b\":2}\n{\"a\":1,\"b\":2}\n",
            "the input is JSON",
        ),
        ("<!DOCTYPE html>\n<p>\n", "HTML"),
    ] {
        check_refused("--format csv", input, cause);
    }
    check_refused("--format csv", b"a\r\xc3\xa4\r\xe4\r", "line 3 isn't UTF-8");
}

#[test]
fn json_is_any_sequence_of_values() {
    let [a, b] = ROWS;
    let indented = |row: &str| row.replace(",\"", ",\r\n  \"").replace('}', "\r\n}");
    for input in [
        format!("[{a},{b}]\n"),
        format!("[\n  {a},\n  {b}\n]"),
        format!("[{}]\n[]\n\u{feff}[{b}]", indented(a)),
        format!("{}\n{}", indented(a), indented(b)),
        format!("{a}{b}"),
        format!("\x1e{a}\n \u{a0}\n\x1e {b} \n"),
    ] {
        check("--format json", input, &ROWS, "");
    }
    check("--format json", "[]", &[], "");
    check(
        "--format json",
        "1 \"a\\\" ]\" null",
        &["1", "\"a\\\" ]\"", "null"],
        "",
    );
    check("--format json", "[1, 2]\n[3]\n", &["[1, 2]", "[3]"], "");
    check(
        "--format json",
        "[{}]\n[{}]\n",
        &["[{}]", "[{}]"],
        "each array is one record",
    );
    let long = vec![a; LIMIT / 10];
    check("--format json", format!("[{}]", long.join(",")), &long, "");
    let unclosed = format!("{{\"a\":1\n{}", long.join("\n"));
    for (input, cause) in [
        (
            unclosed.as_str(),
            "starts in line 1 is not JSON: expected `,` or `}` in line 2, column 1",
        ),
        ("\r\r{\r \"a\": NaN}", "expected value in line 4, column 7"),
        ("{},\n{}", "a comma outside an array in column 3"),
        ("12,Ada\n", "--format csv"),
        ("{} x\n", "trailing characters in column 4"),
        ("[\n", "before the array of line 1 is closed"),
        ("[\n,1]", "line 2 is not JSON"),
    ] {
        check_refused("--format json", input, cause);
    }
}

fn random_text(rng: &mut SeededRng) -> String {
    let letters: Vec<char> = "a7ä😀 \t,;|\"\\[]{}\r\n".chars().collect();
    let count = u32::try_from(letters.len()).unwrap();
    let rest = (0..rng.below(6)).map(|_| letters[rng.below(count) as usize]);
    // The letter keeps the cell from being a number or blank.
    std::iter::once('x').chain(rest).collect()
}

#[test]
fn what_other_writers_write_comes_back() {
    for seed in 0..100 {
        let rng = &mut SeededRng::new(seed);
        let mut writer = csv::WriterBuilder::new();
        writer.delimiter(b",;\t|"[rng.below(4) as usize]);
        if rng.is_one_in(2) {
            writer.terminator(csv::Terminator::CRLF);
        }
        if rng.is_one_in(2) {
            writer.quote_style(csv::QuoteStyle::Always);
        }
        let mut writer = writer.from_writer(Vec::new());
        writer.write_record(["a", "b"]).unwrap();
        let mut rows = Vec::new();
        for _ in 0..4 {
            let [a, b] = [(); 2].map(|()| random_text(rng));
            writer.write_record([&a, &b]).unwrap();
            rows.push(json!({ "a": a, "b": b }));
        }
        for (format, input) in [
            ("--format csv", writer.into_inner().unwrap()),
            ("--format json", serde_json::to_vec(&rows).unwrap()),
            ("--format json", serde_json::to_vec_pretty(&rows).unwrap()),
            (
                "--format json",
                rows.iter()
                    .flat_map(|row| serde_json::to_vec_pretty(row).unwrap())
                    .collect(),
            ),
        ] {
            let done = read(format, &input);
            let values = done.found.iter().map(|record| record.1.as_deref().unwrap());
            let values: Vec<Value> = values
                .map(|text| serde_json::from_str(text).unwrap())
                .collect();
            assert_eq!((&values, &done.error), (&rows, &None), "seed {seed}");
            // A corrupt input may fail, or give other records. The size of the reads must not change the result.
            let mut damaged = input;
            let at = rng.below(u32::try_from(damaged.len()).unwrap()) as usize;
            damaged[at] = b"\"\r\n,]\xef"[rng.below(6) as usize];
            read(format, damaged);
        }
    }
}
