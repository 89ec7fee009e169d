//! Checks what becomes of the command lines of other tools.

use std::ffi::OsString;

use crate::cli::origins::{parsed_from, parsed_with_habits};

/// Their line, and ours with the same meaning.
const ACCEPTED: &str = "\
topic create t -p 6 -r 3 -c a=1 -c b=2 => topic create t --partitions 6 --replication-factor 3 --set a=1 --set b=2
topic create t -p6 --replicas=3 --topic-config a=1 => topic create t --partitions 6 --replication-factor 3 --set a=1
topic --bootstrap-server a:1 --create --topic t --config a=1 => topic create t --set a=1 --bootstrap a:1
topic --topic=t --describe => topic describe t
topic --alter --topic t --partitions 2 --config a=1 => topic alter t --partitions 2 --set a=1
topic --delete --topic t => topic delete t
topic --list --broker-list a:1 => topic list --bootstrap a:1
--json --brokers a:1,b:2 topic ls => topic list --json --bootstrap a:1,b:2
-X brokers=a:1 topic list --format json => topic list --json --bootstrap a:1
topic list -Xbrokers=a:1 => topic list --bootstrap a:1
topic alter-config t -s a=1 --delete b -d c => topic alter t --set a=1 --unset b --unset c
topic trim-prefix t -o 5 --partitions 1 --no-confirm => topic trim t --to-offset 5 --partition 1 --yes
topic trim t --offset end => topic trim t --all
topic produce t --key k --compression zstd => produce t --fixed-key k --codec zstd
produce --topic t --producer.config f => produce t --command-config f
produce -b a:1 -t t -H a=b --key id => produce t -H a=b --key id --bootstrap a:1
topic consume t => consume t --from-beginning
topic consume t -n 1 -g g -f json => consume t --from-beginning --max 1 --group g --json
topic consume t -o start --num 2 --partitions 1 => consume t --from-beginning --max 2 --partition 1
topic consume t -o -5 --read-committed => consume t --offset -5 --committed
topic consume t --offset :end => consume t --until-end
topic consume t --last 3 => consume t --last 3
topic consume t --from-time 2026-01-01 => consume t --from-time 2026-01-01
topic consume t --from-beginning => consume t --from-beginning
topic consume -n 1 -- -n => consume --from-beginning --max 1 -- -n
consume t -n 1 => consume t --max 1
consume t -n 1 --format %s => consume t --max 1 --layout %s
consume -t t -o end -c 1 => consume t --offset end --max 1
consume --topic t --max-messages 2 --isolation-level read_committed --consumer.config f => consume t --max 2 --committed --command-config f
consume t --isolation-level read_uncommitted => consume t --uncommitted
group --list => group list
consumer-groups --list => group list
topics --create --topic t --if-not-exists => topic create t --if-not-exists
group ls => group list
group --describe --group g => group describe g
group --delete --group g => group delete g
group seek g --to start --topics t => group reset g --to-earliest --topic t
group seek g --to=end => group reset g --to-latest
cluster health => status
cluster info -b a:1 => cluster --bootstrap a:1
cluster metadata => cluster
cluster status => cluster
config list --brokers --bootstrap-server a:1 => config list --brokers --bootstrap a:1
security user create ann => user create ann
acl user list => user list
security acl list => acl list
acl --list => acl list
registry subject list => schema list
registry schema list s => schema list s
registry schema get s => schema get s
registry schema create s --schema s.avsc => schema register s s.avsc
registry schema check-compatibility s --schema s.avsc => schema check s s.avsc
profile ls => profile list
profile print => profile describe
profile current => profile describe";

/// Their line, and a part of the error.
const REFUSED: &str = "\
topic add-partitions t --num 6 => mainstem topic alter TOPIC --partitions TOTAL
topic --describe --under-replicated-partitions => mainstem status
topic produce t -H a:b => -H NAME=VALUE
produce --topic t --property parse.key=true => --key-separator
consume --topic t --property print.key=true => --layout
group --reset-offsets --group g --to-earliest => mainstem group reset GROUP
topic describe t -p => always shown
topic delete -r t => by its name
topic trim t --to-offset -1 => --all
consume t --timeout-ms 5 => --until-end
group --list --state => always shown
group --describe --all-groups => mainstem group list
group reset g --to-earliest --execute => leave it out
group seek g --to 1622505600 => --to-time
cluster config get a => mainstem config list --brokers
config --describe --entity-type topics => mainstem config list --topic
acl create --allow-principal User:ann => mainstem acl allow
security acl create => mainstem acl allow
security user create ann -p secret => --password-stdin
registry mode get => mainstem schema
profile set brokers=a:1 => --replace
redpanda start => mainstem server
topic list -X tls.enabled=true => --command-config FILE
topic --list --zookeeper a:2181 => --bootstrap HOST:PORT
topic create t -p many => invalid value 'many' for '--partitions
consume t -n 1 --format json => it names no field
topic list --delete => unexpected argument '--delete'
topic --create --delete --topic t => unexpected argument '--delete'
topic list --brokers-all => unexpected argument '--brokers-all'
server --bootstrap-server a:1 => unexpected argument '--bootstrap-server'
-X => --command-config FILE";

fn words(line: &str) -> Vec<OsString> {
    let words = std::iter::once("mainstem").chain(line.split(' '));
    words.map(OsString::from).collect()
}

fn rows(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table
        .lines()
        .map(|row| row.split_once(" => ").expect("a row has two sides"))
}

#[test]
fn their_spelling_means_the_same_as_ours() {
    for (theirs, ours) in rows(ACCEPTED) {
        let found = parsed_with_habits(&words(theirs));
        let found = found.unwrap_or_else(|error| panic!("{theirs}: {error}"));
        let expected = parsed_from(words(ours)).unwrap();
        assert_eq!(format!("{found:?}"), format!("{expected:?}"), "{theirs}");
    }
}

#[test]
fn a_refused_spelling_is_answered_with_ours() {
    for (theirs, expected) in rows(REFUSED) {
        let error = parsed_with_habits(&words(theirs)).unwrap_err();
        assert_eq!(error.exit_code(), 2, "{theirs}");
        assert!(error.to_string().contains(expected), "{theirs}: {error}");
    }
}

#[test]
fn every_line_of_the_table_is_a_row_or_a_comment() {
    for line in super::TABLE.lines() {
        let is_row = line.contains(" => ") != line.contains(" ?? ");
        assert!(is_row || line.is_empty() || line.starts_with('#'), "{line}");
    }
}
