//! Files are recognised. `interop/files/check.py` has other programs judge the values of Parquet and Avro.

use super::{check, records};

#[test]
fn the_name_or_the_first_lines_show_the_format() {
    let row = [r#"{"a":1,"b":2}"#].as_slice();
    for (arguments, input, expected) in [
        ("x.CSV.gz", "a\n1\n", [r#"{"a":1}"#].as_slice()),
        ("x.tsv", "a\n1,x\n", &[r#"{"a":"1,x"}"#]),
        ("x.tsv", "a,b\tc\nx,y\t2\n", &[r#"{"a,b":"x,y","c":2}"#]),
        ("x.tsv", "a,b\n1,2\n", row),
        ("x.tsv --no-quotes", "a\n\"x\n", &[r#"{"a":"\"x"}"#]),
        ("x", "a;b\r\n1;2", row),
        ("x", "a,b\n  \n1,2\n", row),
        ("x --delimiter :", "a:b\n1:2", row),
        ("x", "\u{feff}[\n{\"a\":1,\"b\":2}]", row),
        ("x", "[1] up\n[2] down", &["[1] up", "[2] down"]),
        ("x.txt", "a, b\nc\n", &["a, b", "c"]),
        ("x.log", "a,b\n1,2", &["a,b", "1,2"]),
        ("x.csv --format lines", "a,b\n1,2", &["a,b", "1,2"]),
        ("", "a,b\n1,2", &["a,b", "1,2"]),
    ] {
        check(
            arguments,
            input,
            &Vec::from_iter(expected.iter().map(|value| (None, *value))),
        );
    }
}

#[test]
fn a_file_that_is_something_else_is_refused() {
    for (arguments, input, cause) in [
        ("x.parquet", "version 1\n", "doesn't start like"),
        ("x", "Title\na,b\n1,2\n3,4\n", "isn't the header"),
        ("x", "[{\"a\":1},]", "not JSON"),
        ("x.avro", "", "doesn't start like"),
        ("--format csv", "PAR1\x15", "is parquet, not csv"),
        ("x.json --null NA", "{}", "no effect with --format json"),
    ] {
        let (found, error) = records(arguments, input.as_bytes());
        assert!(
            found.is_empty() && error.unwrap().contains(cause),
            "{cause}"
        );
    }
}

#[cfg(feature = "products")]
#[test]
fn an_avro_block_is_whole_or_refused() {
    use mainstem_schema::avro::binary::{write_bytes, write_long};
    let (mut file, mut block) = (b"Obj\x01\x02\x16avro.schema".to_vec(), vec![0]);
    write_bytes(
        br#"{"type":"long","logicalType":"timestamp-millis"}"#,
        &mut file,
    );
    file.extend([0; 17]);
    let header = file.len();
    write_long(253_402_300_799_000, &mut block);
    write_long(2, &mut file);
    write_bytes(&block, &mut file);
    file.extend([0; 16]);
    let times = ["1970-01-01T00:00:00Z", "9999-12-31T23:59:59Z"];
    let wanted = times.map(|time| (None, Some(format!("{time:?}"))));
    assert_eq!(records("", &file), (wanted.to_vec(), None));
    for end in (4..file.len()).filter(|end| *end != header) {
        let (found, error) = records("", &file[..end]);
        assert!(
            found.is_empty() && error.unwrap().contains("ends too early"),
            "{end}"
        );
    }
    for wrong_count in [1, 2, 6] {
        file[header] = wrong_count;
        assert!(records("", &file).1.is_some());
    }
}
