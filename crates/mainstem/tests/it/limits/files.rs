//! Writes binary input files.

use super::http::zstd;
use super::{Outcome, Site};

pub(super) fn call(site: &Site, name: &str, n: usize) -> Option<Outcome> {
    let group = |children: usize| [b"\x35\0\x18\x01g\x15", &*varint(2 * children), b"\0"].concat();
    let column = |at: usize| [b"\x15\x02\x25\0\x18", &*text(&format!("c{at}")), b"\0"].concat();
    let (extension, bytes) = match name {
        "parquet-levels" => (
            "parquet",
            parquet(&[vec![group(1); 1 + n], vec![column(0)]].concat(), 0),
        ),
        "parquet-fields" => {
            let schema = [group(n)].into_iter().chain((0..n).map(column));
            ("parquet", parquet(&Vec::from_iter(schema), 0))
        }
        "parquet-footer" => {
            let schema = [group(1), column(0)];
            // The frame takes 12 bytes, and the length of the padding three more.
            let rest = parquet(&schema, 0).len() - 12 + 3;
            ("parquet", parquet(&schema, n - rest))
        }
        "avro-block" => ("avro", avro(n)),
        _ => return None,
    };
    std::fs::write(site.path(&format!("input.{extension}")), bytes).unwrap();
    Some(Ok(String::new()))
}

pub(super) fn varint(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 128 {
        bytes.push(number.to_le_bytes()[0] | 128);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
    bytes
}

fn text(text: &str) -> Vec<u8> {
    [&varint(text.len()), text.as_bytes()].concat()
}

/// A file without rows. Its footer is in Thrift's compact protocol, and the name of its writer is the padding.
fn parquet(schema: &[Vec<u8>], padding: usize) -> Vec<u8> {
    let (count, writer) = (varint(schema.len()), text(&" ".repeat(padding)));
    let footer = [
        b"\x15\x02\x19\xfc",
        &*count,
        &schema.concat(),
        b"\x16\0\x19\x0c\x28",
        &writer,
        b"\0",
    ]
    .concat();
    let length = u32::try_from(footer.len()).unwrap().to_le_bytes();
    [b"PAR1", &*footer, &length, b"PAR1"].concat()
}

/// One compressed block with records of 64 KiB.
fn avro(records: usize) -> Vec<u8> {
    let long = |number: usize| varint(2 * number);
    let schema = r#"{"type":"record","name":"r","fields":[{"name":"a","type":{"type":"fixed","name":"f","size":65536}}]}"#;
    let metadata = ["avro.schema", schema, "avro.codec", "zstandard"];
    let metadata = metadata.map(|it| [&long(it.len()), it.as_bytes()].concat());
    let (block, sync) = (zstd(b" ", records << 16), [7; 16]);
    let header = [b"Obj\x01\x04", &*metadata.concat(), b"\0", &sync].concat();
    [
        header,
        long(records),
        long(block.len()),
        block,
        sync.to_vec(),
    ]
    .concat()
}
