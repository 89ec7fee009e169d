//! Tests of the pure parts. `interop/connect/check_binlog.py` has those with servers.

use std::sync::Arc;

use mainstem_plugin::{Config, SourceOffset};
use serde_json::json;

use super::binlog::{Begin, Event, Operation, Place, Rows, Statement};
use super::ddl::{Catalog, Flavor, Server, Session};
use super::error::Loss;
use super::gtid::{Gtid, GtidSet};
use super::history::History;
use super::limits::HELD_BYTES_MAX;
use super::position::{Point, Position};
use super::settings::Settings;
use super::transactions::{Transactions, Work};

const UUID: &str = "00000000-0000-0000-0000-00000000000a";

fn gtids(text: &str) -> Option<GtidSet> {
    GtidSet::parse(&text.replace('U', UUID))
}

#[test]
fn gtid_sets_are_merged_or_refused() {
    for (text, expected) in [
        ("", Some("")),
        ("U:7:1-3:4,\nU:9-12:10", Some("U:1-4:7-7:9-12")),
        ("U:1:3:5:2-4:tag:2", Some("U:1-5,U:tag:2-2")),
        ("7-1-2,0-1-100", Some("0-1-100,7-1-2")),
        ("U:3-1", None),
        ("U:0", None),
        ("U:1-18446744073709551615", None),
        ("U:a'b:1", None),
        ("0-1", None),
    ] {
        let found = gtids(text).map(|set| set.to_string().replace(UUID, "U"));
        assert_eq!(found.as_deref(), expected, "{text}");
    }
}

#[test]
fn a_gtid_set_covers_earlier_ones() {
    for (ours, theirs, expected) in [
        ("U:1-5", "U:2-3:5", true),
        ("U:1-2:4-5", "U:1-5", false),
        ("U:1-5", "U:tag:1", false),
        ("0-1-9,1-1-1", "0-1-9", true),
        ("0-1-9", "0-2-3", false),
        ("0-1-9", "0-1-9,1-1-1", false),
    ] {
        assert_eq!(
            gtids(ours).unwrap().covers(&gtids(theirs).unwrap()),
            expected,
            "{ours} and {theirs}"
        );
    }
}

#[test]
fn only_transactions_of_other_servers_may_still_arrive() {
    for (needed, known, identity, expected) in [
        ("U:1-5", "U:1-6", UUID, "none"),
        ("U:1-5", "U:1-3", UUID, "lost"),
        ("U:1-5", "U:1-3", "other", "U:1-3"),
        ("U:1-5", "", "other", ""),
        ("0-1-9", "0-2-12 0-1-9", "2", "none"),
        ("0-1-9", "0-1-7", "1", "lost"),
        ("0-1-9", "0-2-12 0-1-7", "2", "0-1-7"),
        ("0-1-9,1-2-3", "0-1-7", "2", "lost"),
    ] {
        let known = Vec::from_iter(known.split(' ').filter_map(gtids));
        let found = match gtids(needed).unwrap().loss(&known, identity) {
            None => "none".to_owned(),
            Some(Loss::Lagging(progress)) => progress.replace(UUID, "U"),
            Some(_) => "lost".to_owned(),
        };
        assert_eq!(found, expected, "{needed} on {identity}");
    }
}

#[test]
fn offsets_of_debezium_are_read() {
    for (offset, expected) in [
        (
            json!({"file": "b.1", "pos": 9, "row": 1, "event": 2}),
            Ok(Some(9)),
        ),
        (
            json!({"file": "b.1", "pos": 9, "snapshot": "INITIAL"}),
            Ok(None),
        ),
        (json!({"file": "b.1", "pos": -1}), Err(())),
        (json!({"file": "b.1", "pos": 9, "gtids": "x"}), Err(())),
        (json!({"pos": 9}), Err(())),
    ] {
        let found = Position::from_offset(offset.as_object().unwrap());
        assert_eq!(
            found
                .map(|found| found.map(|at| at.point.pos))
                .map_err(drop),
            expected,
            "{offset}"
        );
    }
}

#[test]
fn a_newer_file_with_an_old_number_shows_a_reset() {
    let point = Point {
        file: "b.5".into(),
        ..Point::default()
    };
    let position = Position {
        point,
        file_created: Some(50),
        ..Position::default()
    };
    for (file, created, expected) in [
        ("b.5", 50, false),
        ("b.4", 40, false),
        ("b.10", 60, false),
        ("a.1", 60, false),
        ("b.5", 60, true),
        ("b.1", 60, true),
    ] {
        assert_eq!(
            position.shows_reset(file, created),
            expected,
            "{file} at {created}"
        );
    }
}

/// A number begins the transaction with that GTID. `+a` is a row, `*a` a huge one. Other words are statements.
fn event(word: &str) -> Event {
    if let Ok(number) = word.parse() {
        let gtid = Some(Gtid::Mariadb {
            domain: 0,
            server: 1,
            number,
        });
        return Event::Begin(Begin {
            gtid,
            is_single: true,
            ..Begin::default()
        });
    }
    let images = match word.as_bytes() {
        [b'+', rows @ ..] => rows.to_vec(),
        [b'*', row] => vec![*row; HELD_BYTES_MAX],
        b"prepare" => return Event::Prepare,
        text => {
            return Event::Statement(Statement {
                text: text.to_vec(),
                ..Statement::default()
            });
        }
    };
    Event::Rows(Rows {
        table: Arc::default(),
        operation: Operation::Insert,
        is_whole: true,
        images,
        query: None,
    })
}

/// Returns a letter for each change, and every position with the number of changes before it.
fn play(script: &str, from: &Position) -> (String, Vec<(usize, Position)>) {
    let mut transactions =
        Transactions::new(Position::from_offset(&from.to_offset()).unwrap().unwrap());
    let (mut letters, mut positions) = (String::new(), Vec::new());
    for (word, end) in script.split(", ").zip(1..).skip(from.start().pos as usize) {
        transactions
            .accept(
                event(word),
                Place {
                    end,
                    ..Place::default()
                },
            )
            .unwrap();
        while let Some(step) = transactions.next_step() {
            letters.push(match step.work {
                Work::Rows(rows) => rows.images[step.done].into(),
                Work::Statement(_) => 'S',
                Work::Gap(_) => '!',
            });
            positions.push((letters.len(), transactions.position().clone()));
        }
        positions.push((letters.len(), transactions.position().clone()));
    }
    (letters, positions)
}

fn beginning(gtids: Option<GtidSet>) -> Position {
    Position {
        point: Point {
            file: "b.1".into(),
            pos: 0,
            gtids,
        },
        ..Position::default()
    }
}

#[test]
fn committed_changes_come_once_from_any_position() {
    for (script, expected) in [
        (
            "1, BEGIN, +a, +b, COMMIT, 2, DROP TABLE t, 3, BEGIN, +c, COMMIT",
            "abSc",
        ),
        (
            "1, CREATE TABLE t (a int) START TRANSACTION, +a, +b, COMMIT",
            "Sab",
        ),
        (
            "1, BEGIN, +a, ROLLBACK, 2, BEGIN, +b, SAVEPOINT s, +c, ROLLBACK TO S, +d, COMMIT",
            "bd",
        ),
        (
            "1, BEGIN, +a, *b, SAVEPOINT s, +c, ROLLBACK TO s, +d, COMMIT",
            "abd",
        ),
        (
            "1, BEGIN, SAVEPOINT s, *a, +b, ROLLBACK TO s, +c, COMMIT",
            "a!c",
        ),
        (
            "1, BEGIN, +a, SAVEPOINT `é`, +b, ROLLBACK TO `É`, +c, COMMIT",
            "ac",
        ),
        (
            "1, BEGIN, +a, SAVEPOINT s, +b, ROLLBACK TO \"S\", +c, COMMIT",
            "ac",
        ),
        (
            "1, BEGIN, +a, SAVEPOINT `é`, +b, ROLLBACK TO `E`, +c, COMMIT",
            "a!c",
        ),
        (
            "1, BEGIN, +a, SAVEPOINT e, +b, SAVEPOINT é, +c, ROLLBACK TO e, COMMIT",
            "a!",
        ),
        (
            "1, BEGIN, +a, SAVEPOINT s, +b, ROLLBACK TO early, +c, COMMIT",
            "c",
        ),
        ("1, XA COMMIT x, 2, XA ROLLBACK y", "!"),
        ("1, XA START x, *a, XA END x, prepare, 2, XA ROLLBACK x", ""),
        (
            "1, XA START x, +a, +b, prepare, 2, XA START y, +c, +d, prepare, 3, BEGIN, +e, +f, COMMIT, \
             4, XA COMMIT x, 5, DROP TABLE t, 6, XA COMMIT y",
            "efabScd",
        ),
    ] {
        for gtids in [None, Some(GtidSet::default())] {
            let (letters, positions) = play(script, &beginning(gtids));
            assert_eq!(letters, expected, "{script}");
            for (done, position) in positions {
                assert_eq!(
                    play(script, &position).0,
                    expected[done..],
                    "{script} from {position:?}"
                );
            }
        }
    }
}

#[test]
fn a_replica_may_split_and_order_an_interrupted_transaction_differently() {
    let (_, positions) = play("1, BEGIN, +a, +b, COMMIT", &beginning(None));
    let (_, inside) = positions.iter().find(|(done, _)| *done == 1).unwrap();
    assert_eq!(
        play("2, BEGIN, +c, COMMIT, 1, BEGIN, +ab, COMMIT", inside).0,
        "cb"
    );
}

#[test]
fn the_stored_history_follows_each_statement() {
    let options = [
        ("topic.prefix", "p"),
        ("database.hostname", "h"),
        ("database.user", "u"),
        ("database.server.id", "1"),
        ("table.exclude.list", "d._.*"),
    ];
    let settings = Settings::new(
        &Config::of(super::MYSQL.options, &options).unwrap(),
        "mysql",
    )
    .unwrap();
    let blank = Catalog::new(Server {
        flavor: Flavor::Mysql,
        version: 80400,
        charset: "utf8mb4".into(),
        folds_names: false,
    });
    let (mut history, mut stored) = (History::new(blank.clone()), Vec::<SourceOffset>::new());
    for (sql, streamed, drift) in [
        ("CREATE TABLE a (x int)", "a", None),
        ("CREATE TABLE _new LIKE a", "a", None),
        ("ALTER TABLE _new ADD y text", "a", None),
        (
            "RENAME TABLE a TO _old, _new TO a",
            "a",
            Some("d.a (another table replaced it)"),
        ),
        (
            "RENAME TABLE a TO b",
            "b",
            Some("d.b (it was renamed from d.a"),
        ),
        ("DROP TABLE b", "", None),
        ("CREATE TABLE c (x int)", "c", None),
        ("TRUNCATE c", "c", Some("d.c (it was truncated")),
        ("DROP DATABASE d", "", None),
        (
            "CREATE TABLE c (x int)",
            "c",
            Some("d.c (another table replaced it)"),
        ),
    ] {
        for change in history
            .catalog
            .apply(sql, &Session::new("d"), &|id| settings.captures(id))
            .unwrap()
        {
            history.note(&settings, &change);
        }
        // The first offset of a partition counts.
        stored.splice(..0, history.take_offsets("p"));
        let before = std::mem::replace(&mut history, History::new(blank.clone()));
        assert!(history.load("p", &stored).unwrap());
        assert_eq!(history.catalog, before.catalog, "{sql}");
        assert_eq!(
            String::from_iter(history.streamed().map(|id| id.name.as_str())),
            streamed,
            "{sql}"
        );
        match (history.warning(&settings), drift) {
            (Some(warning), Some(words)) => assert!(warning.contains(words), "{sql}: {warning}"),
            (warning, words) => assert_eq!(warning.as_deref(), words, "{sql}"),
        }
    }
}
