//! Runs the commands of a transcript on a transaction shard and prints the results.
//!
//! `as=3` sends the producer id and epoch that reply 3 had. So a transcript is valid for any first epoch. Time starts at 0.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use mainstem_coordinator::RequestId;
use mainstem_coordinator::transaction::{
    EndRequest, InitRequest, ListFilter, MarkerResult, PartitionsRequest, ProducerIdentity,
    TimerKey, TopicPartition, Transaction, TransactionInput, TransactionJob, TransactionOutcome,
    TransactionRecord, TransactionReply, TransactionSettings, TransactionStatus,
    TransactionVersion,
};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_stdx::transcript::word;

use super::driver::{COORDINATOR_EPOCH, Driver, Step};

const NO_PRODUCER: ProducerIdentity = ProducerIdentity { id: -1, epoch: -1 };

/// A job of the coordinator.
#[derive(Clone)]
struct Markers {
    attempt: u64,
    partitions: Vec<TopicPartition>,
}

pub(super) struct Machine {
    driver: Driver,
    /// Epoch of a new producer.
    first_epoch: i16,
    producers: BTreeMap<u64, ProducerIdentity>,
    /// The jobs of each transactional id.
    jobs: BTreeMap<Str, Vec<Markers>>,
}

fn settings() -> TransactionSettings {
    TransactionSettings {
        timeout_max_ms: 60_000,
        expiration_ms: 1_000_000,
        timeout_check_ms: 10_000,
        expiry_check_ms: 100_000,
    }
}

impl Machine {
    pub(super) fn new(first_epoch: i16) -> Self {
        let mut machine = Self {
            driver: Driver::new(settings()),
            first_epoch,
            producers: BTreeMap::new(),
            jobs: BTreeMap::new(),
        };
        machine.driver.load();
        machine
    }

    pub(super) fn perform(&mut self, command: &str) -> String {
        match command.split_whitespace().next().unwrap() {
            "tick" => self.tick(number(command, "ms").unwrap()),
            "clock" => {
                self.driver.is_time_confirmed = command == "clock confirmed";
                String::new()
            }
            "reload" => {
                let step = self.driver.load();
                self.show(step)
            }
            "level" => {
                self.driver.level = TransactionVersion::from_level(number(command, "is").unwrap());
                self.input(TransactionInput::LevelChanged(self.driver.level))
            }
            "first-epoch" => {
                self.first_epoch = number(command, "is").unwrap();
                String::new()
            }
            "producer-ids" => {
                self.driver.has_producer_ids = command.ends_with("some");
                String::new()
            }
            _ => {
                let input = self.parse(command);
                self.age_new_producer(&input);
                self.input(input)
            }
        }
    }

    /// Before a producer is created, writes a record with an epoch before the first one of this run.
    fn age_new_producer(&mut self, input: &TransactionInput) {
        let TransactionInput::InitProducerId { request, .. } = input else {
            return;
        };
        let id = &request.transactional_id;
        let is_new = self.driver.shard.state().get(id).is_none() && request.producer == NO_PRODUCER;
        let is_possible = self.first_epoch > 0 && self.driver.has_producer_ids;
        if !is_possible || !is_new || request.check(&settings()).is_err() {
            return;
        }
        let producer = ProducerIdentity {
            id: self.driver.next_producer_id,
            epoch: self.first_epoch - 1,
        };
        self.driver.next_producer_id += 1;
        let record = TransactionRecord {
            transactional_id: id.clone(),
            value: Some(Transaction {
                producer,
                previous_producer_id: producer.id,
                next_producer_id: None,
                timeout_ms: 1,
                status: TransactionStatus::Empty,
                partitions: Default::default(),
                started_ms: -1,
                changed_ms: self.driver.now_ms,
                client_version: TransactionVersion::V0,
            }),
            is_plain: false,
        };
        self.driver.write(&record);
    }

    fn input(&mut self, input: TransactionInput) -> String {
        let step = self.driver.input(input);
        self.show(step)
    }

    fn show(&mut self, step: Step) -> String {
        let mut out = String::new();
        for record in &step.records {
            writeln!(out, "record {}", show_record(record)).unwrap();
        }
        for (RequestId(id), reply) in step.replies {
            let shown = match reply {
                Ok(reply) => self.show_reply(id, &reply),
                Err(code) => code.name().to_owned(),
            };
            writeln!(out, "reply {id} {shown}").unwrap();
        }
        for job in step.jobs {
            writeln!(out, "markers {}", self.show_job(job)).unwrap();
        }
        out
    }

    fn tick(&mut self, ms: i64) -> String {
        let until = self.driver.now_ms + ms;
        let mut out = String::new();
        while let Some(timers) = self.driver.next_timer(until) {
            for timer in timers {
                let name = show_timer(&timer);
                let came = self.input(timer);
                if !came.is_empty() {
                    writeln!(out, "{name} at {}", self.driver.now_ms).unwrap();
                    out.push_str(&came);
                }
            }
        }
        self.driver.now_ms = until;
        out
    }

    /// Checks that the state equals the fold of its records.
    pub(super) fn check_replay(&self) {
        self.driver.check_replay();
    }

    fn producer(&self, command: &str) -> ProducerIdentity {
        let Some(of) = number::<u64>(command, "as") else {
            return ProducerIdentity {
                id: number(command, "producer").unwrap_or(-1),
                epoch: number(command, "epoch").unwrap_or(-1),
            };
        };
        let producer = self.producers.get(&of);
        let mut producer = producer.copied().unwrap_or(NO_PRODUCER);
        producer.epoch += number::<i16>(command, "plus").unwrap_or(0);
        producer
    }

    fn parse(&self, command: &str) -> TransactionInput {
        let id = RequestId(number(command, "id").unwrap_or(0));
        let transactional_id = match word(command, "t") {
            Some("long") => Str::from("x".repeat(32_768)),
            name => Str::from(name.unwrap_or_default()),
        };
        let producer = self.producer(command);
        let version = TransactionVersion::from_level(number(command, "version").unwrap_or(0));
        let partitions = || PartitionsRequest {
            transactional_id: transactional_id.clone(),
            producer,
            partitions: partitions(word(command, "in").unwrap_or_default()),
        };
        match command.split_whitespace().next().unwrap() {
            "init" => TransactionInput::InitProducerId {
                id,
                request: InitRequest {
                    transactional_id,
                    timeout_ms: number(command, "timeout").unwrap_or(30_000),
                    producer,
                },
            },
            "add" => TransactionInput::AddPartitions {
                id,
                request: partitions(),
                version,
                wait_ms: number(command, "wait").unwrap_or(0),
            },
            "verify" => TransactionInput::VerifyPartitions {
                id,
                request: partitions(),
            },
            end @ ("commit" | "abort") => TransactionInput::EndTransaction {
                id,
                request: EndRequest {
                    transactional_id,
                    producer,
                    outcome: match end {
                        "commit" => TransactionOutcome::Commit,
                        _ => TransactionOutcome::Abort,
                    },
                    version,
                },
            },
            "marked" => self.marked(command, transactional_id),
            "describe" => TransactionInput::Describe {
                id,
                transactional_id,
            },
            "list" => TransactionInput::List {
                id,
                filter: ListFilter {
                    producer_ids: number(command, "producer").into_iter().collect(),
                    statuses: word(command, "status").map(|name| {
                        let found = TransactionStatus::from_name(name);
                        found.into_iter().collect()
                    }),
                    longer_than_ms: number(command, "longer").unwrap_or(-1),
                },
            },
            other => panic!("unknown command {other}"),
        }
    }

    /// The result of the last job, or of `job=N`. By default, all its partitions have their marker.
    fn marked(&self, command: &str, transactional_id: Str) -> TransactionInput {
        let jobs = &self.jobs[&transactional_id];
        let job = match number::<usize>(command, "job") {
            Some(number) => &jobs[number - 1],
            None => jobs.last().unwrap(),
        };
        let result = match word(command, "result") {
            None => MarkerResult::Written,
            Some("gone") => MarkerResult::Gone,
            Some("ended") => MarkerResult::Ended,
            Some(code) => MarkerResult::Refused(ErrorCode::from_code(code.parse().unwrap())),
        };
        let partitions = match word(command, "in") {
            Some(list) => partitions(list),
            None => job.partitions.clone(),
        };
        TransactionInput::MarkersWritten {
            transactional_id,
            attempt: job.attempt,
            results: partitions.into_iter().map(|one| (one, result)).collect(),
        }
    }

    fn show_reply(&mut self, id: u64, reply: &TransactionReply) -> String {
        match reply {
            TransactionReply::Initialized(Ok(producer)) | TransactionReply::Ended(Ok(producer)) => {
                self.producers.insert(id, *producer);
                format!("NONE producer={}", show_producer(*producer))
            }
            TransactionReply::Initialized(Err(code))
            | TransactionReply::Ended(Err(code))
            | TransactionReply::Described(Err(code))
            | TransactionReply::Added(code) => code.name().to_owned(),
            TransactionReply::Verified(codes) => {
                let names: Vec<&str> = codes.iter().map(|code| code.name()).collect();
                names.join(",")
            }
            TransactionReply::Described(Ok(one)) => format!(
                "{} producer={} timeout={} started={} in={}",
                one.status.name(),
                show_producer(one.producer),
                one.timeout_ms,
                one.started_ms,
                show_partitions(&one.partitions)
            ),
            TransactionReply::Listed(all) => {
                let all = all.iter().map(|one| {
                    let (id, status) = (&one.transactional_id, one.status.name());
                    format!("{id}:{status}")
                });
                format!("listed {}", all.collect::<Vec<_>>().join(","))
            }
        }
    }

    fn show_job(&mut self, job: TransactionJob) -> String {
        let TransactionJob::WriteMarkers {
            transactional_id,
            producer,
            coordinator_epoch,
            outcome,
            version,
            partitions,
            attempt,
            ..
        } = job;
        assert_eq!(coordinator_epoch, COORDINATOR_EPOCH);
        let shown = format!(
            "{transactional_id} {outcome:?} producer={} version={} in={}",
            show_producer(producer),
            version.level(),
            show_partitions(&partitions)
        );
        let jobs = self.jobs.entry(transactional_id).or_default();
        jobs.push(Markers {
            attempt,
            partitions,
        });
        shown
    }
}

fn number<T: std::str::FromStr>(command: &str, name: &str) -> Option<T> {
    word(command, name).and_then(|value| value.parse().ok())
}

/// Reads a list such as `orders-0,orders-1`.
fn partitions(list: &str) -> Vec<TopicPartition> {
    let names = list.split(',').filter(|name| !name.is_empty());
    let partitions = names.map(|name| {
        let (topic, partition) = name.rsplit_once('-').unwrap();
        let topic = match topic {
            "long" => "x".repeat(32_768),
            topic => topic.to_owned(),
        };
        (Str::from(topic), partition.parse().unwrap())
    });
    partitions.collect()
}

fn show_partitions<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> String {
    let names = partitions
        .into_iter()
        .map(|(topic, partition)| format!("{topic}-{partition}"));
    names.collect::<Vec<_>>().join(",")
}

fn show_producer(producer: ProducerIdentity) -> String {
    format!("{}/{}", producer.id, producer.epoch)
}

fn show_record(record: &TransactionRecord) -> String {
    let id = &record.transactional_id;
    let Some(value) = &record.value else {
        return format!("{id} gone");
    };
    let mut shown = format!(
        "{id} {} producer={}",
        value.status.name(),
        show_producer(value.producer)
    );
    if value.previous_producer_id != value.producer.id {
        write!(shown, " previous={}", value.previous_producer_id).unwrap();
    }
    if let Some(next) = value.next_producer_id {
        write!(shown, " next={next}").unwrap();
    }
    if value.client_version != TransactionVersion::V0 {
        write!(shown, " version={}", value.client_version.level()).unwrap();
    }
    if value.started_ms != -1 {
        write!(shown, " started={}", value.started_ms).unwrap();
    }
    if !value.partitions.is_empty() {
        write!(shown, " in={}", show_partitions(&value.partitions)).unwrap();
    }
    shown
}

fn show_timer(input: &TransactionInput) -> String {
    match input {
        TransactionInput::Timer(TimerKey::Timeouts) => "timeouts".to_owned(),
        TransactionInput::Timer(TimerKey::Expiry) => "expiry".to_owned(),
        TransactionInput::Timer(TimerKey::Markers { transactional_id }) => {
            format!("markers {transactional_id}")
        }
        TransactionInput::Timer(TimerKey::Addition { transactional_id }) => {
            format!("addition {transactional_id}")
        }
        other => panic!("{other:?} isn't a timer"),
    }
}
