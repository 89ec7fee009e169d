//! The file connectors on real files.

use std::fs;

use mainstem_plugin::{Context, Direction, Files};

use super::*;
use crate::fixtures::{config, origin, record, sink, source, store};

#[tokio::test(start_paused = true)]
async fn a_restart_after_every_byte_yields_each_line_once() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("in");
    let options = format!("topic=t file={}", path.display());
    let text = "é\r\n\nb\rc\nincomplete".as_bytes();
    let (mut lines, mut offsets) = (Vec::new(), Vec::new());
    for length in 0..text.len() {
        let mut task = source(&SOURCE, &options, offsets.clone()).await;
        let batch = task.poll().await.unwrap();
        assert_eq!(task.warning().is_some(), length == 0);
        assert!(batch.records.iter().all(|line| line.timestamp.is_some()));
        lines.extend(batch.records.into_iter().map(|record| record.value.value));
        if !batch.offsets.is_empty() {
            offsets = batch.offsets;
        }
        fs::write(&path, &text[..length]).unwrap();
    }
    assert_eq!(lines, ["é", "", "b", "c"].map(Into::into));
    assert_eq!(offsets[0].offset["position"], 9);

    for (length, expected) in [(3, "is shorter than"), (2 << 20, "is longer than")] {
        fs::write(&path, vec![b'x'; length]).unwrap();
        let mut task = source(&SOURCE, &options, offsets.clone()).await;
        assert!(
            task.poll()
                .await
                .unwrap_err()
                .to_string()
                .contains(expected)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_source_names_what_is_not_utf8() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let options = format!("topic=t file={}", file.path().display());
    for (bytes, name) in [
        (&b"\x1f\x8b\x08\n"[..], "gzip"),
        (b"\xff\xfea\0\n\0", "UTF-16"),
        (b"a\0\n\0", "NUL character"),
    ] {
        fs::write(&file, bytes).unwrap();
        let mut task = source(&SOURCE, &options, Vec::new()).await;
        let refused = task.poll().await.unwrap_err().to_string();
        assert!(refused.contains(name), "{refused}");
    }
    fs::write(&file, b"\xef\xbb\xbfa\n\xe4\n").unwrap();
    let mut task = source(&SOURCE, &options, Vec::new()).await;
    let records = task.poll().await.unwrap().records;
    assert_eq!(records[0].value.value, "a".into());
    let warning = task.warning().unwrap();
    assert!(warning.starts_with("the line at byte 5 "), "{warning}");
}

#[tokio::test(start_paused = true)]
async fn the_source_refuses_a_file_that_becomes_a_link_to_the_outside() {
    let (dir, outside) = (
        tempfile::tempdir().unwrap(),
        tempfile::NamedTempFile::new().unwrap(),
    );
    let path = dir.path().join("in");
    let options = format!("topic=t file={}", path.display());
    let context = Context {
        files: Files::Below(vec![dir.path().to_owned()]),
        ..Context::single("test", config(&SOURCE, &options))
    };
    let Direction::Source(start) = SOURCE.direction else {
        panic!("not a source")
    };
    let mut task = start(context, Vec::new()).await.unwrap();
    assert!(task.poll().await.unwrap().records.is_empty());
    fs::write(&outside, "private\n").unwrap();
    std::os::unix::fs::symlink(outside.path(), &path).unwrap();
    let refused = task.poll().await.unwrap_err().to_string();
    assert!(refused.contains("may not use"), "{refused}");
}

#[tokio::test]
async fn the_sink_ends_a_torn_line_and_prints_like_java() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "torn").unwrap();
    let mut task = sink(&SINK, &format!("file={}", file.path().display())).await;
    for value in [r#""a""#, "null", r#"{"a":[1,2.0],"b":true}"#] {
        task.put(origin(0), record("null", value)).unwrap();
        task.commit(&[]).await.unwrap();
    }
    assert_eq!(
        fs::read_to_string(&file).unwrap(),
        "torn\na\nnull\n{a=[1, 2.0], b=true}\n"
    );
}

#[tokio::test]
async fn the_sink_follows_its_path() {
    type Change = fn(&Path, &Path) -> io::Result<()>;
    // What happens between the lines 1 and 2, the file afterwards, and whether the sink warns.
    let cases: [(Change, &str, bool); 5] = [
        (|_, _| Ok(()), "1\n2\n", false),
        (|path, other| fs::rename(path, other), "2\n", false),
        (|path, _| fs::write(path, ""), "2\n", false),
        (|path, _| fs::remove_file(path), "2\n", true),
        (|path, other| fs::rename(other, path), "new\n2\n", true),
    ];
    for (change, expected, warns) in cases {
        let dir = tempfile::tempdir().unwrap();
        let (path, other) = (dir.path().join("out"), dir.path().join("other"));
        fs::write(&other, "new\n").unwrap();
        let mut task = sink(&SINK, &format!("file={}", path.display())).await;
        store(&mut *task, [record("null", "1")]).await.unwrap();
        change(&path, &other).unwrap();
        store(&mut *task, [record("null", "2")]).await.unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), expected);
        assert_eq!(task.warning().is_some(), warns, "{expected}");
    }
}

#[tokio::test]
async fn the_sink_leaves_a_database_alone() {
    let Direction::Sink(start) = SINK.direction else {
        panic!("not a sink")
    };
    for (mode, names) in [("DELETE", &["db"][..]), ("WAL", &["db", "db-wal"])] {
        let dir = tempfile::tempdir().unwrap();
        let options = |name| format!("file={}", dir.path().join(name).display());
        let mut earlier = sink(&SINK, &options("db")).await;
        let database = rusqlite::Connection::open(dir.path().join("db")).unwrap();
        let create = format!("PRAGMA journal_mode = {mode}; CREATE TABLE t (a)");
        database.execute_batch(&create).unwrap();
        let mut errors = vec![store(&mut *earlier, [record("null", "1")]).await.err()];
        for name in names.iter().copied() {
            let context = Context::single("test", config(&SINK, &options(name)));
            errors.push(start(context).await.err());
        }
        for error in errors {
            let error = error.expect(mode).to_string();
            assert!(error.contains("part of a SQLite database"), "{error}");
        }
    }
}
