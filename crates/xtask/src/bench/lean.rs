//! The lean load generator. Its threads send prebuilt frames, keep a few in flight each, and read the responses.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::wire;

/// Maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Timeout for a response.
const SILENCE: Duration = Duration::from_secs(60);
/// Maximum bytes per Fetch.
const FETCH_BYTES: i32 = 1 << 20;

/// The shape of a load: how its requests look and how many are in flight.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub partitions: i32,
    pub connections: i32,
    /// Requests in flight on each connection.
    pub in_flight: usize,
    /// Batches per request, each for a different partition.
    pub batches: i32,
    /// Records per batch.
    pub records: usize,
    pub value_bytes: usize,
    /// If set, the values are JSON of about that size.
    pub codec: Option<wire::Codec>,
}

impl Shape {
    /// The number of requests with about `bytes` of values, rounded up so that all partitions get equally many.
    pub fn requests(&self, bytes: f64) -> usize {
        let one = f64::from(self.batches) * (self.records * self.value_bytes) as f64;
        let step = usize::try_from(self.partitions * self.connections).unwrap_or(1);
        ((bytes / one) as usize).next_multiple_of(step)
    }
}

/// What to run.
#[derive(Debug, Clone, Copy)]
pub struct Load<'a> {
    pub target: Target<'a>,
    pub topic: &'a str,
    pub shape: Shape,
    /// Total number of requests.
    pub requests: usize,
}

#[derive(Debug, Clone, Default)]
pub struct Outcome {
    pub seconds: f64,
    pub bytes: u64,
    /// Latency of each request, in no particular order.
    pub latencies: Vec<Duration>,
}

impl Outcome {
    pub fn megabytes_per_second(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.seconds
    }
}

/// Logs in on a new connection.
pub type Login = fn(&mut Connection) -> Result<()>;

/// A listener, and how to connect to it.
#[derive(Debug, Clone, Copy)]
pub struct Target<'a> {
    pub address: &'a str,
    pub tls: Option<&'a Arc<ClientConfig>>,
    pub login: Option<Login>,
}

/// A plaintext listener at this address.
impl<'a, A: AsRef<str> + ?Sized> From<&'a A> for Target<'a> {
    fn from(address: &'a A) -> Self {
        Self {
            address: address.as_ref(),
            tls: None,
            login: None,
        }
    }
}

trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

pub struct Connection(Box<dyn Stream>);

impl<S: Read + Write + Send + 'static> From<S> for Connection {
    fn from(socket: S) -> Self {
        Self(Box::new(socket))
    }
}

impl Connection {
    pub(super) fn open<'a>(target: impl Into<Target<'a>>) -> Result<Self> {
        let target = target.into();
        let socket = TcpStream::connect(target.address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(SILENCE))?;
        let mut connection = Self(match target.tls {
            None => Box::new(socket),
            Some(config) => {
                let tls = ClientConnection::new(config.clone(), socket.peer_addr()?.ip().into())?;
                Box::new(StreamOwned::new(tls, socket))
            }
        });
        if let Some(login) = target.login {
            login(&mut connection)?;
        }
        Ok(connection)
    }

    /// Sends a request and returns its response.
    pub fn ask(&mut self, frame: &[u8]) -> Result<Vec<u8>> {
        let mut response = Vec::new();
        self.send(frame)?;
        self.receive(&mut response)?;
        Ok(response)
    }

    pub(super) fn send(&mut self, frame: &[u8]) -> Result<()> {
        self.0.write_all(frame)?;
        Ok(self.0.flush()?)
    }

    pub(super) fn receive(&mut self, into: &mut Vec<u8>) -> Result<()> {
        let mut length = [0; 4];
        self.0.read_exact(&mut length)?;
        let length = usize::try_from(i32::from_be_bytes(length))?;
        if length > RESPONSE_BYTES_MAX {
            bail!("a response of {length} bytes");
        }
        into.resize(length, 0);
        self.0.read_exact(into)?;
        Ok(())
    }
}

/// Runs `work` on one thread per connection.
pub(super) fn on_each(
    connections: i32,
    work: impl Fn(i32) -> Result<Outcome> + Sync,
) -> Result<Outcome> {
    let began = Instant::now();
    let outcomes: Vec<Result<Outcome>> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..connections)
            .map(|at| {
                let work = &work;
                scope.spawn(move || work(at))
            })
            .collect();
        let joined = threads.into_iter().map(|thread| match thread.join() {
            Ok(outcome) => outcome,
            Err(_) => bail!("a generator panicked"),
        });
        joined.collect()
    });
    let mut all = Outcome::default();
    for outcome in outcomes {
        let outcome = outcome?;
        all.bytes += outcome.bytes;
        all.latencies.extend(outcome.latencies);
    }
    all.seconds = began.elapsed().as_secs_f64();
    Ok(all)
}

/// Sends one batch to each partition until it succeeds. Topics appear in the metadata before their partitions have leaders.
pub fn wait_until_led(bootstrap: &str, topic: &str, partitions: i32) -> Result<()> {
    let deadline = Instant::now() + SILENCE;
    let batch = wire::batch(1, 1, -1);
    let mut connection = Connection::open(bootstrap)?;
    let mut response = Vec::new();
    for partition in 0..partitions {
        let frame = wire::produce(topic, &[partition], &batch);
        loop {
            connection.send(&frame)?;
            connection.receive(&mut response)?;
            match wire::check_produced(&response) {
                Ok(()) => break,
                Err(error) if Instant::now() > deadline => return Err(error),
                Err(_) => std::thread::sleep(Duration::from_millis(20)),
            }
        }
    }
    Ok(())
}

pub fn produce(load: Load<'_>) -> Result<Outcome> {
    produce_with(load, |_, frames| {
        send(load.target, frames, load.shape.in_flight)
    })
}

/// Sends requests at a fixed rate. A late connection sends several together. Latency counts from when a request is due, so a stall counts for every
/// request that it delays.
pub fn produce_paced(load: Load<'_>, per_second: f64) -> Result<Outcome> {
    let step = Duration::from_secs_f64(1.0 / per_second);
    produce_with(load, |at, frames| {
        let (mut connection, mut outcome) = (Connection::open(load.target)?, Outcome::default());
        let mut due = Instant::now() + step * at.unsigned_abs();
        let (mut sent, mut response) = (VecDeque::new(), Vec::new());
        let mut frames = frames.peekable();
        while frames.peek().is_some() || !sent.is_empty() {
            let is_behind = due <= Instant::now() && sent.len() < load.shape.in_flight;
            let Some(frame) = frames.next_if(|_| is_behind || sent.is_empty()) else {
                settle(&mut connection, &mut sent, &mut outcome, &mut response)?;
                continue;
            };
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            connection.send(frame)?;
            sent.push_back(due);
            due += step * load.shape.connections.unsigned_abs();
        }
        Ok(outcome)
    })
}

/// `send` gets the index of a connection, and its frames.
fn produce_with(
    load: Load<'_>,
    send: impl Fn(i32, &mut dyn Iterator<Item = &Vec<u8>>) -> Result<Outcome> + Sync,
) -> Result<Outcome> {
    let shape = load.shape;
    let now_ms = std::time::SystemTime::UNIX_EPOCH.elapsed()?.as_millis();
    let batch = match shape.codec {
        Some(codec) => wire::compressed_batch(shape.records, codec, i64::try_from(now_ms)?)?,
        None => wire::batch(shape.records, shape.value_bytes, i64::try_from(now_ms)?),
    };
    let frame_bytes = u64::try_from(batch.len())? * u64::try_from(shape.batches)?;
    let each = load.requests / usize::try_from(shape.connections)?;
    on_each(shape.connections, |at| {
        // Each connection starts at a different partition and cycles through all of them.
        let frames = (0..shape.partitions).map(|turn| {
            let first = at + turn * shape.batches;
            let partitions = (first..first + shape.batches).map(|to| to % shape.partitions);
            wire::produce(load.topic, &partitions.collect::<Vec<_>>(), &batch)
        });
        let frames: Vec<Vec<u8>> = frames.collect();
        let mut outcome = send(at, &mut frames.iter().cycle().take(each))?;
        outcome.bytes = frame_bytes * u64::try_from(each)?;
        Ok(outcome)
    })
}

/// Sends Produce requests on one connection, and waits for all responses.
pub(super) fn send<'a, 'b>(
    target: impl Into<Target<'a>>,
    frames: impl Iterator<Item = &'b Vec<u8>>,
    in_flight: usize,
) -> Result<Outcome> {
    let mut connection = Connection::open(target)?;
    let mut sent = VecDeque::new();
    let mut outcome = Outcome::default();
    let mut response = Vec::new();
    for frame in frames {
        if sent.len() == in_flight {
            settle(&mut connection, &mut sent, &mut outcome, &mut response)?;
        }
        sent.push_back(Instant::now());
        connection.send(frame)?;
    }
    while !sent.is_empty() {
        settle(&mut connection, &mut sent, &mut outcome, &mut response)?;
    }
    Ok(outcome)
}

fn settle(
    connection: &mut Connection,
    sent: &mut VecDeque<Instant>,
    outcome: &mut Outcome,
    response: &mut Vec<u8>,
) -> Result<()> {
    connection.receive(response)?;
    wire::check_produced(response)?;
    if let Some(began) = sent.pop_front() {
        outcome.latencies.push(began.elapsed());
    }
    Ok(())
}

/// Reads every partition from the start, until the total is about `bytes`.
pub fn fetch(load: Load<'_>, bytes: u64) -> Result<Outcome> {
    let shape = load.shape;
    let each = bytes / u64::try_from(shape.partitions)?;
    on_each(shape.connections, |at| {
        let mut connection = Connection::open(load.target)?;
        let mut outcome = Outcome::default();
        let mut response = Vec::new();
        for partition in (0..shape.partitions).filter(|index| index % shape.connections == at) {
            let (mut offset, mut read, mut last_read) = (0, 0, Instant::now());
            while read < each {
                let began = Instant::now();
                let request = wire::fetch(load.topic, partition, offset, FETCH_BYTES);
                connection.send(&request)?;
                connection.receive(&mut response)?;
                let fetched = wire::fetched(&response)?;
                let Some(next) = fetched.next_offset else {
                    // A producer may still be at work.
                    ensure!(
                        last_read.elapsed() < SILENCE,
                        "partition {partition} has nothing at {offset} after {read} bytes"
                    );
                    continue;
                };
                (offset, last_read) = (next, began);
                read += u64::try_from(fetched.bytes)?;
                outcome.latencies.push(began.elapsed());
            }
            outcome.bytes += read;
        }
        Ok(outcome)
    })
}
