//! `produce` and the console read Excel workbooks. The tests write the XML themselves, and `workbooks/write.py` has written the files there.

use std::io::{Cursor, Write};
use std::process::Command;

use zip::write::{SimpleFileOptions, ZipWriter};

use crate::node::{Node, run};

const ORDERS: &[u8] = include_bytes!("workbooks/orders.xlsx");
const SHEET: &str = "xl/worksheets/0.xml";
const FORMATS: [&str; 7] = [
    "General",
    "yyyy-mm-dd",
    "d.m.yy h:mm",
    "[Red]h:mm",
    "[h]:mm",
    "00000",
    "0.0%",
];

fn zip(parts: &[(String, String)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in parts {
        zip.start_file(name, SimpleFileOptions::default()).unwrap();
        zip.write_all(text.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// A `/` ends a row, and a `,` a cell. `5@1` is a number with a format of [`FORMATS`], and `<c…` is XML. `=` is a formula without a result.
/// The merged ranges follow a `|`.
fn sheet(rows: &str) -> String {
    let (rows, merged) = rows.split_once(" | ").unwrap_or((rows, ""));
    let mut xml = r#"<worksheet><dimension ref="A1:XFD1048576"/><sheetData>"#.to_owned();
    for (row, number) in rows.split(" / ").zip(1..) {
        xml += &format!(r#"<row r="{number}">"#);
        for cell in row.split(',').map(str::trim) {
            let (value, style) = cell.split_once('@').unwrap_or((cell, "0"));
            xml += &match cell {
                "" => "<c/>".to_owned(),
                "=" => "<c><f>1+1</f><v/></c>".to_owned(),
                _ if cell.starts_with('<') => cell.to_owned(),
                _ if cell.starts_with('#') => format!(r#"<c t="e"><v>{cell}</v></c>"#),
                _ if value.parse::<f64>().is_ok() => {
                    format!(r#"<c s="{style}"><v>{value}</v></c>"#)
                }
                _ => format!(r#"<c t="inlineStr"><is><t>{cell}</t></is></c>"#),
            };
        }
        xml += "</row>";
    }
    let merged = merged
        .split_whitespace()
        .map(|it| format!(r#"<mergeCell ref="{it}"/>"#));
    match String::from_iter(merged) {
        all if all.is_empty() => xml + "</sheetData></worksheet>",
        all => format!("{xml}</sheetData><mergeCells>{all}</mergeCells></worksheet>"),
    }
}

/// Each sheet has its attributes and its rows.
fn parts(properties: &str, sheets: &[(&str, &str)]) -> Vec<(String, String)> {
    let link = |id: usize, kind: &str, target: &str| {
        format!(r#"<Relationship Id="r{id}" Type="x/relationships/{kind}" Target="{target}"/>"#)
    };
    let (mut parts, mut names, mut links) = (Vec::new(), String::new(), String::new());
    for (id, (attributes, rows)) in sheets.iter().enumerate() {
        names += &format!(r#"<sheet {attributes} r:id="r{id}"/>"#);
        links += &link(id, "worksheet", &format!("worksheets/{id}.xml"));
        parts.push((format!("xl/worksheets/{id}.xml"), sheet(rows)));
    }
    let (mut formats, mut styles) = (String::new(), String::new());
    for (code, id) in FORMATS.iter().zip(164..) {
        formats += &format!(r#"<numFmt numFmtId="{id}" formatCode="{code}"/>"#);
        styles += &format!(r#"<xf numFmtId="{id}"/>"#);
    }
    let root = link(0, "officeDocument", "xl/workbook.xml");
    #[rustfmt::skip]
    let rest = [
        ("_rels/.rels", format!("<Relationships>{root}</Relationships>")),
        ("xl/_rels/workbook.xml.rels", format!("<Relationships>{links}</Relationships>")),
        ("xl/workbook.xml", format!("<workbook><workbookPr {properties}/><sheets>{names}</sheets></workbook>")),
        ("xl/styles.xml", format!("<styleSheet><numFmts>{formats}</numFmts><cellXfs>{styles}</cellXfs></styleSheet>")),
        ("xl/sharedStrings.xml", format!("<sst><si><t>{}</t></si></sst>", "x".repeat(30_000))),
    ];
    parts.extend(rest.map(|(name, text)| (name.to_owned(), text)));
    parts
}

fn book(rows: &str) -> Vec<u8> {
    zip(&parts("", &[(r#"name="A""#, rows)]))
}

/// Changes a field in the central directory's entry of a part.
fn patched(mut file: Vec<u8>, part: &str, field: usize, value: u32) -> Vec<u8> {
    let entry = memchr::memmem::rfind(&file, part.as_bytes()).unwrap() - 46;
    file[entry + field..][..4].copy_from_slice(&value.to_le_bytes());
    file
}

struct Loader {
    node: Node,
    dir: tempfile::TempDir,
    topics: usize,
}

impl Loader {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::start(&dir.path().join("data"));
        let topics = 0;
        Self { node, dir, topics }
    }

    /// `records` have no double quotes, and a space between them. `None` expects a failure. The file's name doesn't tell its format.
    fn check(&mut self, file: &[u8], options: &str, records: Option<&str>, message: &str) {
        self.topics += 1;
        let (path, topic) = (self.dir.path().join("input"), self.topics);
        std::fs::write(&path, file).unwrap();
        let done = (self.node).run(&format!("produce t{topic} {} {options}", path.display()));
        assert!(done.err.contains(message), "{message}: {done:?}");
        let Some(records) = records else {
            assert!(matches!(done.code, Some(1 | 2)), "{message}: {done:?}");
            let topics = self.node.must("topic list").out;
            assert!(!topics.contains(&format!("t{topic}")), "{topics}");
            return;
        };
        assert_eq!(done.code, Some(0), "{records}: {done:?}");
        let has_warning = done.err.contains("warning");
        assert_eq!(has_warning, !message.is_empty(), "{records}: {done:?}");
        let read = self.node.must(&format!("consume t{topic} --until-end"));
        assert_eq!(read.lines().join(" ").replace('"', "'"), records);
    }
}

/// The rows, the options, the records, and a part of the warning or error.
type Case<'a> = (&'a str, &'a str, Option<&'a str>, &'a str);

#[rustfmt::skip]
const VALUES: &[Case<'_>] = &[
    ("a / 46053@1 / 46053.5@1 / 46053@2 / 1@1 / 61@1", "", Some("{'a':'2026-01-31'} {'a':'2026-01-31T12:00:00'} {'a':'2026-01-31T00:00:00'} {'a':'1900-01-01'} {'a':'1900-03-01'}"), ""),
    ("a / 46053.99999999999@2 / 46053.00000578704@2", "", Some("{'a':'2026-02-01T00:00:00'} {'a':'2026-01-31T00:00:00.500'}"), ""),
    ("a,b / 0.5@3,1.5@4 / 0@3,-0.25@4", "", Some("{'a':'12:00:00','b':'PT129600S'} {'a':'00:00:00','b':'-PT21600S'}"), ""),
    ("a / 60@1 / -1@1 / 0@1 / 2958466@1", "", Some("{'a':60} {'a':-1} {'a':0} {'a':2958466}"), "cell A2 and 3 more have a date format"),
    ("a / 0.125@6 / 1e-9 / 1e300 / -7 / 9007199254740991", "", Some("{'a':0.125} {'a':1e-9} {'a':1e300} {'a':-7} {'a':9007199254740991}"), ""),
    ("a / 12345678901234567890", "", Some("{'a':'12345678901234567000'}"), "cell A2 has a number beyond 2^53"),
    ("a / 1067@5 / 80331@5", "", Some("{'a':'01067'} {'a':'80331'}"), ""),
    ("a,b / 1,#N/A / 2,#DIV/0! / 3,4", "", Some("{'a':1,'b':null} {'a':2,'b':null} {'a':3,'b':4}"), "cell B2 and 1 more have an error"),
    ("a,b / 1,<c><f>A2*2</f><v>2</v></c> / 2,", "", Some("{'a':1,'b':2} {'a':2,'b':null}"), ""),
    ("a,b / x,1 / y,2 / Sum,<c><f>SUM(B2:B3)</f><v>3</v></c>", "", Some("{'a':'x','b':1} {'a':'y','b':2}"), "cell B4 has the total of a column"),
    ("a,b / x,0.1 / y,0.2 / Total:,0.3", "", Some("{'a':'x','b':0.1} {'a':'y','b':0.2}"), "cell B4 has the total of a column"),
    ("a,b / x,1 / y,2 / Total,4", "", Some("{'a':'x','b':1} {'a':'y','b':2} {'a':'Total','b':4}"), ""),
    ("a / 0.1 / 0.2 / <c><f>SUBTOTAL(109&#44;T[a])</f><v>0.3</v></c>", "", Some("{'a':0.1} {'a':0.2}"), "cell A4 has the total"),
    ("a,b / 1,1 / 1,<c><f>SUM(A2:A3)</f><v>2</v></c>", "", Some("{'a':1,'b':1} {'a':1,'b':2}"), ""),
    ("a,b / <c><f>SUBTOTAL(103&#44;B$2:B2)</f><v>1</v></c>,x", "", Some("{'a':1,'b':'x'}"), ""),
    ("a,b,c / North,5,1 / old,,2 / South,,4 | A2:A3 B2:B3", "", Some("{'a':'North','b':5,'c':1} {'a':'North','b':null,'c':2} {'a':'South','b':null,'c':4}"), ""),
    ("a,b,c / 7,x,old / ,y,z | A2:A3 B2:C2", "", Some("{'a':7,'b':'x','c':null} {'a':7,'b':'y','c':'z'}"), ""),
    ("a / <c t='str'><v>1.10</v></c> / <c t='str'><v>1.1</v></c>", "", Some("{'a':'1.10'} {'a':'1.1'}"), ""),
    ("a,b / 1.234,x / <c t='str'><v>2&#44;5</v></c>,y", "", Some("{'a':'1.234','b':'x'} {'a':'2,5','b':'y'}"), "line 3 has \"2,5\""),
    ("a,b / 1,=", "", Some("{'a':1,'b':null}"), "cell B2 has a formula without a saved result"),
    ("a,b / 1.234,<c t='str'><v>2&#44;5</v></c>", "--decimal-comma", Some("{'a':1.234,'b':2.5}"), ""),
    ("a / <c t='str'><v>1.10</v></c> / 2", "", Some("{'a':1.10} {'a':2}"), "row 2 stores \"1.10\" as text"),
    ("a / <c t='str'><v>1.10</v></c>", "--text a", Some("{'a':'1.10'}"), ""),
    ("a / <c t='str'><v>1.10</v></c>", "--number a", Some("{'a':1.10}"), ""),
    ("a / <c t='str'><v>1.10</v></c> / NA", "", Some("{'a':'1.10'} {'a':'NA'}"), "row 2 stores \"1.10\" as text"),
    ("a / 1.5 / NA", "", Some("{'a':'1.5'} {'a':'NA'}"), ""),
    ("a,b / 1,NA", "--text a --null NA", Some("{'a':'1','b':null}"), ""),
];

#[rustfmt::skip]
const LAYOUTS: &[Case<'_>] = &[
    (" /  / ,a,,b / ,1,,2 /  / ,,,4", "", Some("{'a':1,'b':2} {'a':null,'b':4}"), ""),
    ("Sales / 2026 / a,b / 1,2", "", Some("{'a':1,'b':2}"), "row 3 is taken as the header"),
    ("Sales / Date:,46053@1 /  / a,b,c / 1,2,3", "", Some("{'a':1,'b':2,'c':3}"), "--skip-lines 3 ends"),
    ("Sales,#REF! / a,b / 1,2", "--skip-lines 1", Some("{'a':1,'b':2}"), ""),
    ("Q1,,Q2, / a,b,c,d / 1,2,3,4", "", None, "cell B2 has a value, but its column has no name"),
    (",a,b / 0,1,2", "", Some("{'':0,'a':1,'b':2}"), "column 1 has no name"),
    (",a / x,1 / y,2", "", Some("{'':'x','a':1} {'':'y','a':2}"), "column 1 has no name"),
    ("Team:,Sales /  / a,b / x,y", "", Some("{'Team:':'a','Sales':'b'} {'Team:':'x','Sales':'y'}"), "an empty row follows it"),
    ("Team:,Sales /  / a,b / x,y", "--skip-lines 2", Some("{'a':'x','b':'y'}"), ""),
    ("a / x / y,note / z", "", None, "no name"),
    ("a,a / 1,2", "", None, "both called"),
    (",1,2", "--columns a,b", Some("{'a':1,'b':2}"), ""),
    ("1,2,3", "--columns a,b", None, "cell C1 has a value"),
    ("a,<c r='XFD1' t='str'><v>b</v></c> / <c r='XFD1048576'><v>1</v></c>", "", Some("{'a':null,'b':1}"), ""),
    ("a / <c r='A1048577'><v>1</v></c>", "", None, "row number overflow"),
    ("a / 1 / <c r='A2'><v>2</v></c>", "", None, "cell A2 is out of order"),
    ("", "", Some(""), "the file has no records"),
    ("a / 1", "--delimiter ;", None, "--delimiter has no effect"),
    ("a / 1", "--format csv", None, "the input is xlsx, not csv"),
];

#[test]
fn cells_and_headers() {
    let mut loader = Loader::new();
    for (rows, options, records, message) in VALUES.iter().chain(LAYOUTS) {
        loader.check(&book(rows), options, *records, message);
    }
    let sheets = [(r#"name="A""#, "a,b,c / 44591@1,0@1,0.5@3")];
    let record = "{'a':'2026-01-31','b':'1904-01-01','c':'12:00:00'}";
    let mac = zip(&parts(r#"date1904="1""#, &sheets));
    loader.check(&mac, "", Some(record), "");
    let late = format!("a,b{} / 1,2,3", " / 1,2".repeat(30));
    loader.check(&book(&late), "", None, "cell C32 has a value");
}

#[test]
fn no_sheet_with_data_is_dropped_silently() {
    let (a, b) = ((r#"name="A""#, "a / 1"), (r#"name="B""#, "b / 2"));
    let (empty, formulas) = ((r#"name="E""#, ",,"), (r#"name="F""#, "="));
    let hidden = (r#"name="H" state="hidden""#, "h / 3");
    let mut loader = Loader::new();
    for (sheets, options, records, message) in [
        ([empty, b], "", Some("{'b':2}"), ""),
        ([a, b], "", None, r#"several sheets: "A", "B""#),
        ([a, formulas], "", None, "several sheets"),
        ([a, b], "--sheet b", Some("{'b':2}"), ""),
        ([a, b], "--sheet C", None, r#"its sheets are "A", "B""#),
        ([hidden, a], "", Some("{'a':1}"), r#"data in "H" (hidden)"#),
        ([hidden, a], "--sheet H", Some("{'h':3}"), ""),
        ([hidden, empty], "", None, "only in hidden sheets"),
    ] {
        loader.check(&zip(&parts("", &sheets)), options, records, message);
    }
    loader.check(b"a,b\n1,2\n", "--sheet A", None, "--sheet has no effect");
}

#[test]
fn other_and_damaged_files_are_named() {
    let one = |name: &str, text: &str| zip(&[(name.to_owned(), text.to_owned())]);
    let ods = one("application/vnd.oasis.opendocument.spreadsheet", "");
    let long_row = format!("a / {}", "<c t='s'><v>0</v></c>,".repeat(4_000));
    let mut bomb = parts("", &[(r#"name="A""#, "a / 1")]);
    bomb[0].1 += &" ".repeat(16 << 20);
    let bomb = zip(&bomb);
    let (checksum, size) = (16, 24);
    let declare = |part, bytes| patched(book("a / 1"), part, size, bytes);
    let mut loader = Loader::new();
    for (file, message) in [
        (include_bytes!("workbooks/old.xls").into(), "Excel 97"),
        (
            include_bytes!("workbooks/encrypted.xlsx").into(),
            "encrypted",
        ),
        (ods, "an OpenDocument sheet"),
        (one("xl/workbook.bin", ""), ".xlsb"),
        (one("[Content_Types].xml", ""), "not a workbook"),
        (ORDERS[..ORDERS.len() / 2].into(), "truncated or corrupt"),
        (patched(book("a / 1"), SHEET, checksum, 1), "checksum"),
        (book(&long_row), "row 2"),
        (bomb.clone(), "more than 100 times its size"),
        (
            patched(bomb, SHEET, size, 1_000),
            "larger than its declared",
        ),
        (declare(SHEET, 1 << 30), "times its size"),
        (declare(SHEET, (1 << 30) + 1), "more than 1024 MiB"),
        (declare("xl/sharedStrings.xml", 256 << 20), "times its size"),
        (
            declare("xl/sharedStrings.xml", (256 << 20) + 1),
            "more than 256 MiB",
        ),
        (declare("xl/styles.xml", (16 << 20) + 1), "more than 16 MiB"),
    ] {
        loader.check(&file, "", None, message);
    }
    loader.check(b"a,b\n", "--format xlsx", None, "doesn't start like");
}

#[test]
fn a_workbook_of_openpyxl_gets_its_types_from_a_file_a_pipe_and_the_console() {
    let mut loader = Loader::new();
    let records = "{'id':1,'day':'2026-01-31','at':'2026-01-31T13:05:09','took':'PT129600S','paid':'true','zip':'01067','price':12.5} \
                   {'id':2,'day':'2026-02-01','at':'2026-02-01T00:00:00','took':'PT1.5S','paid':'false','zip':'01069','price':3}";
    loader.check(ORDERS, "", Some(records), "Orders in January");
    let (node, path) = (&loader.node, loader.dir.path().join("input"));
    let mut pipe = node.command(&["produce", "piped", "--sheet", "Orders"]);
    let piped = pipe.stdin(std::fs::File::open(&path).unwrap()).output();
    assert!(piped.unwrap().status.success());
    let upload = |sheet| {
        let console = node.url("console").unwrap();
        let mut curl = Command::new("curl");
        curl.args(["-s", "--noproxy", "*", "-H", "x-mainstem: 1"]);
        curl.args(["-H", "Content-Type: application/octet-stream"]);
        curl.args(["--data-binary", &format!("@{}", path.display())]);
        curl.arg(format!(
            "{console}/api/topics/uploaded/file?name=a.xlsx&action=add&sheet={sheet}"
        ));
        run(curl, "").out
    };
    let (refused, loaded) = (upload("Other"), upload("Orders"));
    assert!(refused.contains("has no sheet"), "{refused}");
    assert!(upload("a%00").contains("An option has a NUL"));
    assert!(loaded.contains(r#""records":2"#), "{loaded}");
    for topic in ["t1", "piped", "uploaded"] {
        let query = format!(
            "SELECT day + 1, extract(hour FROM at)::int, zip, price * 2 FROM {topic} WHERE paid"
        );
        let done = node.run_with(&["sql"], &query);
        assert_eq!(done.out, "2026-02-01\t13\t01067\t25.0\n", "{done:?}");
    }
}
