//! A real producer and a real consumer, which run through all faults. `interop/fire/steady.py` reports each of their waits.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::client::Client;
use super::outcome::Span;
use super::sandbox::DIR;

pub const TOPIC: &str = "steady";

/// The time in which a client waited for one record.
#[derive(Debug)]
pub struct Wait {
    pub is_read: bool,
    pub partition: usize,
    pub span: Span,
    /// Only a read has one.
    pub leader_epoch: i32,
}

#[derive(Debug)]
pub struct Steady {
    client: Client,
    output: BufReader<File>,
    /// The part of the last line that has arrived.
    line: String,
    /// The Unix time at which the run began.
    origin: Duration,
    partitions: usize,
    pub waits: Vec<Wait>,
}

impl Steady {
    pub fn start(partitions: usize, origin: Duration) -> Result<Self> {
        Ok(Self {
            client: Client::script(&format!("steady run {TOPIC}"), TOPIC)?,
            output: BufReader::new(File::open(format!("{DIR}/{TOPIC}.out"))?),
            line: String::new(),
            origin,
            partitions,
            waits: Vec::new(),
        })
    }

    /// Names each client and partition without a record that was awaited and came after that time.
    pub fn stalled_since(&mut self, time: Duration) -> Result<Vec<String>> {
        self.catch_up()?;
        let recent = self.since(time).filter(|it| it.span.start > time);
        let served = BTreeSet::from_iter(recent.map(|it| (it.is_read, it.partition)));
        let all = (0..self.partitions).flat_map(|it| [(false, it), (true, it)]);
        let stalled = all.filter(|it| !served.contains(it));
        let name = |(is_read, partition)| match is_read {
            true => format!("reads of partition {partition}"),
            false => format!("writes to partition {partition}"),
        };
        Ok(stalled.map(name).collect())
    }

    /// The waits that ended after that time, latest first.
    pub fn since(&self, time: Duration) -> impl Iterator<Item = &Wait> {
        let all = self.waits.iter().rev();
        all.take_while(move |it| it.span.end > time)
    }

    fn catch_up(&mut self) -> Result<()> {
        let has_ended = self.client.has_ended()?;
        ensure!(
            !has_ended,
            "librdkafka has ended: {:?}",
            self.client.finish()
        );
        while self.output.read_line(&mut self.line)? > 0 && self.line.ends_with('\n') {
            let line = std::mem::take(&mut self.line);
            let [verb, partition, from, to, epoch] = Vec::from_iter(line.split_whitespace())[..]
            else {
                bail!("steady.py has printed {line}");
            };
            let time = |unix| Duration::from_secs_f64(unix).saturating_sub(self.origin);
            self.waits.push(Wait {
                is_read: verb == "read",
                partition: partition.parse()?,
                span: time(from.parse()?)..time(to.parse()?),
                leader_epoch: epoch.parse()?,
            });
        }
        Ok(())
    }
}
