//! Runs the scenarios of SQL sinks with SQLite.

mod scenarios;

use anyhow::{Result, bail, ensure};
use mainstem_sinks::{Database, RowLayout, SinkError, TableAt, TableCopyJob, TopicTable};
use rusqlite::types::ValueRef;
use scenarios::{Rows, Target, at, at_of, changes, job, orders, partitions, partitions_of};

struct Sqlite(tempfile::TempDir);

impl Target for Sqlite {
    const IS_POSTGRES: bool = false;

    fn open(
        &self,
        table: &str,
        job: TableCopyJob,
        layout: RowLayout,
    ) -> Result<TopicTable, SinkError> {
        let (path, table) = (self.0.path().join("live.db"), table.to_owned());
        Ok(TopicTable::new(
            TableAt::Sqlite { path, table },
            job,
            layout,
        ))
    }

    async fn query(&self, sql: &str) -> Result<Rows> {
        let connection = rusqlite::Connection::open(self.0.path().join("live.db"))?;
        let mut statement = connection.prepare(sql)?;
        let columns = statement.column_count();
        let mut rows = statement.query([])?;
        let mut found = Rows::new();
        while let Some(row) = rows.next()? {
            let cells = (0..columns).map(|at| Ok(text(row.get_ref(at)?)));
            found.push(cells.collect::<Result<_>>()?);
        }
        Ok(found)
    }
}

fn text(value: ValueRef<'_>) -> Option<String> {
    match value {
        ValueRef::Null => None,
        ValueRef::Integer(value) => Some(value.to_string()),
        ValueRef::Real(value) => Some(format!("{value:?}")),
        ValueRef::Text(text) => Some(String::from_utf8_lossy(text).into_owned()),
        ValueRef::Blob(bytes) => {
            let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
            Some("\\x".to_owned() + &digits.collect::<String>())
        }
    }
}

macro_rules! scenarios {
    ($($name:ident),+ $(,)?) => {
        $(#[tokio::test]
        async fn $name() -> Result<()> {
            scenarios::$name(&Sqlite(tempfile::tempdir()?)).await
        })+
    };
}

scenarios!(
    the_last_row_of_a_key_stays,
    rows_without_a_key_are_added,
    a_sink_with_another_name_does_not_repeat_rows,
    rows_of_an_earlier_topic_do_not_stay_unnoticed,
    a_changed_type_changes_no_value,
    a_dropped_table_is_named,
    an_old_worker_writes_nothing,
    a_recreated_topic_is_detected,
    a_table_gains_the_columns_of_its_source,
    a_column_that_would_round_is_refused,
    many_bad_rows_do_not_stop_the_sink,
    values_are_exact,
);

#[tokio::test]
async fn a_refill_keeps_the_rows_of_another_sink() -> Result<()> {
    let target = Sqlite(tempfile::tempdir()?);
    for (id, name) in [(1, "eu"), (2, "us")] {
        let (topic, topic_id) = (name.to_owned(), name.to_owned());
        let own = TableCopyJob {
            topic,
            topic_id,
            ..job(name)
        };
        let mut sink = target.open("t", own.clone(), orders(&[0]))?;
        sink.claim(&partitions_of(&own)).await?;
        sink.commit(&changes(&[(id, Some(name))]), &at_of(&own, 1))
            .await?;
    }
    let refill = TableCopyJob {
        topic: "eu".to_owned(),
        topic_id: "b".to_owned(),
        refills: true,
        ..job("eu")
    };
    let claimed = target
        .open("t", refill.clone(), orders(&[0]))?
        .claim(&partitions_of(&refill))
        .await;
    let error = claimed.expect_err("shared").to_string();
    ensure!(error.contains("because sink us has copied"), "{error}");
    ensure!(target.query("SELECT * FROM t").await?.len() == 2);
    Ok(())
}

#[tokio::test]
async fn a_refill_keeps_the_rows_if_the_table_refuses_every_new_one() -> Result<()> {
    let target = Sqlite(tempfile::tempdir()?);
    let create = "CREATE TABLE t (id BIGINT PRIMARY KEY, status TEXT CHECK (status <> 'bad'))";
    target.query(create).await?;
    let mut sink = target.open("t", job("t"), orders(&[0]))?;
    sink.claim(&partitions()).await?;
    sink.commit(&changes(&[(1, Some("good"))]), &at(1)).await?;
    let refill = TableCopyJob {
        topic_id: "b".to_owned(),
        refills: true,
        ..job("t")
    };
    let mut sink = target.open("t", refill.clone(), orders(&[0]))?;
    for (rows, is_emptied, fails) in [
        (&[(1, Some("bad")), (2, Some("good"))][..], false, false),
        (&[(1, Some("bad")), (2, Some("bad"))], false, true),
        (&[(1, Some("bad"))], true, false),
    ] {
        ensure!(target.query("SELECT * FROM t").await?.len() == 1);
        if is_emptied {
            target.query("DELETE FROM t").await?;
        }
        sink.claim(&partitions_of(&refill)).await?;
        let error = sink
            .commit(&changes(rows), &at_of(&refill, 2))
            .await
            .expect_err("bad");
        ensure!(
            error.to_string().contains("wasn't emptied") == fails,
            "{error}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_key_that_merges_texts_gets_a_warning() -> Result<()> {
    for (key, warns) in [
        ("TEXT PRIMARY KEY", false),
        ("CHAR(3) PRIMARY KEY", false),
        ("TEXT COLLATE NOCASE PRIMARY KEY", true),
        ("TEXT, UNIQUE (status COLLATE RTRIM)", true),
        ("NUMERIC PRIMARY KEY", true),
    ] {
        let target = Sqlite(tempfile::tempdir()?);
        target
            .query(&format!("CREATE TABLE t (id BIGINT, status {key})"))
            .await?;
        let mut sink = target.open("t", job("t"), orders(&[1]))?;
        sink.claim(&partitions()).await?;
        let warning = sink.warning().unwrap_or_default();
        ensure!(
            warning.contains("may share a row") == warns,
            "{key}: {warning}"
        );
    }
    Ok(())
}

/// The status of some rows breaks a constraint.
#[tokio::test]
async fn refused_rows_are_named_and_the_others_can_be_stored() -> Result<()> {
    let target = Sqlite(tempfile::tempdir()?);
    let create = "CREATE TABLE picky (id INTEGER PRIMARY KEY, status TEXT CHECK (status <> 'bad'))";
    target.query(create).await?;
    let mut sink = target.open("picky", job("picky"), orders(&[0]))?;
    sink.claim(&partitions()).await?;
    let rows = changes(&[
        (2, Some("ok")),
        (1, Some("bad")),
        (3, None),
        (4, Some("bad")),
    ]);
    let stored = sink.commit(&rows, &at(4)).await;
    let Err(SinkError::Refused { rows }) = stored else {
        bail!("{stored:?}");
    };
    let found: Vec<_> = rows.iter().map(|row| row.row).collect();
    ensure!(found == [1, 3], "{rows:?}");
    let cause = "SQLite: CHECK constraint failed: status <> 'bad'";
    ensure!(rows[0].cause == cause, "{rows:?}");
    ensure!(target.query("SELECT * FROM picky").await?.is_empty());
    sink.commit(&changes(&[(2, Some("ok"))]), &at(4)).await?;
    Ok(())
}

#[tokio::test]
async fn a_column_that_nothing_fills_is_named() -> Result<()> {
    let target = Sqlite(tempfile::tempdir()?);
    let create = "CREATE TABLE wide (id INTEGER PRIMARY KEY, shop TEXT NOT NULL, at TEXT NOT NULL DEFAULT '')";
    target.query(create).await?;
    let claimed = target
        .open("wide", job("wide"), orders(&[0]))?
        .claim(&partitions())
        .await;
    ensure!(
        matches!(&claimed, Err(SinkError::Required { column, .. }) if column == "shop"),
        "{claimed:?}"
    );
    Ok(())
}

/// Statements on a table of positions, and the error after them.
const UNREADABLE: [(&str, &str); 4] = [
    (
        "ALTER TABLE ? ADD version INT DEFAULT 2",
        "have format version 2",
    ),
    ("UPDATE ? SET next_offset = '4:1'", "can't be read"),
    (
        "UPDATE ? SET partition = 'x' WHERE partition = 0",
        "a partition isn't a valid number",
    ),
    (
        "UPDATE ? SET partition = 1 << 40 WHERE partition = 0",
        "a partition isn't a valid number",
    ),
];

/// The sink `copy` of release 0.5 has written one row to an empty table.
async fn of_release_5() -> Result<Sqlite> {
    let target = Sqlite(tempfile::tempdir()?);
    for statement in [
        "CREATE TABLE mainstem_jobs (job TEXT PRIMARY KEY, topic TEXT NOT NULL, topic_id TEXT NOT NULL, epoch BIGINT NOT NULL)",
        "CREATE TABLE mainstem_positions (job TEXT NOT NULL, partition INTEGER NOT NULL, next_offset BIGINT NOT NULL, PRIMARY KEY (job, partition))",
        "INSERT INTO mainstem_jobs VALUES ('copy/copy', 't', 'a', 3)",
        "INSERT INTO mainstem_positions VALUES ('copy/copy', -1, 0), ('copy/copy', 0, 4)",
        "CREATE TABLE copy (id INTEGER, status TEXT)",
        "INSERT INTO copy VALUES (1, 'a')",
    ] {
        target.query(statement).await?;
    }
    Ok(target)
}

#[tokio::test]
async fn the_positions_of_release_5_move_with_the_first_claim() -> Result<()> {
    let target = of_release_5().await?;
    let mut sink = target.open("copy", job("copy"), orders(&[]))?;
    ensure!(sink.claim(&partitions()).await? == at(4));
    sink.commit(&changes(&[(2, Some("b"))]), &at(5)).await?;
    ensure!(sink.claim(&partitions()).await? == at(5));
    let old = "SELECT topic_id, epoch FROM mainstem_jobs";
    scenarios::check(&target, old, &[("moved", Some("4"))]).await?;
    let was_empty = "SELECT topic_id, epoch FROM mainstem_connector_positions WHERE partition = -1";
    scenarios::check(&target, was_empty, &[("copy", Some("0"))]).await
}

#[tokio::test]
async fn positions_of_release_5_that_cannot_be_read_are_refused() -> Result<()> {
    let in_positions = UNREADABLE.map(|case| ("mainstem_positions", case));
    for (table, (damage, expected)) in [("mainstem_jobs", UNREADABLE[0])]
        .into_iter()
        .chain(in_positions)
    {
        let target = of_release_5().await?;
        let mut sink = target.open("copy", job("copy"), orders(&[]))?;
        target.query(&damage.replace('?', table)).await?;
        let before = target.query("SELECT * FROM mainstem_jobs").await?;
        let error = sink
            .claim(&partitions())
            .await
            .expect_err(damage)
            .to_string();
        ensure!(error.contains(expected) && error.contains(table), "{error}");
        ensure!(target.query("SELECT * FROM mainstem_jobs").await? == before);
    }
    Ok(())
}

#[tokio::test]
async fn positions_of_a_connector_that_cannot_be_read_are_refused() -> Result<()> {
    const TABLE: &str = "mainstem_connector_positions";
    for (damage, expected) in UNREADABLE {
        let target = Sqlite(tempfile::tempdir()?);
        let mut database = Database::sqlite(&target.0.path().join("live.db"), "c").await?;
        database.claim(&partitions()[..1]).await?;
        target.query(&damage.replace('?', TABLE)).await?;
        let all = format!("SELECT * FROM {TABLE}");
        let before = target.query(&all).await?;
        let claimed = database.claim(&partitions()[..1]).await;
        let error = claimed.expect_err(damage).to_string();
        ensure!(error.contains(expected) && error.contains(TABLE), "{error}");
        ensure!(target.query(&all).await? == before);
    }
    Ok(())
}

#[tokio::test]
async fn the_newer_positions_of_another_job_do_not_matter() -> Result<()> {
    let target = Sqlite(tempfile::tempdir()?);
    target
        .open("new", job("new"), orders(&[]))?
        .claim(&partitions())
        .await?;
    target
        .query("ALTER TABLE mainstem_connector_positions ADD version INT")
        .await?;
    target
        .query("UPDATE mainstem_connector_positions SET version = 2")
        .await?;
    target
        .open("old", job("old"), orders(&[]))?
        .claim(&partitions())
        .await?;
    Ok(())
}
