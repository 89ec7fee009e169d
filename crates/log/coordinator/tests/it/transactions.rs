//! Transcripts of the transaction coordinator.
//!
//! Every transcript also runs with producers whose epochs are almost used up. Clients must get the same error codes.

mod driver;
mod machine;
mod walk;

use std::path::PathBuf;

use mainstem_coordinator::transaction::{
    InitRequest, PartitionsRequest, ProducerIdentity, TransactionInput, TransactionSettings,
    TransactionStatus, TransactionVersion,
};
use mainstem_coordinator::{RequestId, Timestamp};
use mainstem_protocol::Str;
use mainstem_stdx::transcript;

use driver::Driver;
use machine::Machine;

/// The transcript's first epochs in the other runs. A producer id has epochs up to 32,766.
const LATE_EPOCHS: std::ops::RangeInclusive<i16> = 32_756..=32_766;

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/transactions/{name}.txt"))
}

fn run(text: &str, first_epoch: i16) -> (String, Vec<Code>) {
    let mut machine = Machine::new(first_epoch);
    let mut codes = Vec::new();
    let came = transcript::run(text, |command| {
        let came = machine.perform(command);
        for line in came.lines().filter(|line| line.starts_with("reply")) {
            codes.push(Code::of(command, line));
        }
        came
    });
    machine.check_replay();
    (came, codes)
}

/// The error code of a reply.
#[derive(Debug, PartialEq)]
struct Code {
    command: String,
    code: String,
}

impl Code {
    fn of(command: &str, reply: &str) -> Self {
        Self {
            command: command.to_owned(),
            code: reply.split(' ').nth(2).unwrap().to_owned(),
        }
    }

    /// True if a client with used up epochs gets this code instead of `usual`. Its old producer id is unknown by then.
    fn stands_for(&self, usual: &Self) -> bool {
        let codes = (usual.code.as_str(), self.code.as_str());
        self == usual || codes == ("PRODUCER_FENCED", "INVALID_PRODUCER_ID_MAPPING")
    }

    /// Apache Kafka can't answer a repeated InitProducerId once the epochs are used up.
    fn is_failed_repeat(&self) -> bool {
        self.command.starts_with("init")
            && self.command.contains("as=")
            && self.code == "UNKNOWN_SERVER_ERROR"
    }
}

fn check(name: &str) {
    let text = std::fs::read_to_string(path(name)).unwrap();
    let (came, codes) = run(&text, 0);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path(name), &came).unwrap();
    } else {
        assert_eq!(
            came, text,
            "{name}: run with UPDATE=1 and look at the difference"
        );
    }
    for first_epoch in LATE_EPOCHS {
        let (late, late_codes) = run(&text, first_epoch);
        for (code, late_code) in codes.iter().zip(&late_codes) {
            if late_code.is_failed_repeat() {
                break; // the client has no producer from here on
            }
            assert!(
                late_code.stands_for(code),
                "{name} from epoch {first_epoch}: {late_code:?} instead of {code:?}\n{late}"
            );
        }
    }
}

macro_rules! transcripts {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            check(stringify!($name));
        }
    )*};
}

transcripts! {
    initializing
    fencing
    adding
    waiting
    ending_without_bump
    ending_with_bump
    last_epochs
    markers
    stuck
    restarts
    timeouts
    expiry
    listing
}

/// True if a transaction with this timeout is still open after 300 years.
fn stays_open(timeout_ms: i32) -> bool {
    let mut driver = Driver::new(TransactionSettings {
        timeout_max_ms: i32::MAX,
        ..TransactionSettings::default()
    });
    driver.load();
    driver.input(TransactionInput::InitProducerId {
        id: RequestId(1),
        request: InitRequest {
            transactional_id: Str::from("a"),
            timeout_ms,
            producer: ProducerIdentity { id: -1, epoch: -1 },
        },
    });
    driver.input(TransactionInput::AddPartitions {
        id: RequestId(2),
        request: PartitionsRequest {
            transactional_id: Str::from("a"),
            producer: ProducerIdentity {
                id: 1_000,
                epoch: 0,
            },
            partitions: vec![(Str::from("orders"), 0)],
        },
        version: TransactionVersion::V2,
        wait_ms: 0,
    });
    driver.now_ms = 300 * 365 * 24 * 3_600_000;
    for timer in driver.shard.due(Timestamp(driver.now_ms)) {
        driver.input(timer);
    }
    driver.shard.state().get("a").unwrap().status == TransactionStatus::Ongoing
}

#[test]
fn the_largest_timeout_means_none() {
    assert!(!stays_open(i32::MAX - 1));
    assert!(stays_open(i32::MAX));
}
