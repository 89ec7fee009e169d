//! Requests to the HTTP ports.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use super::{Outcome, Site};
use crate::connect::until;
use crate::node::Node;

const MIB: usize = 1 << 20;

/// Sends the head of `METHOD SERVICE/PATH [HEADER]`.
fn open(node: &Node, request: &str, length: usize) -> TcpStream {
    let mut words = request.splitn(3, ' ');
    let method = words.next().unwrap();
    let (service, path) = words.next().unwrap().split_once('/').unwrap();
    let header = words.next().unwrap_or("A: b");
    let address = node.url(service).unwrap().split('/').nth(2).unwrap();
    let mut stream = TcpStream::connect(address).unwrap();
    let head = format!(
        "{method} /{path} HTTP/1.0\r\nHost: localhost\r\n{header}\r\nContent-Type: application/json\r\nX-Mainstem: 1\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).unwrap();
    stream
}

/// A refusal must be the client's fault.
pub(super) fn send(node: &Node, request: &str, body: &[u8]) -> Outcome {
    let mut stream = open(node, request, body.len());
    stream.write_all(body).unwrap();
    let response = std::io::read_to_string(stream).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    match head.split(' ').nth(1).unwrap() {
        "200" | "201" if !body.contains(r#"{"error":"#) => Ok(body.to_owned()),
        status if status.starts_with(['2', '4']) => Err(format!("{status} {body}")),
        _ => panic!("{response}"),
    }
}

pub(super) fn call(Site { node, .. }: &Site, name: &str, n: usize) -> Option<Outcome> {
    let upload = |name, file: &[u8]| {
        let request = format!("POST console/api/topics/up/file?action=add&name={name}");
        send(node, &request, file)
    };
    let endless = br#"{"sql": "SELECT * FROM quiet EMIT CHANGES"}"#;
    Some(match name {
        "gzip" => {
            let mut body = vec![b' '; n];
            body[..2].copy_from_slice(b"{}");
            send(node, "POST console/topics/t", &gzip(&body))
        }
        "upload" => upload("a.csv.zst", &padded_csv(n)),
        // The file is corrupt either way.
        "unpack" => match upload("a.parquet.zst", &zstd(b"PAR1\x15\0", n)) {
            Ok(output) | Err(output) => Ok(output),
        },
        "queries" => hold(node, "POST console/sql", endless, n),
        "downloads" => downloads(node, n),
        _ => return None,
    })
}

/// A download keeps its slot until the client has read all that doesn't fit into the buffers of the sockets.
fn downloads(node: &Node, count: usize) -> Outcome {
    let body = br#"{"sql": "SELECT repeat('a', 4000) FROM range(2500)"}"#;
    let all = Vec::from_iter((0..count).map(|_| {
        let mut stream = open(node, "POST console/sql Accept: text/csv", body.len());
        stream.write_all(body).unwrap();
        stream
    }));
    for stream in &all {
        stream.peek(&mut [0]).unwrap();
    }
    let responses = Vec::from_iter(all.iter().map(|it| std::io::read_to_string(it).unwrap()));
    let refused = responses
        .into_iter()
        .find(|it| !it.starts_with("HTTP/1.0 200"));
    refused.map_or(Ok(String::new()), Err)
}

/// Keeps requests open. The node frees the slots of earlier ones only when it notices their end, so all but the last may be repeated.
fn hold(node: &Node, request: &str, body: &[u8], count: usize) -> Outcome {
    let (mut held, mut status) = (Vec::new(), String::new());
    let mut is_admitted = |held: &mut Vec<_>| {
        let mut stream = BufReader::new(open(node, request, body.len()));
        stream.get_mut().write_all(body).unwrap();
        status.clear();
        stream.read_line(&mut status).unwrap();
        if !status.contains(" 200 ") {
            return Err(status.clone() + &std::io::read_to_string(stream).unwrap());
        }
        held.push(stream);
        Ok(String::new())
    };
    while held.len() + 1 < count {
        until(request, || is_admitted(&mut held).is_ok());
    }
    is_admitted(&mut held)
}

/// The file's size is that of a frame which the decoder skips, because parsing so much takes a debug build long.
fn padded_csv(length: usize) -> Vec<u8> {
    let rows = zstd(b"a,b\n1,2\n", 8);
    let skipped = u32::try_from(length - rows.len() - 8).unwrap();
    let start = [&rows[..], b"\x50\x2a\x4d\x18", &skipped.to_le_bytes()].concat();
    let mut file = vec![0; length];
    file[..start.len()].copy_from_slice(&start);
    file
}

/// A zstd frame of `start` and spaces, from a raw block and run-length blocks.
pub(super) fn zstd(start: &[u8], length: usize) -> Vec<u8> {
    let header = |bytes: usize, flags: usize| ((bytes << 3) | flags).to_le_bytes()[..3].to_vec();
    let mut frame = [b"\x28\xb5\x2f\xfd\x00\x38", &*header(start.len(), 0), start].concat();
    let mut left = length - start.len();
    while left > 0 {
        let run = left.min(128 << 10);
        left -= run;
        frame.extend(header(run, 2).into_iter().chain(*b" "));
    }
    [frame, header(0, 1)].concat()
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_refused_upload_isnt_kept_and_a_slow_one_outlasts_other_requests() {
    let Site { node, .. } = &Site::start(super::MEMORY_CAP, &[]);
    let request = "POST console/api/topics/t/file?action=add&name=a.csv";
    let before = node.peak_memory();
    assert!(send(node, request, &padded_csv(256 * MIB + 1)).is_err());
    assert!(node.peak_memory() < before + (100 << 20));

    let mut upload = open(node, request, 8);
    upload.write_all(b"a,b\n").unwrap();
    // This one begins later, and ends when its own deadline passes.
    let _ = std::io::read_to_string(open(node, "POST console/topics/t", 8));
    upload.write_all(b"1,2\n").unwrap();
    let response = std::io::read_to_string(upload).unwrap();
    assert!(response.contains(r#""records":1"#), "{response}");
}
