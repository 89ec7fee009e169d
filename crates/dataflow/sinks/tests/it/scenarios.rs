//! What every SQL database must do as a sink. The tests run this with SQLite, and `cargo xtask interop postgres` with PostgreSQL.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float32Array,
    Float64Array, Int16Array, Int32Array, Int64Array, RecordBatch, StringArray,
    Time64MicrosecondArray, TimestampMicrosecondArray, new_null_array,
};
use arrow_schema::{DataType, Field, Schema};
use mainstem_plugin::{Partition, Position};
use mainstem_sinks::{Changes, RowLayout, SinkError, TableCopyJob, TopicTable};

/// Cells as text.
pub type Rows = Vec<Vec<Option<String>>>;

/// A database.
pub trait Target {
    const IS_POSTGRES: bool;

    fn open(
        &self,
        table: &str,
        job: TableCopyJob,
        layout: RowLayout,
    ) -> Result<TopicTable, SinkError>;

    /// Runs a statement.
    async fn query(&self, sql: &str) -> Result<Rows>;
}

pub fn job(name: &str) -> TableCopyJob {
    TableCopyJob {
        name: name.to_owned(),
        topic: "t".to_owned(),
        topic_id: "a".to_owned(),
        refills: false,
        narrower: Vec::new(),
        upstream: Vec::new(),
    }
}

pub fn layout(columns: &[(&str, DataType)], primary_key: &[usize]) -> RowLayout {
    let fields = columns.iter();
    let fields = fields.map(|(name, data_type)| Field::new(*name, data_type.clone(), true));
    RowLayout {
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        primary_key: primary_key.to_vec(),
    }
}

/// Rows with an id and a status.
pub fn orders(primary_key: &[usize]) -> RowLayout {
    let columns = [("id", DataType::Int64), ("status", DataType::Utf8)];
    layout(&columns, primary_key)
}

/// Rows for [`orders`]. Without a status, the row is deleted.
pub fn changes(rows: &[(i64, Option<&str>)]) -> Changes {
    let ids = Int64Array::from_iter_values(rows.iter().map(|row| row.0));
    let status: StringArray = rows.iter().map(|row| row.1).collect();
    let deleted = rows.iter().map(|row| Some(row.1.is_none()));
    Changes {
        rows: batch(&orders(&[]), vec![Arc::new(ids), Arc::new(status)]),
        deleted: deleted.collect(),
    }
}

fn batch(layout: &RowLayout, columns: Vec<ArrayRef>) -> RecordBatch {
    RecordBatch::try_new(layout.schema.clone(), columns).expect("the columns of the layout")
}

/// Those of the topic of [`job`].
pub fn partitions() -> [Arc<Partition>; 2] {
    partitions_of(&job(""))
}

pub fn partitions_of(job: &TableCopyJob) -> [Arc<Partition>; 2] {
    [0, 1].map(|index| {
        Arc::new(Partition {
            topic: job.topic.as_str().into(),
            topic_id: job.topic_id.as_str().into(),
            index,
        })
    })
}

/// The positions of the first partitions.
fn positions(offsets: &[i64]) -> Vec<Position> {
    let positions = partitions().into_iter().zip(offsets.iter().copied());
    Vec::from_iter(positions.map(|(partition, next)| Position { partition, next }))
}

pub fn at(offset: i64) -> Vec<Position> {
    at_of(&job(""), offset)
}

pub fn at_of(job: &TableCopyJob, next: i64) -> Vec<Position> {
    let [partition, _] = partitions_of(job);
    vec![Position { partition, next }]
}

/// Compares the first two columns.
pub async fn check(target: &impl Target, sql: &str, wanted: &[(&str, Option<&str>)]) -> Result<()> {
    let found = target.query(sql).await?;
    let wanted = wanted.iter();
    let wanted: Rows = wanted
        .map(|(id, status)| vec![Some((*id).to_owned()), status.map(str::to_owned)])
        .collect();
    ensure!(found == wanted, "{sql}: {found:?} instead of {wanted:?}");
    Ok(())
}

pub async fn the_last_row_of_a_key_stays(target: &impl Target) -> Result<()> {
    let mut sink = target.open("latest", job("latest"), orders(&[0]))?;
    ensure!(sink.claim(&partitions()).await?.is_empty());
    let unique = "CREATE UNIQUE INDEX latest_status ON latest (status)";
    target.query(unique).await?;
    let first = changes(&[
        (2, Some("old")),
        (1, Some("one")),
        (3, Some("gone")),
        (2, None),
        (2, Some("two")),
        (3, None),
    ]);
    sink.commit(&first, &at(6)).await?;
    let read = "SELECT id, status FROM latest ORDER BY id";
    check(target, read, &[("1", Some("one")), ("2", Some("two"))]).await?;

    // The primary key changes from 1 to 9, and the other values stay.
    let renamed = changes(&[(1, None), (9, Some("one"))]);
    let both = positions(&[8, 44]);
    sink.commit(&renamed, &both).await?;
    check(target, read, &[("2", Some("two")), ("9", Some("one"))]).await?;

    // Two rows swap their unique values. Only the order of the log makes that valid.
    let swapped = changes(&[(9, Some("free")), (2, Some("one")), (9, Some("two"))]);
    sink.commit(&swapped, &both).await?;
    check(target, read, &[("2", Some("one")), ("9", Some("two"))]).await?;

    // A commit without rows still moves the positions.
    sink.commit(&changes(&[]), &at(9)).await?;
    let mut next = target.open("latest", job("latest"), orders(&[0]))?;
    let claimed = next.claim(&partitions()).await?;
    ensure!(claimed == positions(&[9, 44]), "{claimed:?}");
    Ok(())
}

pub async fn rows_without_a_key_are_added(target: &impl Target) -> Result<()> {
    let mut sink = target.open("added", job("added"), orders(&[]))?;
    sink.claim(&partitions()).await?;
    let same = changes(&[(1, Some("a")), (1, Some("a"))]);
    sink.commit(&same, &at(2)).await?;
    sink.commit(&same, &at(4)).await?;
    check(
        target,
        "SELECT id, count(*) FROM added GROUP BY id",
        &[("1", Some("4"))],
    )
    .await?;
    let deleted = sink.commit(&changes(&[(1, None)]), &at(5)).await;
    ensure!(matches!(deleted, Err(SinkError::NoKey)), "{deleted:?}");
    Ok(())
}

pub async fn a_sink_with_another_name_does_not_repeat_rows<T: Target>(target: &T) -> Result<()> {
    let elsewhere = TableCopyJob {
        topic: "u".to_owned(),
        topic_id: "b".to_owned(),
        ..job("elsewhere")
    };
    let mut first = target.open("twice", job("first"), orders(&[]))?;
    let other_spelling = if T::IS_POSTGRES {
        "public.twice"
    } else {
        "Twice"
    };
    let mut second = target.open(other_spelling, job("second"), orders(&[]))?;
    let others = partitions_of(&elsewhere);
    let mut elsewhere = target.open("twice", elsewhere, orders(&[]))?;
    elsewhere.claim(&others).await?;
    for sink in [&mut first, &mut second] {
        sink.claim(&partitions()).await?;
    }
    first.commit(&changes(&[(1, Some("a"))]), &at(1)).await?;
    let checked = second.check_first_copy().await;
    let is_refused = matches!(checked, Err(SinkError::CopiedAlready { .. }));
    ensure!(is_refused, "{checked:?}");
    elsewhere.check_first_copy().await?;
    target.query("DELETE FROM twice").await?;
    second.check_first_copy().await?;
    ensure!(first.warning().is_none());
    first.claim(&partitions()).await?;
    ensure!(first.warning().is_some_and(|it| it.contains("was empty")));
    Ok(())
}

pub async fn rows_of_an_earlier_topic_do_not_stay_unnoticed(target: &impl Target) -> Result<()> {
    let mut old = target.open("stale", job("old"), orders(&[0]))?;
    old.claim(&partitions()).await?;
    old.commit(&changes(&[(1, Some("a"))]), &at(1)).await?;
    for (topic_id, is_allowed) in [("a", true), ("b", false)] {
        let job = TableCopyJob {
            topic_id: topic_id.to_owned(),
            ..job(topic_id)
        };
        let mut new = target.open("stale", job.clone(), orders(&[0]))?;
        new.claim(&partitions_of(&job)).await?;
        let checked = new.check_first_copy().await;
        ensure!(checked.is_ok() == is_allowed, "{topic_id}: {checked:?}");
    }
    Ok(())
}

pub async fn a_changed_type_changes_no_value<T: Target>(target: &T) -> Result<()> {
    let mut sink = target.open("retyped", job("retyped"), orders(&[0]))?;
    target
        .query("CREATE TABLE retyped (id BIGINT PRIMARY KEY, status NUMERIC)")
        .await?;
    sink.claim(&partitions()).await?;
    target
        .query("ALTER TABLE retyped DROP COLUMN status")
        .await?;
    let (narrow, value) = match T::IS_POSTGRES {
        true => ("NUMERIC(9,1)", "12.55"),
        false => ("REAL", "9007199254740993"),
    };
    target
        .query(&format!("ALTER TABLE retyped ADD status {narrow}"))
        .await?;
    let row = changes(&[(1, Some(value))]);
    let stored = sink.commit(&row, &at(1)).await;
    ensure!(
        matches!(stored, Err(SinkError::Altered { .. })),
        "{stored:?}"
    );
    sink.claim(&partitions()).await?;
    let stored = sink.commit(&row, &at(1)).await;
    ensure!(
        matches!(stored, Err(SinkError::Refused { .. })),
        "{stored:?}"
    );
    Ok(())
}

pub async fn a_dropped_table_is_named(target: &impl Target) -> Result<()> {
    let mut sink = target.open("gone", job("gone"), orders(&[0]))?;
    sink.claim(&partitions()).await?;
    target.query("DROP TABLE gone").await?;
    let stored = sink.commit(&changes(&[(1, Some("a"))]), &at(1)).await;
    ensure!(
        matches!(stored, Err(SinkError::CopyDropped { .. })),
        "{stored:?}"
    );
    Ok(())
}

pub async fn an_old_worker_writes_nothing(target: &impl Target) -> Result<()> {
    let mut old = target.open("fenced", job("fenced"), orders(&[]))?;
    let mut new = target.open("fenced", job("fenced"), orders(&[]))?;
    old.claim(&partitions()).await?;
    new.claim(&partitions()).await?;
    let row = changes(&[(1, Some("a"))]);
    let late = old.commit(&row, &at(1)).await;
    ensure!(matches!(late, Err(SinkError::Fenced { .. })), "{late:?}");
    new.commit(&row, &at(1)).await?;
    let count = "SELECT id, count(*) FROM fenced GROUP BY id";
    check(target, count, &[("1", Some("1"))]).await?;

    // A dropped table starts again, but the old worker stays fenced.
    target.query("DROP TABLE fenced").await?;
    let mut newest = target.open("fenced", job("fenced"), orders(&[]))?;
    ensure!(newest.claim(&partitions()).await?.is_empty());
    let late = new.commit(&row, &at(2)).await;
    ensure!(matches!(late, Err(SinkError::Fenced { .. })), "{late:?}");
    check(target, count, &[]).await
}

pub async fn a_recreated_topic_is_detected(target: &impl Target) -> Result<()> {
    let mut sink = target.open("replaced", job("replaced"), orders(&[0]))?;
    sink.claim(&partitions()).await?;
    let other = TableCopyJob {
        topic_id: "b".to_owned(),
        ..job("replaced")
    };
    let mut next = target.open("replaced", other.clone(), orders(&[0]))?;
    let claimed = next.claim(&partitions_of(&other)).await;
    ensure!(
        matches!(claimed, Err(SinkError::TopicReplaced { .. })),
        "{claimed:?}"
    );
    // The refused claim hasn't stopped the first worker.
    sink.commit(&changes(&[(1, Some("a"))]), &at(1)).await?;
    target.query("DROP TABLE replaced").await?;
    ensure!(next.claim(&partitions_of(&other)).await?.is_empty());
    next.commit(&changes(&[(1, Some("b"))]), &at_of(&other, 1))
        .await?;
    ensure!(next.claim(&partitions_of(&other)).await? == at_of(&other, 1));
    // A refill fences the old worker, and leaves the old rows until its first commit.
    let last = TableCopyJob {
        topic_id: "c".to_owned(),
        refills: true,
        ..other.clone()
    };
    let mut third = target.open("replaced", last.clone(), orders(&[0]))?;
    ensure!(third.claim(&partitions_of(&last)).await?.is_empty());
    ensure!(
        next.commit(&changes(&[(3, Some("b"))]), &at_of(&other, 2))
            .await
            .is_err()
    );
    let ids = "SELECT id, NULL FROM replaced ORDER BY id";
    check(target, ids, &[("1", None)]).await?;
    ensure!(third.claim(&partitions_of(&last)).await?.is_empty());
    third
        .commit(&changes(&[(2, Some("c"))]), &at_of(&last, 1))
        .await?;
    third
        .commit(&changes(&[(4, Some("c"))]), &at_of(&last, 2))
        .await?;
    ensure!(third.claim(&partitions_of(&last)).await? == at_of(&last, 2));
    check(target, ids, &[("2", None), ("4", None)]).await
}

pub async fn a_column_that_would_round_is_refused(target: &impl Target) -> Result<()> {
    let create = "CREATE TABLE narrow (id BIGINT PRIMARY KEY, amount NUMERIC(20,1))";
    target.query(create).await?;
    let columns = [
        ("id", DataType::Int64),
        ("amount", DataType::Decimal128(20, 2)),
    ];
    let mut sink = target.open("narrow", job("narrow"), layout(&columns, &[0]))?;
    let claimed = sink.claim(&partitions()).await;
    ensure!(
        matches!(claimed, Err(SinkError::Narrow { .. })),
        "{claimed:?}"
    );
    Ok(())
}

pub async fn many_bad_rows_do_not_stop_the_sink(target: &impl Target) -> Result<()> {
    let create = "CREATE TABLE burst (id BIGINT PRIMARY KEY, status TEXT CHECK (status = 'ok'))";
    target.query(create).await?;
    let mut sink = target.open("burst", job("burst"), orders(&[0]))?;
    sink.claim(&partitions()).await?;
    let bad: Vec<_> = (0..150).map(|id| (id, Some("bad"))).collect();
    let stored = sink.commit(&changes(&bad), &at(150)).await;
    let names_all = matches!(&stored, Err(SinkError::Refused { rows }) if rows.len() == 150);
    ensure!(names_all, "{stored:?}");
    sink.commit(&changes(&[(1, Some("ok"))]), &at(151)).await?;
    check(target, "SELECT * FROM burst", &[("1", Some("ok"))]).await
}

pub async fn a_table_gains_the_columns_of_its_source(target: &impl Target) -> Result<()> {
    target
        .query("CREATE TABLE wider (note VARCHAR(20) DEFAULT 'theirs', id BIGINT PRIMARY KEY)")
        .await?;
    let mut sink = target.open("wider", job("wider"), orders(&[0]))?;
    sink.claim(&partitions()).await?;
    sink.commit(&changes(&[(1, Some("a"))]), &at(1)).await?;
    let row = "SELECT status, note FROM wider";
    check(target, row, &[("a", Some("theirs"))]).await?;

    target
        .query("CREATE TABLE foreign_one (status VARCHAR(20))")
        .await?;
    let mut sink = target.open("foreign_one", job("foreign"), orders(&[0]))?;
    let claimed = sink.claim(&partitions()).await;
    ensure!(
        matches!(claimed, Err(SinkError::OtherColumns { .. })),
        "{claimed:?}"
    );

    target
        .query("CREATE TABLE unkeyed (id BIGINT, status VARCHAR(20))")
        .await?;
    let mut sink = target.open("unkeyed", job("unkeyed"), orders(&[0]))?;
    let claimed = sink.claim(&partitions()).await;
    ensure!(claimed.is_err(), "replaced rows without a unique index");
    Ok(())
}

/// The edge values of a type, then how PostgreSQL and SQLite print them.
type Edges = (ArrayRef, Vec<&'static str>, Vec<&'static str>);

/// Values that both print in the same way.
fn same(array: impl Array + 'static, texts: &[&'static str]) -> Edges {
    (Arc::new(array), texts.to_vec(), texts.to_vec())
}

fn numbers() -> Vec<Edges> {
    let decimals = |precision, scale, values: Vec<i128>| {
        let array = Decimal128Array::from(values).with_precision_and_scale(precision, scale);
        array.expect("a valid type")
    };
    let digits = 10_i128.pow(38) - 1;
    let doubles = [
        0.1,
        1e300,
        5e-324,
        f64::NAN,
        f64::INFINITY,
        f64::NEG_INFINITY,
    ];
    vec![
        (
            Arc::new(BooleanArray::from(vec![true, false])),
            vec!["t", "f"],
            vec!["1", "0"],
        ),
        same(Int16Array::from(vec![i16::MIN]), &["-32768"]),
        same(Int32Array::from(vec![i32::MIN]), &["-2147483648"]),
        same(
            Int64Array::from(vec![i64::MIN, (1 << 53) + 1]),
            &["-9223372036854775808", "9007199254740993"],
        ),
        (
            Arc::new(Float32Array::from(vec![0.1, 16_777_216.0])),
            vec!["0.1", "1.6777216e+07"],
            vec!["0.10000000149011612", "16777216.0"],
        ),
        (
            Arc::new(Float64Array::from(doubles.to_vec())),
            vec!["0.1", "1e+300", "5e-324", "NaN", "Infinity", "-Infinity"],
            vec!["0.1", "1e300", "5e-324", "NaN", "inf", "-inf"],
        ),
        (
            Arc::new(decimals(38, 10, vec![digits, -1])),
            vec!["9999999999999999999999999999.9999999999", "-0.0000000001"],
            // The first is a BLOB of its text.
            vec![
                "\\x393939393939393939393939393939393939393939393939393939392e39393939393939393939",
                "-1e-10",
            ],
        ),
        (
            Arc::new(decimals(10, 2, vec![1250, -5])),
            vec!["12.50", "-0.05"],
            vec!["12.5", "-0.05"],
        ),
    ]
}

fn texts_and_times() -> Vec<Edges> {
    let day = |year, month, day| {
        let date = jiff::civil::Date::constant(year, month, day);
        let since = date.since(jiff::civil::Date::constant(1970, 1, 1));
        since.expect("a span of days").get_days()
    };
    let at = |day: i32, micros: i64| i64::from(day) * 86_400_000_000 + micros;
    let texts = ["", "\\N", "NULL", "a\tb\nc\\ '\" é 𝄞 {,}"];
    vec![
        same(StringArray::from(texts.to_vec()), &texts),
        same(
            BinaryArray::from(vec![&b""[..], &b"\0\xff\\"[..]]),
            &["\\x", "\\x00ff5c"],
        ),
        same(
            Date32Array::from(vec![day(2026, 1, 31), day(-43, 3, 15), day(9999, 12, 31)]),
            &["2026-01-31", "0044-03-15 BC", "9999-12-31"],
        ),
        same(
            Time64MicrosecondArray::from(vec![0, 86_399_999_999]),
            &["00:00:00", "23:59:59.999999"],
        ),
        (
            Arc::new(TimestampMicrosecondArray::from(vec![
                -1_000,
                at(day(2026, 1, 31), 1),
                at(day(-43, 3, 15), 0),
            ])),
            vec![
                "1969-12-31 23:59:59.999",
                "2026-01-31 00:00:00.000001",
                "0044-03-15 00:00:00 BC",
            ],
            vec![
                "1969-12-31T23:59:59.999Z",
                "2026-01-31T00:00:00.000001Z",
                "0044-03-15T00:00:00Z BC",
            ],
        ),
    ]
}

pub async fn values_are_exact<T: Target>(target: &T) -> Result<()> {
    let edges = numbers().into_iter().chain(texts_and_times());
    for (case, (values, postgres, sqlite)) in edges.enumerate() {
        let data_type = values.data_type().clone();
        let layout = layout(&[("id", DataType::Int32), ("v", data_type.clone())], &[0]);
        let table = format!("edge{case}");
        let mut sink = target.open(&table, job("edge"), layout.clone())?;
        sink.claim(&partitions()).await?;
        let count = i32::try_from(values.len())?;
        let ids: ArrayRef = Arc::new(Int32Array::from_iter_values(0..count));
        let null: ArrayRef = Arc::new(Int32Array::from(vec![count]));
        let all = [
            batch(&layout, vec![ids, values]),
            batch(&layout, vec![null, new_null_array(&data_type, 1)]),
        ];
        let all = all.map(|rows| Changes {
            deleted: BooleanArray::from(vec![false; rows.num_rows()]),
            rows,
        });
        for changes in &all {
            let stored = sink.commit(changes, &at(1)).await;
            stored.context(data_type.to_string())?;
        }
        let wanted = if T::IS_POSTGRES { postgres } else { sqlite };
        let wanted = wanted.into_iter().map(|text| Some(text.to_owned()));
        let wanted: Rows = wanted.chain([None]).map(|cell| vec![cell]).collect();
        let sql = format!("SELECT v FROM {table} ORDER BY id");
        let found = target.query(&sql).await?;
        ensure!(
            found == wanted,
            "{data_type}: {found:?} instead of {wanted:?}"
        );
    }
    Ok(())
}
