//! Tests batches: round trips, damage and rewriting.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::ErrorCode;
use crate::compress::Codec;

type Row = (
    i64,
    Option<Vec<u8>>,
    Option<Vec<u8>>,
    Vec<(Vec<u8>, Option<Vec<u8>>)>,
);

fn build(options: BatchOptions, rows: &[Row]) -> Bytes {
    let mut builder = BatchBuilder::new(options);
    for (timestamp, key, value, headers) in rows {
        let headers: Vec<_> = headers
            .iter()
            .map(|(key, value)| (key.as_slice(), value.as_deref()))
            .collect();
        builder.append(*timestamp, key.as_deref(), value.as_deref(), &headers);
    }
    builder.build().unwrap()
}

fn read(batch: &Bytes) -> Vec<Row> {
    let header = BatchHeader::parse(batch).unwrap();
    header.check_crc(batch).unwrap();
    let unpacked = records(&header, batch, 1 << 20).unwrap();
    let owned = |slice: Option<&[u8]>| slice.map(<[u8]>::to_vec);
    unpacked
        .iter()
        .map(|record| {
            let record = record.unwrap();
            let headers = record
                .headers
                .iter()
                .map(|h| (h.key.to_vec(), owned(h.value)))
                .collect();
            (
                record.timestamp,
                owned(record.key),
                owned(record.value),
                headers,
            )
        })
        .collect()
}

fn three() -> Vec<Row> {
    vec![
        (1_000, Some(b"k1".to_vec()), Some(b"v1".to_vec()), vec![]),
        (
            900,
            None,
            Some(vec![7; 300]),
            vec![(b"h".to_vec(), None), (b"".to_vec(), Some(b"x".to_vec()))],
        ),
        (1_200, Some(b"k3".to_vec()), None, vec![]),
    ]
}

proptest! {
    #[test]
    fn batches_round_trip(
        rows in prop::collection::vec(
            (0..i64::from(u32::MAX), any::<Option<Vec<u8>>>(), any::<Option<Vec<u8>>>(),
             prop::collection::vec((any::<Vec<u8>>(), any::<Option<Vec<u8>>>()), 0..3)),
            1..20),
        codec in prop::sample::select(Codec::ALL.to_vec()),
    ) {
        let batch = build(BatchOptions { codec, base_offset: 17, ..BatchOptions::default() }, &rows);
        prop_assert_eq!(read(&batch), rows);
    }

    #[test]
    fn hostile_payloads_never_panic(payload in prop::collection::vec(any::<u8>(), 0..200), count in any::<i32>()) {
        let mut bytes = build(BatchOptions::default(), &three()).to_vec();
        bytes.truncate(HEADER_BYTES);
        bytes.extend_from_slice(&payload);
        let length = i32::try_from(bytes.len() - LOG_OVERHEAD_BYTES).unwrap();
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[57..61].copy_from_slice(&count.to_be_bytes());
        let bytes = Bytes::from(bytes);
        let header = BatchHeader::parse(&bytes).unwrap();
        for record in records(&header, &bytes, 1 << 20).unwrap().iter() {
            if record.is_err() { break; }
        }
    }
}

#[test]
fn any_flipped_byte_from_the_magic_on_is_detected() {
    let batch = build(BatchOptions::default(), &three());
    for at in 16..batch.len() {
        let mut changed = batch.to_vec();
        changed[at] ^= 1;
        assert!(check_produced(&changed).is_err(), "byte {at}");
    }
}

#[test]
fn a_cut_batch_is_rejected() {
    let batch = build(BatchOptions::default(), &three());
    for end in 0..batch.len() {
        assert!(check_produced(&batch[..end]).is_err(), "cut at {end}");
    }
    assert!(check_produced(&batch).is_ok());
}

#[test]
fn patching_offset_and_epoch_keeps_the_crc() {
    let mut batch = build(BatchOptions::default(), &three()).to_vec();
    patch_base_offset(&mut batch, 4_711);
    patch_leader_epoch(&mut batch, 3);
    let header = BatchHeader::parse(&batch).unwrap();
    header.check_crc(&batch).unwrap();
    assert_eq!(
        (
            header.base_offset,
            header.last_offset(),
            header.next_offset()
        ),
        (4_711, 4_713, 4_714)
    );
    assert_eq!(header.leader_epoch, 3);
    assert_eq!(header.max_timestamp, 1_200);
}

#[test]
fn append_time_applies_to_every_record() {
    let mut batch = build(BatchOptions::default(), &three()).to_vec();
    let header = BatchHeader::parse(&batch).unwrap();
    patch_append_time(&mut batch, &header, 5_000);
    let rows = read(&Bytes::from(batch));
    assert!(rows.iter().all(|row| row.0 == 5_000));
}

#[test]
fn recompressing_keeps_the_producer_fields() {
    let options = BatchOptions {
        producer_id: 9,
        producer_epoch: 1,
        base_sequence: 40,
        ..BatchOptions::default()
    };
    let batch = build(options, &three());
    let header = BatchHeader::parse(&batch).unwrap();
    for codec in Codec::ALL {
        let other = recompress(&header, &batch, codec, None, 1 << 20).unwrap();
        let changed = check_produced(&other).unwrap();
        assert_eq!(changed.attributes.codec().unwrap(), codec);
        assert_eq!(
            (
                changed.producer_id,
                changed.producer_epoch,
                changed.base_sequence
            ),
            (9, 1, 40)
        );
        assert_eq!(read(&other), three());
    }
}

#[test]
fn retained_records_keep_everything_but_the_base_timestamp() {
    for codec in Codec::ALL {
        let options = BatchOptions {
            codec,
            base_offset: 70,
            leader_epoch: 4,
            producer_id: 9,
            producer_epoch: 1,
            base_sequence: 40,
            transactional: true,
            ..BatchOptions::default()
        };
        let batch = build(options, &three());
        let header = BatchHeader::parse(&batch).unwrap();
        let unpacked = records(&header, &batch, 1 << 20).unwrap();
        let all: Vec<_> = unpacked.iter().map(Result::unwrap).collect();
        let check = |kept: &[usize], horizon: Option<i64>| {
            let wanted: Vec<_> = kept.iter().map(|at| all[*at]).collect();
            let other = retain_records(&header, &wanted, horizon).unwrap();
            let changed = BatchHeader::parse(&other).unwrap();
            changed.check_crc(&other).unwrap();
            assert_eq!(changed.delete_horizon_ms(), horizon);
            let found = records(&changed, &other, 1 << 20).unwrap();
            let found: Vec<_> = found.iter().map(Result::unwrap).collect();
            assert_eq!(found, wanted, "{kept:?} {codec}");
            let same = |header: &BatchHeader| {
                let attributes = header.attributes;
                let flags = (attributes.is_transactional(), attributes.is_control());
                let producer = (header.producer_id, header.producer_epoch);
                let sequences = (header.base_sequence, header.last_sequence());
                let offsets = (header.base_offset, header.next_offset());
                (flags, producer, sequences, offsets, header.leader_epoch)
            };
            assert_eq!(same(&changed), same(&header));
            (changed.max_timestamp, other.len())
        };
        assert_eq!(check(&[0, 1, 2], None).0, 1_200);
        assert_eq!(check(&[0, 1], Some(9_999)).0, 1_000);
        assert_eq!(check(&[2], Some(5)).0, 1_200);
        // A bare header keeps the highest timestamp, because producers expire by it.
        assert_eq!(check(&[], None), (1_200, HEADER_BYTES));
    }
}

/// Changes a header field and fixes the CRC, as a hostile client would.
fn forged(at: usize, bytes: &[u8]) -> Vec<u8> {
    let mut batch = build(BatchOptions::default(), &three()).to_vec();
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    mend(&mut batch);
    batch
}

fn mend(batch: &mut [u8]) {
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
}

#[test]
fn rejections_have_kafkas_error_codes() {
    let check = |at: usize, bytes: &[u8], code: ErrorCode| {
        assert_eq!(
            check_produced(&forged(at, bytes)).unwrap_err().code(),
            code,
            "byte {at}"
        );
    };
    check(16, &[0], ErrorCode::InvalidRecord); // old formats
    check(16, &[1], ErrorCode::InvalidRecord);
    check(16, &[3], ErrorCode::CorruptMessage); // unknown formats
    check(16, &[0xff], ErrorCode::CorruptMessage);
    check(0, &5i64.to_be_bytes(), ErrorCode::InvalidRecord); // base offset
    check(0, &(-5i64).to_be_bytes(), ErrorCode::InvalidRecord);
    check(21, &[0, 1 << 5], ErrorCode::InvalidRecord); // control
    check(21, &[0, 5], ErrorCode::UnsupportedCompressionType);
    check(21, &[0, 1 << 4], ErrorCode::InvalidRecord); // transactional without a producer
    check(23, &5i32.to_be_bytes(), ErrorCode::InvalidRecord); // last offset delta
    check(57, &0i32.to_be_bytes(), ErrorCode::InvalidRecord); // count
    check(57, &i32::MIN.to_be_bytes(), ErrorCode::InvalidRecord);
    check(43, &7i64.to_be_bytes(), ErrorCode::InvalidRecord); // producer id without epoch and sequence
    for length in [0, -1, 13, 48, i32::MIN] {
        check(8, &length.to_be_bytes(), ErrorCode::CorruptMessage); // shorter than any batch
    }
    check(8, &i32::MAX.to_be_bytes(), ErrorCode::InvalidRecord); // longer than the data
}

#[test]
fn fields_without_meaning_are_not_checked() {
    // Without a producer id, kafkajs sends epoch 0 and sequence 0, sarama epoch -1 and sequence 0.
    for (epoch, sequence) in [(0i16, 0i32), (-1, 0), (4, -1), (-1, -5)] {
        let mut batch = forged(51, &epoch.to_be_bytes());
        batch[53..57].copy_from_slice(&sequence.to_be_bytes());
        mend(&mut batch);
        assert!(check_produced(&batch).is_ok(), "{epoch} {sequence}");
    }
    // Unknown attribute bits, and a leader epoch, which the leader overwrites anyway.
    assert!(check_produced(&forged(21, &[0, 0x80])).is_ok());
    assert!(check_produced(&forged(12, &7i32.to_be_bytes())).is_ok());
}

#[test]
fn a_compacted_topic_needs_keys() {
    let batch = build(BatchOptions::default(), &three());
    let header = BatchHeader::parse(&batch).unwrap();
    let rules = RecordRules {
        needs_keys: true,
        timestamps: None,
    };
    let Err(BatchRejection::Records(bad)) = check_records(&header, &batch, &rules, 1 << 20) else {
        panic!("a record without a key passed");
    };
    let fault = RecordFault::NoKey;
    assert_eq!(bad.first, [BadRecord { index: 1, fault }]);
}

#[test]
fn control_records_have_their_type() {
    let batch = control_batch(
        BatchOptions::default(),
        ControlKind::Commit,
        1,
        &[0, 0, 0, 0, 0, 9],
    )
    .unwrap();
    let header = BatchHeader::parse(&batch).unwrap();
    assert!(header.attributes.is_control());
    let unpacked = records(&header, &batch, 100).unwrap();
    assert_eq!(
        control_kind(&unpacked.iter().next().unwrap().unwrap()),
        Some(ControlKind::Commit)
    );
}

#[test]
fn sequences_wrap() {
    let mut header = BatchHeader::parse(&build(BatchOptions::default(), &three())).unwrap();
    assert_eq!(header.last_sequence(), NO_SEQUENCE);
    header.base_sequence = i32::MAX - 1;
    assert_eq!(header.last_sequence(), 0);
}

#[test]
fn bytes_split_into_batches_and_a_torn_end_is_an_error() {
    let one = build(BatchOptions::default(), &three());
    let mut run = one.to_vec();
    run.extend_from_slice(&one);
    run.extend_from_slice(&one[..70]);
    let found: Vec<_> = batches(&Bytes::from(run)).collect();
    assert_eq!(found.len(), 3);
    assert!(found[0].is_ok() && found[1].is_ok());
    assert_eq!(
        found[2],
        Err(BatchError::Truncated {
            needed: one.len(),
            found: 70
        })
    );
}

#[test]
fn an_incomplete_second_batch_is_dropped() {
    let one = build(BatchOptions::default(), &three());
    let with = |tail: &[u8]| without_tail(Bytes::from([&one[..], tail].concat()));
    for cut in 0..one.len() {
        assert_eq!(with(&one[..cut]), Ok(one.clone()), "{cut} bytes");
    }
    assert_eq!(with(&one).unwrap().len(), 2 * one.len());
    // An incomplete first batch is kept; other checks reject it.
    for cut in 0..one.len() {
        let cut = one.slice(..cut);
        assert_eq!(without_tail(cut.clone()), Ok(cut));
    }
    let mut tail = one[..20].to_vec();
    tail[16] = 3;
    assert_eq!(with(&tail), Err(BatchError::Magic { magic: 3 }));
    tail[8..12].copy_from_slice(&13_i32.to_be_bytes());
    assert_eq!(with(&tail), Err(BatchError::Length { length: 13 }));
    tail[8..12].copy_from_slice(&i32::MAX.to_be_bytes());
    tail[16] = 2;
    assert_eq!(with(&tail), Ok(one.clone()));
}
