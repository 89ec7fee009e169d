//! Transcripts of the stream, from bytes to records, and tables for positions and options.

use mainstem_convert::json::{DecimalFormat, write_plain};
use mainstem_plugin::{Config, Record, Schema, Value};
use pgwire_replication::Lsn;
use serde_json::json;

use super::catalog::{ColumnEntry, TypeEntry};
use super::error::Gap;
use super::events::Events;
use super::pgoutput::{Cell, decode};
use super::position::{Available, Copied, LastRow, Position, ServerId};
use super::settings::Settings;
use super::stream::Follower;
use super::table::Table;

/// `options` has `name=value` pairs with spaces between them.
pub fn config(options: &str) -> Config {
    let all =
        format!("topic.prefix=p database.hostname=h database.user=u database.dbname=d {options}");
    let pairs = Vec::from_iter(all.split(' ').filter_map(|pair| pair.split_once('=')));
    Config::of(super::config::OPTIONS, &pairs).unwrap()
}

pub fn plain(schema: &Schema, value: &Value) -> String {
    let mut out = Vec::new();
    write_plain(Some(schema), value, DecimalFormat::Numeric, &mut out).unwrap();
    String::from_utf8(out).unwrap()
}

/// Encodes a message about table 7, `s.t (id, v)`. `B 10` begins the transaction that commits at 10, `C 11` ends it at 11, and `k 12` is a
/// keepalive. In `U K1,- N2,~`, `-` is null and `~` is unchanged.
fn encode(line: &str) -> Vec<u8> {
    let (tag, rest) = line.split_at(1);
    let lsn = rest.trim().parse::<u64>().unwrap_or(0).to_be_bytes();
    let cell = |cell: &str| match cell {
        "-" => b"n".to_vec(),
        "~" => b"u".to_vec(),
        _ => [b"t\0\0\0", &[cell.len() as u8][..], cell.as_bytes()].concat(),
    };
    let body = match tag {
        "k" => return [b"k", &lsn[..], &[0; 9]].concat(),
        "B" => [&lsn[..], &[0; 12]].concat(),
        "C" => [&[0; 9], &lsn[..], &[0; 8]].concat(),
        "R" => b"\0\0\0\x07s\0t\0d\0\x02\x01id\0\0\0\0\x19\0\0\0\0\0v\0\0\0\0\x19\0\0\0\0".to_vec(),
        "T" => b"\0\0\0\x01\0\0\0\0\x07".to_vec(),
        _ => rest
            .split_whitespace()
            .fold(vec![0, 0, 0, 7], |mut body, tuple| {
                body.extend([tuple.as_bytes()[0], 0, 2]);
                body.extend(tuple[1..].split(',').flat_map(cell));
                body
            }),
    };
    [b"w", &[0; 24][..], tag.as_bytes(), &body].concat()
}

/// Prints the key, the operation and both rows. Writing the JSON checks the value against its schema.
fn show(record: &Record) -> String {
    let key = record
        .key
        .schema
        .as_ref()
        .map_or("-".to_owned(), |schema| plain(schema, &record.key.value));
    let value = record
        .value
        .schema
        .as_ref()
        .map_or("tombstone".to_owned(), |schema| {
            let value: serde_json::Value = plain(schema, &record.value.value).parse().unwrap();
            format!("{} {} {}", value["op"], value["before"], value["after"])
        });
    format!("{key} {value}")
        .replace('"', "")
        .replace("id:", "")
        .replace("v:", "")
}

fn follow(
    options: &str,
    position: &mut Position,
    until: Option<Lsn>,
    script: &[&str],
) -> Vec<String> {
    let settings = Settings::new(&config(options)).unwrap();
    let columns = [("id", Some(1)), ("v", None)].map(|(name, key_rank)| ColumnEntry {
        name: name.to_owned(),
        key_rank,
        is_required: true,
        ..ColumnEntry::default()
    });
    let (mut follower, mut events) = (Follower::default(), Events::new(&settings));
    follower.until = until;
    for line in ["R"].iter().chain(script) {
        if let Some(relation) = follower
            .apply(decode(&encode(line)).unwrap(), position, &mut events)
            .unwrap()
        {
            follower.tables.insert(
                7,
                Some(Table::new(&settings, relation, &columns, &[]).unwrap()),
            );
        }
        if follower.has_arrived(position) {
            break;
        }
    }
    events.records.iter().map(show).collect()
}

#[test]
fn changes_become_events() {
    #[rustfmt::skip]
    let cases = [
        ("", "I N1,a", "{1} c null {1,a}"),
        ("", "I N1,-", "{1} c null {1,null}"),
        ("", "U N1,~", "{1} u null {1,__debezium_unavailable_value}"),
        ("", "U O1,big N1,~", "{1} u {1,big} {1,big}"),
        ("", "U Kbig,- N~,b", "{big} u {big,} {big,b}"),
        ("", "U K1,- N9,a", "{1} d {1,} null; {1} tombstone; {9} c null {9,a}"),
        ("tombstones.on.delete=false", "D O1,a", "{1} d {1,a} null"),
        ("", "T", ""),
        ("skipped.operations=none", "T", "- t null null"),
        ("skipped.operations=c,d", "D K1,-", ""),
        ("column.exclude.list=S.T.ID", "I N1,a", "{1} c null {a}"),
    ];
    for (options, change, expected) in cases {
        let events = follow(options, &mut Position::default(), None, &["B 10", change]);
        assert_eq!(events.join("; "), expected, "{options} {change}");
    }
}

/// The second transaction commits exactly where the first ends.
const TRANSACTIONS: [(u64, &[&str]); 3] = [
    (
        10,
        &["k 5", "B 10", "I N1,a", "k 11", "U K1,- N2,a", "C 11"],
    ),
    (
        11,
        &["k 5", "B 11", "I N3,a", "T", "I N4,a", "C 12", "k 15"],
    ),
    (20, &["B 20", "D K4,-", "C 21", "k 30"]),
];

fn sent_from(start: Lsn) -> Vec<&'static str> {
    let sent = TRANSACTIONS.iter().filter(|(commit, _)| *commit >= start.0);
    sent.flat_map(|(_, lines)| lines.iter().copied()).collect()
}

#[test]
fn restarts_after_any_two_messages_change_nothing() {
    let all = sent_from(Lsn::ZERO);
    let expected = follow("", &mut Position::default(), None, &all);
    for first in 0..all.len() {
        for second in 0..all.len() {
            let (mut position, mut events) = (Position::default(), Vec::new());
            for count in [first, second, all.len()] {
                let mut script = sent_from(position.lsn);
                script.truncate(count);
                events.extend(follow("", &mut position, None, &script));
                position = Position::from_offset(&position.to_offset()).unwrap();
            }
            assert_eq!(events, expected, "{first} {second}");
        }
    }
}

#[test]
fn the_catch_up_ends_at_the_snapshot_and_skips_tables_that_will_be_copied() {
    let elsewhere = "snapshot.include.collection.list=other";
    for (options, table, until, count) in [
        ("", 7, 11, 4),
        ("", 7, 13, 6),
        ("", 8, 20, 6),
        ("", 6, 25, 0),
        (elsewhere, 6, 25, 8),
    ] {
        let mut position = Position {
            copied: Some(Copied {
                table,
                ..Copied::default()
            }),
            ..Position::default()
        };
        let events = follow(
            options,
            &mut position,
            Some(Lsn(until)),
            &sent_from(Lsn::ZERO),
        );
        assert_eq!(
            (events.len(), position.lsn.0, position.changes_done),
            (count, until, 0)
        );
    }
}

#[test]
fn a_snapshot_of_new_tables_holds_back_only_their_changes() {
    for (new, count) in [(6, 8), (7, 0), (8, 8)] {
        let copied = Copied {
            only: Some([new].into()),
            ..Copied::default()
        };
        assert_eq!(copied.has_finished(7), new != 7);
        let mut position = Position {
            copied: Some(copied),
            ..Position::default()
        };
        let events = follow("", &mut position, Some(Lsn(25)), &sent_from(Lsn::ZERO));
        assert_eq!(events.len(), count, "{new}");
    }
}

#[test]
fn truncated_messages_are_errors() {
    for message in ["R", "B 1", "T", "U O1,a N1,~", "D K1,-"].map(encode) {
        assert!((0..message.len()).all(|cut| decode(&message[..cut]).is_err()));
    }
}

fn server(system: &str, timeline: u64) -> ServerId {
    ServerId {
        system: system.to_owned(),
        timeline,
    }
}

#[test]
fn only_the_same_history_continues() {
    let stored = Lsn(5);
    let position = Position {
        lsn: stored,
        server: Some(server("a", 2)),
        ..Position::default()
    };
    #[rustfmt::skip]
    let cases = [
        (server("a", 2), 5, "", Ok(3), None),
        (server("b", 2), 9, "", Ok(3), Some(Gap::OtherServer { stored: "a".into(), found: "b".into() })),
        (server("a", 2), 4, "", Ok(3), Some(Gap::OtherHistory(stored))),
        (server("a", 1), 9, "", Ok(3), Some(Gap::OtherHistory(stored))),
        (server("a", 3), 9, "1\t0/1\twhy\n\n2\t0/5\twhy", Ok(5), None),
        (server("a", 3), 9, "1\t0/1\twhy\n\n2\t0/4\twhy", Ok(3), Some(Gap::OtherHistory(stored))),
        (server("a", 2), 9, "", Err(Gap::SlotLost), Some(Gap::SlotLost)),
        (server("a", 2), 9, "", Ok(6), Some(Gap::SlotAhead { stored, found: Lsn(6) })),
    ];
    for (server, end, history, slot, expected) in cases {
        let available = Available {
            server,
            wal_end: Lsn(end),
            history: history.to_owned(),
            slot: slot.map(Lsn),
        };
        assert_eq!(position.check(available).err(), expected);
    }
}

#[test]
fn offsets_of_ours_and_of_debezium_are_read() {
    let at = |lsn, copied| Position {
        lsn: Lsn(lsn),
        copied,
        ..Position::default()
    };
    let last = Some(LastRow {
        order: "id text".into(),
        key: vec!["\"".into()],
    });
    let ours = Position {
        changes_done: 2,
        server: Some(server("a", 1)),
        ..at(
            1 << 60,
            Some(Copied {
                table: 7,
                last,
                only: Some([7, 9].into()),
            }),
        )
    };
    #[rustfmt::skip]
    let cases = [
        (json!(ours.to_offset()), Some(ours)),
        (json!({"lsn": 9, "lsn_commit": 5, "txId": 1}), Some(at(5, None))),
        (json!({"lsn": 9, "snapshot": "INITIAL", "snapshot_completed": true}), Some(at(9, None))),
        (json!({"lsn": 9, "snapshot": true, "last_snapshot_record": false}), Some(at(9, Some(Copied::default())))),
        (json!({"lsn": "0/9"}), None),
    ];
    for (offset, expected) in cases {
        assert_eq!(
            Position::from_offset(offset.as_object().unwrap()).ok(),
            expected
        );
    }
}

#[test]
fn a_refusal_names_its_option() {
    for options in [
        "slot.name=a;b",
        "topic.prefix=a/b",
        "table.include.list=(",
        "table.exclude.list=a table.include.list=b",
        "column.mask.with.3.chars=s.t.v",
        "provide.transaction.metadata=true",
        "skipped.operations=r",
        "message.key.columns=s.t",
        "replica.identity.autoset.values=s.t:NOTHING",
    ] {
        let problem = Settings::new(&config(options)).err().expect(options);
        assert_eq!(Some(problem.option.as_str()), options.split('=').next());
    }
}

#[test]
fn the_status_warns_once_if_protobuf_loses_a_null() {
    for (options, default, warnings) in [
        ("", Some("'G'::text"), 0),
        ("value.converter=ProtobufConverter", None, 1),
    ] {
        let column = ColumnEntry {
            name: "v".to_owned(),
            type_oid: 25,
            default: default.map(str::to_owned),
            ..ColumnEntry::default()
        };
        let settings = Settings::new(&config(options)).unwrap();
        let (mut position, mut events) = (Position::default(), Events::new(&settings));
        let relation =
            Follower::default().apply(decode(&encode("R")).unwrap(), &mut position, &mut events);
        let relation = relation.unwrap().unwrap();
        let text = TypeEntry {
            oid: 25,
            name: "text".to_owned(),
            is_scalar: true,
            ..TypeEntry::default()
        };
        let mut table = Table::new(&settings, relation, &[column], &[text]).unwrap();
        for _ in 0..2 {
            table.value(&[Cell::Text("1"), Cell::Null]).unwrap();
        }
        assert_eq!(table.warnings.len(), warnings, "{options} {default:?}");
    }
}
