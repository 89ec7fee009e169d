//! Measures how long `acks=all` takes, including the search for a new leader.
//!
//! Each partition has one batch in flight. The topic lives for the whole run, so its oldest records must survive every fault.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use anyhow::Result;

use super::login::Login;
use super::outcome::Span;
use super::schedule::Host;
use super::{network, steady};
use crate::bench::lean::Connection;
use crate::bench::wire;

pub const TOPIC: &str = "probe";
pub const PARTITIONS: i32 = 3;
const RETRY_AFTER: Duration = Duration::from_millis(25);
const CONNECT_MAX: Duration = Duration::from_millis(200);
const RESPONSE_MAX: Duration = Duration::from_secs(1);

/// The size of a batch, and the time until the next one.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    records: usize,
    pause: Duration,
}

impl Pace {
    pub const LIGHT: Self = Self {
        records: 1,
        pause: Duration::from_millis(200),
    };
    /// For power cuts: batches span blocks, and the last acknowledgement is recent. `verify` may still be reconnecting at the next cut.
    pub const HEAVY: Self = Self {
        records: 250,
        pause: Duration::from_millis(50),
    };

    fn values(self, partition: i32, sent: Duration) -> impl Iterator<Item = String> {
        (0..self.records).map(move |it| format!("{partition}@{}ms#{it}", sent.as_millis()))
    }
}

/// Its threads end with their next acknowledgement after it is dropped.
#[derive(Debug)]
pub struct Probe {
    pace: Pace,
    news: Receiver<(i32, Span)>,
    acknowledged: Vec<(i32, Span)>,
}

impl Probe {
    pub fn start(clock: Instant, pace: Pace, hosts: &[Host], login: &Login) -> Self {
        let (sender, news) = channel();
        for partition in 0..PARTITIONS {
            let writer = Writer {
                partition,
                clock,
                pace,
                hosts: hosts.to_vec(),
                login: login.clone(),
                news: sender.clone(),
            };
            std::thread::spawn(move || writer.run());
        }
        Self {
            pace,
            news,
            acknowledged: Vec::new(),
        }
    }

    /// True if every partition has acknowledged a record since then.
    pub fn works_since(&mut self, time: Duration) -> bool {
        let recent = self.acknowledged().iter().rev();
        let recent = recent.take_while(|(_, span)| span.end > time);
        BTreeSet::from_iter(recent.map(|it| it.0)).len() == PARTITIONS as usize
    }

    /// The values of all acknowledged records.
    pub fn values(&mut self) -> Vec<String> {
        let (pace, all) = (self.pace, self.acknowledged().iter());
        all.flat_map(|(partition, span)| pace.values(*partition, span.start))
            .collect()
    }

    pub fn writes(mut self) -> Vec<Span> {
        self.acknowledged().iter().map(|it| it.1.clone()).collect()
    }

    fn acknowledged(&mut self) -> &[(i32, Span)] {
        self.acknowledged.extend(self.news.try_iter());
        &self.acknowledged
    }
}

struct Writer {
    partition: i32,
    clock: Instant,
    pace: Pace,
    hosts: Vec<Host>,
    login: Login,
    news: Sender<(i32, Span)>,
}

impl Writer {
    /// Tries the hosts in turn instead of asking for the leader, so it also writes to one that has been deposed.
    fn run(&self) -> Result<()> {
        let (partition, mut turn, mut connection) = (self.partition, 0, None);
        loop {
            let sent = self.clock.elapsed();
            let request = request(TOPIC, partition, self.pace.values(partition, sent))?;
            connection = loop {
                let host = self.hosts[turn % self.hosts.len()];
                let open = connection
                    .take()
                    .map_or_else(|| connect(&self.login, host), Ok);
                match open.and_then(|it| attempt(it, &request)) {
                    Ok(leader) => break Some(leader),
                    Err(_) => turn += 1,
                }
                std::thread::sleep(RETRY_AFTER);
            };
            self.news.send((partition, sent..self.clock.elapsed()))?;
            std::thread::sleep(self.pace.pause);
        }
    }
}

/// True if the node acknowledges a record for this partition of `steady` with `acks=1`.
pub fn accepts(login: &Login, host: Host, partition: i32) -> bool {
    // After the length, the header with its client id, and the transactional id.
    const ACKS: usize = 4 + 8 + 2 + TOPIC.len() + 2;
    let request = request(steady::TOPIC, partition, [String::new()].into_iter());
    let response = request.and_then(|mut it| {
        it[ACKS..ACKS + 2].copy_from_slice(&1i16.to_be_bytes());
        attempt(connect(login, host)?, &it)
    });
    response.is_ok()
}

fn request(topic: &str, partition: i32, values: impl Iterator<Item = String>) -> Result<Vec<u8>> {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed()?.as_millis().try_into()?;
    let batch = wire::batch_of(values.map(|it| (None, it.into())), now_ms);
    Ok(wire::produce_as(TOPIC, topic, &[partition], &batch))
}

fn attempt(mut connection: Connection, request: &[u8]) -> Result<Connection> {
    wire::check_produced(&connection.ask(request)?)?;
    Ok(connection)
}

fn connect(login: &Login, host: Host) -> Result<Connection> {
    let stream = TcpStream::connect_timeout(&network::for_clients(host), CONNECT_MAX)?;
    stream.set_read_timeout(Some(RESPONSE_MAX))?;
    login.open(stream)
}
