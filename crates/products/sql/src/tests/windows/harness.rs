//! Makes events in disorder, and runs a query over them: as a view, or as a batch.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::sql::sqlparser::ast;
use mainstem_client::Record;
use mainstem_dialect::computed::parse;
use mainstem_dialect::meaning::Edition;
use mainstem_jobs::{Clock, JobState};
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::TopicSchema;
use mainstem_stdx::SeededRng;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;
use mainstem_views::body::ViewBody;
use mainstem_views::decode::RowDecoder;

use crate::plan;
use crate::plan::Rules;
use crate::tests::threads;

/// `seen` is the watermark of the partition before the event, so a batch query can tell which rows are late.
pub(super) const TOPICS: &str = "
    CREATE SOURCE o (id BIGINT, k BIGINT, v BIGINT, ts TIMESTAMP, seen TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '5' SECOND);
    CREATE TABLE t (k BIGINT PRIMARY KEY, name TEXT, since TIMESTAMP);
";
/// The time of the events that close all windows, in milliseconds. Their ids are negative.
pub(super) const END: i64 = 3_600_000;

pub(super) fn topics() -> BTreeMap<String, TopicSchema> {
    let topics = parse(TOPICS)
        .unwrap()
        .into_iter()
        .map(|parsed| match parsed.statement {
            Statement::CreateTopic { name, schema } => (name.text, schema),
            other => panic!("{other:?}"),
        });
    topics.collect()
}

/// Fills in the placeholders of a query. `more` extends `{open}`.
pub(super) fn filled(sql: &str, more: &str) -> String {
    sql.replace("{tumble}", "TUMBLE(o, ts, INTERVAL '10' SECOND)")
        .replace(
            "{hop}",
            "HOP(o, ts, INTERVAL '4' SECOND, INTERVAL '12' SECOND)",
        )
        .replace("{open}", &format!("id >= 0 {more}"))
}

pub(super) fn query(sql: &str, more: &str) -> Result<Box<ast::Query>, SqlError> {
    match parse(&filled(sql, more))?.remove(0).statement {
        Statement::Query(query) => Ok(query),
        other => panic!("{other:?}"),
    }
}

pub(super) fn record(topic: &str, partition: i32, offset: i64, value: String) -> Record {
    Record {
        topic: topic.into(),
        partition,
        offset,
        growths: 0,
        timestamp: 0,
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
    }
}

pub(super) fn event(id: i64, partition: i32, ts: i64) -> Record {
    record(
        "o",
        partition,
        id,
        format!(r#"{{"id":{id},"ts":{ts},"seen":0}}"#),
    )
}

pub(super) fn names() -> [Record; 2] {
    [0, 1].map(|k| record("t", 0, k, format!(r#"{{"k":{k},"name":"n{k}"}}"#)))
}

/// One event a second, with up to 20 s of disorder.
pub(super) fn events(rng: &mut SeededRng, partitions: i32) -> Vec<Record> {
    let mut watermarks = BTreeMap::new();
    let events = (0..70).map(|id| {
        let partition = rng.below(partitions as u32) as i32;
        let ts = 1000 * (id + i64::from(rng.below(20)));
        let [k, v] = [(); 2].map(|()| ["null", "0", "1", "2"][rng.below(4) as usize]);
        let seen = watermarks.entry(partition).or_insert(0);
        let value = format!(r#"{{"id":{id},"k":{k},"v":{v},"ts":{ts},"seen":{seen}}}"#);
        *seen = (ts - 5000).max(*seen);
        record("o", partition, id, value)
    });
    events
        .chain((0..partitions).map(|partition| event(-1 - i64::from(partition), partition, END)))
        .collect()
}

/// The rows that records add up to, sorted.
pub(super) fn rows(records: &[Record]) -> Vec<String> {
    let keyed = records
        .iter()
        .enumerate()
        .map(|(at, record)| (record.key.as_ref().ok_or(at), &record.value));
    let values = keyed.collect::<BTreeMap<_, _>>().into_values().flatten();
    let mut rows: Vec<String> = values
        .map(|value| String::from_utf8_lossy(value).into())
        .collect();
    rows.sort();
    rows
}

pub(super) fn batch_answer(sql: &str, events: &[Record]) -> Vec<String> {
    let context = mainstem_dialect::planner::planner();
    for (name, records) in [("o", events), ("t", &names())] {
        let mut decoder = RowDecoder::declared(topics()[name].clone());
        for record in records {
            decoder.push(record).unwrap();
        }
        context
            .register_batch(name, decoder.finish().unwrap().rows)
            .unwrap();
    }
    let query = query(sql, "AND window_end > seen").unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let answer = runtime.block_on(async {
        mainstem_dialect::planner::frame(&context, &query)
            .await?
            .collect()
            .await
    });
    let mut rows = Vec::new();
    for batch in answer.expect(sql) {
        let cells = Cells::new(&batch).unwrap();
        rows.extend((0..batch.num_rows()).map(|row| cells.json(row).unwrap()));
    }
    rows.sort();
    rows
}

/// A view with its state and everything that it wrote.
pub(super) struct Running {
    pub(super) body: ViewBody,
    pub(super) schema: TopicSchema,
    pub(super) written: Vec<Record>,
    /// The ids of late events.
    pub(super) late: BTreeSet<i64>,
    /// Bytes that a step may write.
    pub(super) room: usize,
    state: JobState,
    pub(super) clock: Clock,
}

impl Running {
    pub(super) fn new(sql: &str, topics: &BTreeMap<String, TopicSchema>) -> Self {
        Self::with_ttl(sql, topics, None)
    }

    pub(super) fn with_ttl(
        sql: &str,
        topics: &BTreeMap<String, TopicSchema>,
        ttl: Option<i64>,
    ) -> Self {
        let rules = Rules {
            ttl,
            ..Edition::PostgreSql.into()
        };
        Self::by(sql, topics, rules)
    }

    /// Plans as for a stored view of an earlier release in even turns, and as for a new view in odd ones.
    pub(super) fn in_turn(sql: &str, turn: u64) -> Self {
        let edition = [Edition::PostgreSql, Edition::Incremental][turn as usize % 2];
        Self::by(sql, &topics(), edition.into())
    }

    /// Plans as for a new view.
    pub(super) fn correcting(sql: &str) -> Self {
        Self::by(sql, &topics(), Edition::Correcting.into())
    }

    fn by(sql: &str, topics: &BTreeMap<String, TopicSchema>, rules: Rules) -> Self {
        let (body, schema) =
            plan::view_by(&query(sql, "").expect(sql), topics, "v", rules).expect(sql);
        let mut clock = Clock::at(0);
        if topics.contains_key("o") {
            (0..2).for_each(|partition| clock.add(("o".into(), partition)));
        }
        Self {
            body,
            schema,
            written: Vec::new(),
            late: BTreeSet::new(),
            room: 1 << 20,
            state: JobState::default(),
            clock,
        }
    }

    /// Runs a step, and those that it asks for. Returns their number.
    pub(super) fn step(&mut self, records: &[Record]) -> usize {
        let [_, output] = threads::step(
            &mut self.body,
            records,
            &mut self.clock,
            &mut self.state,
            self.room,
        );
        assert_eq!(output.rejected(), []);
        self.late
            .extend(output.late().iter().map(|record| record.offset));
        self.written.extend(output.records().map(|written| Record {
            key: written.key.map(|it| it.to_vec().into()),
            value: written.value.map(|it| it.to_vec().into()),
            ..record("v", 0, 0, String::new())
        }));
        match output.asks_for_step() {
            true => 1 + self.step(&[]),
            false => 1,
        }
    }

    pub(super) fn entries(&self) -> usize {
        self.state.scan(&[]).count()
    }

    /// True if the result has a watermark, and its records are in that order.
    pub(super) fn is_in_time_order(&self) -> bool {
        self.schema.watermark.is_some_and(|watermark| {
            self.written.iter().is_sorted_by_key(|record| {
                let row: serde_json::Value =
                    serde_json::from_slice(record.value.as_ref().unwrap()).unwrap();
                row[&self.schema.columns[watermark.column].name].to_string()
            })
        })
    }
}
