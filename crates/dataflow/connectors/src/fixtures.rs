//! Starts tasks and builds records for tests.

use std::sync::{Arc, Mutex};

use mainstem_convert::json::read_plain;
use mainstem_plugin::{
    Commit, Config, Connector, Context, Datum, Direction, Error, Origin, Partition, Position,
    Record, Sink, Source, SourceOffset,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

/// An HTTP request that [`serve`] has got.
#[derive(Clone, Debug)]
pub struct Request {
    pub head: String,
    pub body: Vec<u8>,
}

/// Starts an HTTP server. `respond` gives the status with further headers, and the body. Returns the URL, and the requests so far.
pub async fn serve(
    mut respond: impl FnMut(&Request) -> (String, String) + Send + 'static,
) -> (String, Arc<Mutex<Vec<Request>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = requests.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while !head.ends_with("\r\n\r\n") {
                assert!(stream.read_line(&mut head).await.unwrap() > 0, "{head}");
            }
            let length = head
                .lines()
                .find_map(|it| it.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
            stream.read_exact(&mut body).await.unwrap();
            let request = Request { head, body };
            let (status, body) = respond(&request);
            seen.lock().unwrap().push(request);
            let framing = format!("connection: close\r\ncontent-length: {}", body.len());
            let response = format!("HTTP/1.1 {status}\r\n{framing}\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    (url, requests)
}

/// Parses options such as `a=1 b=2`.
pub fn config(connector: &Connector, options: &str) -> Config {
    let pairs: Vec<_> = options
        .split_whitespace()
        .map(|pair| pair.split_once('=').unwrap())
        .collect();
    Config::of(connector.options, &pairs).unwrap()
}

pub async fn source(
    connector: &Connector,
    options: &str,
    offsets: Vec<SourceOffset>,
) -> Box<dyn Source> {
    let Direction::Source(start) = connector.direction else {
        panic!("not a source")
    };
    start(Context::single("test", config(connector, options)), offsets)
        .await
        .unwrap()
}

pub async fn sink(connector: &Connector, options: &str) -> Box<dyn Sink> {
    let Direction::Sink(start) = connector.direction else {
        panic!("not a sink")
    };
    start(Context::single("test", config(connector, options)))
        .await
        .unwrap()
}

/// An offset in partition 0 of the topic `t`.
pub fn origin(offset: i64) -> Origin {
    let partition = Arc::new(Partition {
        topic: "t".into(),
        topic_id: "id".into(),
        index: 0,
    });
    Origin { partition, offset }
}

/// A record of the topic `t` without schemas. Key and value are JSON.
pub fn record(key: &str, value: &str) -> Record {
    let datum = |text: &str| Datum::schemaless(read_plain(text.as_bytes()).unwrap());
    Record {
        topic: "t".into(),
        key: datum(key),
        value: datum(value),
        ..Record::default()
    }
}

/// Claims the partition of [`origin`], and returns its stored position.
pub async fn claim(sink: &mut dyn Sink) -> Option<i64> {
    let positions = sink.claim(&[origin(0).partition]).await.unwrap();
    positions.first().map(|position| position.next)
}

/// Puts records from offset 0, and commits until the sink refuses no more. Returns a line for each refused record.
pub async fn store(
    sink: &mut dyn Sink,
    records: impl IntoIterator<Item = Record>,
) -> Result<String, Error> {
    let (mut refused, mut next) = (Vec::new(), 0);
    for record in records {
        refused.extend(
            sink.put(origin(next), record)
                .err()
                .map(|cause| (origin(next), cause)),
        );
        next += 1;
    }
    let positions = [Position {
        partition: origin(0).partition,
        next,
    }];
    while let Commit::Refused(more) = sink.commit(&positions).await? {
        refused.extend(more);
    }
    Ok(refused
        .iter()
        .map(|(origin, cause)| format!("{}: {cause}\n", origin.offset))
        .collect())
}

/// Rows as text, such as `{a: 1, b: [2]}`.
pub fn show(rows: &arrow_array::RecordBatch) -> Vec<String> {
    let all = arrow_array::StructArray::from(rows.clone());
    let show = |row| arrow_cast::display::array_value_to_string(&all, row).unwrap();
    (0..rows.num_rows()).map(show).collect()
}
