//! Tests what the transaction coordinator is asked, and what the client gets.

use std::cell::RefCell;

use mainstem_storage::LogConfig;

use super::*;
use crate::config::Durability;
use crate::replica::partition::tests::partition;

const BUSY: ErrorCode = ErrorCode::ConcurrentTransactions;

#[test]
fn clients_get_errors_that_they_know() {
    use ErrorCode as E;
    // The error of the coordinator, the version of Produce, and the error for the client.
    let rows = [
        (E::ProducerFenced, 9, E::InvalidProducerEpoch),
        (E::ProducerFenced, 13, E::InvalidProducerEpoch),
        (E::TransactionAbortable, 10, E::InvalidTxnState),
        (E::TransactionAbortable, 11, E::TransactionAbortable),
        (E::CoordinatorLoadInProgress, 9, E::NotEnoughReplicas),
        (E::CoordinatorNotAvailable, 12, E::NotEnoughReplicas),
        (E::NotCoordinator, 13, E::NotEnoughReplicas),
        (BUSY, 11, E::NotEnoughReplicas),
        (BUSY, 12, BUSY),
        (E::InvalidProducerIdMapping, 12, E::InvalidProducerIdMapping),
    ];
    for (error, version, expected) in rows {
        let code = Unverified::new(error, version).code();
        assert_eq!(code, expected, "{error} in version {version}");
    }
}

/// Verifies the first batches of a producer in some partitions.
struct Run {
    version: i16,
    backoff_max: Duration,
    /// The codes that the coordinator returns, one list for each question.
    codes: Vec<Vec<ErrorCode>>,
}

impl Run {
    /// Returns the error codes, and the number of partitions in each question.
    fn verify(&self, partitions: &[Leadership]) -> (Vec<ErrorCode>, Vec<usize>) {
        let terms = Terms {
            transactional_id: Str::from_static("transfers"),
            version: self.version,
            backoff: Duration::ZERO,
            backoff_max: self.backoff_max,
        };
        let batches = partitions.iter().enumerate().map(|(at, partition)| {
            let start = TransactionStart {
                producer_id: 7,
                producer_epoch: 0,
                base_sequence: 0,
                adds_partition: self.version >= ADDS_PARTITIONS,
            };
            Transactional {
                place: (0, at),
                partition: partition.clone(),
                start,
            }
        });
        let batches: Vec<_> = batches.collect();
        let asked = RefCell::new(Vec::new());
        let ask = |question: Question| {
            let mut asked = asked.borrow_mut();
            let codes = self.codes[asked.len()].clone();
            asked.push(question.partitions.len());
            std::future::ready(codes)
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .unwrap();
        let verified = runtime.block_on(verify_batches(&terms, &batches, ask));
        let codes = verified.values().map(|result| match result {
            Ok(_) => ErrorCode::None,
            Err(error) => error.code(),
        });
        (codes.collect(), asked.into_inner())
    }
}

fn partitions() -> [Leadership; 2] {
    [(); 2].map(|()| partition(Durability::PageCache, LogConfig::default()))
}

#[test]
fn one_question_covers_all_partitions() {
    let run = Run {
        version: 11,
        backoff_max: Duration::ZERO,
        codes: vec![vec![ErrorCode::None, ErrorCode::TransactionAbortable]],
    };
    let expected = run.codes[0].clone();
    assert_eq!(run.verify(&partitions()), (expected, vec![2]));
}

#[test]
fn adding_partitions_is_retried_while_the_previous_transaction_ends() {
    let long = Duration::from_secs(3_600);
    let busy = || vec![BUSY; 2];
    let done = || vec![ErrorCode::None; 2];
    // The version, the time limit, what the coordinator returns, and the result.
    let rows = [
        (12, long, vec![busy(), busy(), done()], ErrorCode::None),
        (12, Duration::ZERO, vec![busy()], BUSY),
        (11, long, vec![busy()], ErrorCode::NotEnoughReplicas),
    ];
    for (version, backoff_max, codes, expected) in rows {
        let questions = codes.len();
        let run = Run {
            version,
            backoff_max,
            codes,
        };
        let result = run.verify(&partitions());
        assert_eq!(result, (vec![expected; 2], vec![2; questions]));
    }
}

#[test]
fn nobody_is_asked_if_verification_is_turned_off() {
    let config = LogConfig {
        verify_transactions: false,
        ..LogConfig::default()
    };
    let partitions = [partition(Durability::PageCache, config)];
    // From version 12 on, the coordinator must be asked anyway, because it adds the partition.
    for (version, questions) in [(11, vec![]), (12, vec![1])] {
        let run = Run {
            version,
            backoff_max: Duration::ZERO,
            codes: vec![vec![ErrorCode::None]],
        };
        let expected = (vec![ErrorCode::None], questions);
        assert_eq!(run.verify(&partitions), expected);
    }
}
