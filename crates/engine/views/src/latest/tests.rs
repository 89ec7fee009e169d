//! Applies many updates to a few keys.

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_dialect::limits::BATCH_ROWS;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{Column, ColumnType, Format, TimestampUnit, TopicSchema};

use super::LatestRows;

fn record(offset: i64, id: i64) -> Record {
    Record {
        topic: "t".into(),
        partition: 0,
        offset,
        growths: 0,
        timestamp: 0,
        key: None,
        value: Some(Bytes::from(format!("{{\"id\":{id}}}"))),
        headers: Vec::new(),
    }
}

fn table() -> LatestRows {
    let column = Column {
        name: "id".to_owned(),
        column_type: ColumnType::BigInt,
        nullable: false,
    };
    let schema = TopicSchema {
        topic: "t".to_owned(),
        format: Format::Json,
        null: None,
        spellings: Default::default(),
        fallbacks: Default::default(),
        computed: Default::default(),
        watermark: None,
        closed: None,
        has_corrections: false,
        numerics: Vec::new(),
        follows: None,
        has_hidden_key: false,
        time_unit: TimestampUnit::Milliseconds,
        columns: vec![column],
        primary_key: vec![0],
    };
    LatestRows::new(&schema, crate::decode::RowDecoder::new(schema.clone())).expect("a table")
}

#[test]
fn a_spilled_table_has_the_same_rows() {
    let disk = mainstem_dialect::memory::for_query()
        .unwrap()
        .disk_manager
        .clone();
    let rows = |spills_at: i64| {
        let mut latest = table();
        for offset in 0..20_000 {
            let mut record = record(offset, offset * offset % 15_013);
            if offset % 7 == 0 {
                record.key = record.value.take();
            }
            assert_eq!(latest.push(&record).unwrap(), Ok(()));
            if offset == spills_at {
                latest.spill(&disk).unwrap();
            }
        }
        assert_eq!(latest.rows.is_empty(), spills_at > 0);
        let mut rows = Vec::new();
        for batch in latest.finish().unwrap() {
            let cells = Cells::new(&batch).unwrap();
            rows.extend((0..batch.num_rows()).map(|row| cells.row(row).unwrap()));
        }
        rows.sort();
        rows
    };
    assert!(rows(11_000) == rows(-1));
}

#[test]
fn memory_grows_with_the_table_and_not_with_its_history() {
    let mut latest = table();
    let updates = i64::try_from(20 * BATCH_ROWS).expect("a small number");
    for offset in 0..updates {
        let pushed = latest.push(&record(offset, offset % 3));
        assert_eq!(pushed.expect("decodes"), Ok(()));
        assert!(latest.batches.len() <= 6, "{}", latest.batches.len());
    }
    let batches = latest.finish().expect("rows");
    let rows = Cells::new(&batches[0]).expect("printable");
    let offsets: Vec<String> = (0..3)
        .map(|row| rows.row(row).expect("printable")[3].clone())
        .collect();
    let last = |back: i64| (updates - back).to_string();
    assert_eq!(offsets, [last(3), last(2), last(1)]);
}
