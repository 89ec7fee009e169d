//! Messages to the port for PostgreSQL.

use super::{Outcome, Site};
use crate::node::Node;
use crate::psql::Client;

pub(super) fn query(node: &Node, text: &str) -> Outcome {
    exchange(node, &[(b'Q', format!("{text}\0").into_bytes())])
}

fn exchange(node: &Node, messages: &[(u8, Vec<u8>)]) -> Outcome {
    let mut client = Client::log_in(node);
    for (kind, body) in messages {
        client.send(&[*kind], body);
    }
    if messages[0].0 != b'Q' {
        client.send(b"S", b"");
    }
    let responses = client.responses(b'Z');
    let error = client.error.replace('\0', " ");
    // An internal error or a crash isn't a refusal.
    assert!(
        !error.contains("CXX000") && !error.contains("C57P02"),
        "{error}"
    );
    match error.is_empty() {
        true => Ok(responses),
        false => Err(error),
    }
}

pub(super) fn call(Site { node, .. }: &Site, name: &str, n: usize) -> Option<Outcome> {
    let parse = |name: &str, text: &str| (b'P', format!("{name}\0{text}\0\0\0").into_bytes());
    let padded = |length: usize| format!("SELECT 1 /*{}*/", " ".repeat(length - 13));
    // The values are texts.
    let run = |text: &str, values: &[&str]| {
        let mut bind = vec![0, 0, 0, 0, 0, u8::try_from(values.len()).unwrap()];
        for value in values {
            bind.extend(u32::try_from(value.len()).unwrap().to_be_bytes());
            bind.extend(value.as_bytes());
        }
        bind.extend([0, 0]);
        vec![parse("", text), (b'B', bind), (b'E', vec![0; 5])]
    };
    let messages = match name {
        "connections" => return Some(connections(node, n)),
        "prepared" => Vec::from_iter((0..n).map(|at| parse(&format!("s{at}"), "SELECT 1"))),
        "prepared-text" => vec![parse("a", &padded(999)), parse("b", &padded(n - 1001))],
        "parameters" => {
            let array = format!("{{1{}}}", ",1".repeat(n - 1));
            run("SELECT 1 = ANY ($1::int[])", &[&array])
        }
        "parameter-bytes" => {
            let text = format!("SELECT {}$2::text = ''", "$1::text = '' OR ".repeat(8));
            run(&text, &[&"a".repeat(n / 8), &"a".repeat(n % 8)])
        }
        _ => return None,
    };
    Some(exchange(node, &messages))
}

/// Each connection is closed before the return, so that its slot is free.
fn connections(node: &Node, count: usize) -> Outcome {
    let (mut all, mut outcome) = (Vec::new(), Ok(String::new()));
    while all.len() < count && outcome.is_ok() {
        let mut client = Client::open(node, b"\0\x03\0\0user\0anybody\0\0");
        match client.responses(b'Z').ends_with("ZI") {
            true => all.push(client),
            false => outcome = Err(format!("connection {}: {}", all.len() + 1, client.error)),
        }
    }
    for mut client in all {
        client.send(b"X", b"");
        assert_eq!(client.responses(b'Z'), "closed");
    }
    outcome
}
