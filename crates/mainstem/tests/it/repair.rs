//! `mainstem reconcile --repair` and `--undo` on SQLite. `interop/connect/test_repair.py` covers PostgreSQL and MariaDB.

use mainstem_access::own_names::DEFINITIONS_TOPIC;
use rusqlite::Connection;
use rusqlite::types::ValueRef;
use serde_json::Value;
use tempfile::TempDir;

use crate::connect::{start, until};
use crate::kill::delete_records;
use crate::node::Node;
use crate::wire::Wire;

const SINK: &str = "connector.class=jdbc-sink connection.url=jdbc:sqlite:copy.db insert.mode=upsert pk.mode=record_key pk.fields=id delete.enabled=true \
    key.converter=org.apache.kafka.connect.storage.StringConverter \
    value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable=false";
const PLAIN: &str = "CREATE TABLE t (id TEXT PRIMARY KEY, a, b, c)";

/// A node, and a database with the table `t`.
struct Shop {
    node: Node,
    database: Connection,
    dir: TempDir,
}

impl Shop {
    fn new(schema: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let database = Connection::open(dir.path().join("copy.db")).unwrap();
        database.execute_batch(schema).unwrap();
        Self {
            node: start(dir.path(), "127.0.0.1:0"),
            database,
            dir,
        }
    }

    /// Each word is `KEY=VALUE`.
    fn send(&self, topic: &str, records: &str) {
        let lines = records.replace(' ', "\n").replace('\'', "\"");
        let done = self.node.run_with(
            &["produce", topic, "--format=lines", "-K", "=", "-Z"],
            &lines,
        );
        assert_eq!(done.code, Some(0), "{done:?}");
    }

    fn sink(&self, name: &str, options: &str) {
        self.node
            .must(&format!("connector create {name} {SINK} {options}"));
    }

    /// The sink `s` copies the topic `items`.
    fn sql_sink(&self) {
        let statements = format!(
            "CREATE TABLE items (id BIGINT PRIMARY KEY, a BIGINT); CREATE SINK s FROM items WITH (connector = 'sqlite', path = '{}', table = 't')",
            self.dir.path().join("copy.db").display()
        );
        let done = self.node.run_with(&["sql", "-e", &statements], "");
        assert_eq!(done.code, Some(0), "{done:?}");
    }

    fn change(&self, sql: &str) {
        self.database.execute_batch(sql).unwrap();
    }

    /// Nulls are empty.
    fn rows(&self) -> String {
        let mut query = self
            .database
            .prepare("SELECT * FROM t ORDER BY id")
            .unwrap();
        let width = query.column_count();
        let text = |value: ValueRef<'_>| match value {
            ValueRef::Null => String::new(),
            ValueRef::Integer(number) => number.to_string(),
            ValueRef::Real(number) => format!("{number:?}"),
            ValueRef::Text(text) => String::from_utf8_lossy(text).into_owned(),
            ValueRef::Blob(bytes) => format!("{bytes:?}"),
        };
        let rows = query.query_map([], |row| {
            Ok(Vec::from_iter((0..width).map(|at| text(row.get_ref(at).unwrap()))).join(","))
        });
        Vec::from_iter(rows.unwrap().map(Result::unwrap)).join(" ")
    }

    fn wait_for(&self, rows: &str) {
        until(rows, || self.rows() == rows);
    }

    /// Checks the exit code of `reconcile`, and the rows after it. Returns its last outcome.
    #[track_caller]
    fn check(&self, arguments: &str, code: i32, rows: &str) -> Value {
        let done = self
            .node
            .run(&format!("reconcile {arguments} --yes --json"));
        assert_eq!((done.code, &*self.rows()), (Some(code), rows), "{done:?}");
        serde_json::from_str(done.lines().last().unwrap_or(&"null")).unwrap()
    }
}

#[test]
fn a_repair_keeps_the_rows_of_expired_records_and_deleted_topics() {
    let shop = Shop::new(PLAIN);
    shop.send("old", "1={'a':1}");
    shop.send("new", "2={'a':2} 3={'a':3}");
    shop.sink("s", "topics.regex=old|new table.name.format=t");
    shop.wait_for("1,1,, 2,2,, 3,3,,");
    shop.node.must("topic delete old --yes");
    shop.check("s --repair", 3, "1,1,, 2,2,, 3,3,,");

    shop.node.must("connector delete s --yes");
    shop.change("DELETE FROM t; DELETE FROM mainstem_connector_positions");
    shop.sink("later", "topics=new table.name.format=t");
    shop.wait_for("2,2,, 3,3,,");
    delete_records(&mut Wire::to(&shop.node), "new", 1);
    shop.node.must("topic alter new -o cleanup.policy=compact");
    shop.check("later --repair", 3, "2,2,, 3,3,,");
}

#[test]
fn a_repair_keeps_the_rows_of_another_sink() {
    let shop = Shop::new(&format!(
        "{PLAIN}; CREATE TABLE apart (id TEXT PRIMARY KEY, a)"
    ));
    shop.send("t", "1={'a':1} 2={'a':2}");
    shop.send("apart", "1={'a':1}");
    shop.sink("eu", "topics=t");
    shop.sink("neighbour", "topics=apart");
    shop.wait_for("1,1,, 2,2,,");
    until("the neighbour", || {
        shop.node.run("reconcile neighbour").code == Some(0)
    });
    shop.change("INSERT INTO t (id) VALUES ('9')");
    shop.check("eu --repair", 0, "1,1,, 2,2,,");

    shop.send("us", "3={'a':3}");
    shop.sink("us", "topics=us table.name.format=T");
    shop.wait_for("1,1,, 2,2,, 3,3,,");
    shop.check("eu --repair", 3, "1,1,, 2,2,, 3,3,,");
    shop.send("us", "2={'a':7}");
    shop.wait_for("1,1,, 2,7,, 3,3,,");
    shop.change("DELETE FROM t WHERE id = '1'");
    shop.check("eu --repair", 1, "1,1,, 2,7,, 3,3,,");
}

#[test]
fn a_repair_keeps_the_rows_that_a_table_had_before_its_sink() {
    for is_connector in [true, false] {
        let shop = Shop::new(
            "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER); INSERT INTO t VALUES (1, 1)",
        );
        shop.send("items", "2={'id':2,'a':2}");
        match is_connector {
            true => shop.sink("s", "topics=items table.name.format=t"),
            false => shop.sql_sink(),
        }
        shop.wait_for("1,1 2,2");
        shop.change("UPDATE t SET a = 0");
        shop.check("s --repair", 3, "1,0 2,2");
    }
}

#[test]
fn a_repair_keeps_the_rows_of_a_table_that_its_sink_has_not_written() {
    let shop = Shop::new(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER); INSERT INTO t VALUES (1, 1)",
    );
    shop.node.must("topic create items");
    shop.sql_sink();
    let outcome = shop.check("s --repair", 3, "1,1");
    assert!(outcome.to_string().contains("hasn't written"), "{outcome}");
}

#[test]
fn a_repair_keeps_the_rows_beside_a_connector_of_an_earlier_release() {
    let shop = Shop::new("CREATE TABLE t (id TEXT PRIMARY KEY, a)");
    shop.send("t", "2={'a':2}");
    shop.sink("s", "topics=t");
    shop.wait_for("2,2");
    // Release 0.4 doesn't name its tables.
    shop.change("DELETE FROM mainstem_connector_positions WHERE partition = -1; INSERT INTO t VALUES ('1', 1)");
    shop.check("s --repair", 3, "1,1 2,2");
    shop.node.must("connector restart s");
    shop.send("t", "3={'a':3}");
    shop.wait_for("1,1 2,2 3,3");
    shop.check("s --repair", 3, "1,1 2,2 3,3");
}

#[test]
fn a_repair_compares_keys_as_the_database_does() {
    let shop = Shop::new("CREATE TABLE t (id TEXT COLLATE NOCASE PRIMARY KEY, a)");
    shop.send("t", "bob={'a':1} eve={'a':2} Bob={'a':3} Eve=");
    shop.sink("s", "topics=t");
    shop.wait_for("bob,3");
    shop.check("s --repair", 0, "bob,3");
    shop.change("UPDATE t SET a = 0; INSERT INTO t VALUES ('EVE', 0)");
    assert_eq!(
        shop.check("s", 1, "bob,0 EVE,0")["listed"][0]["key"],
        "id=EVE"
    );
    shop.check("s --repair", 0, "bob,3");
    shop.check("s --undo", 0, "bob,0 EVE,0");
}

#[test]
fn a_repair_writes_every_column_and_no_disputed_row() {
    let shop = Shop::new(PLAIN);
    shop.send(
        "first",
        "1={'a':1,'b':1,'c':1} 1={'a':2} 1={'b':2} 2={'a':1}",
    );
    shop.send("second", "2={'b':1}");
    shop.sink("s", "topics=first,second table.name.format=t");
    shop.wait_for("1,2,2,1 2,1,1,");
    shop.change("DELETE FROM t");
    shop.check("s --repair", 0, "1,2,2,1 2,1,1,");
    shop.change("UPDATE t SET b = 9 WHERE id = '2'");
    shop.check("s --repair", 0, "1,2,2,1 2,1,1,");

    shop.send("second", "2={'a':5,'b':1}");
    shop.wait_for("1,2,2,1 2,5,1,");
    shop.check("s", 3, "1,2,2,1 2,5,1,");
    shop.change("DELETE FROM t");
    shop.check("s --repair", 1, "1,2,2,1");
}

#[test]
fn an_undo_restores_whole_rows_unless_they_have_changed() {
    let shop = Shop::new("CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER, own)");
    shop.send(
        "items",
        "1={'id':1,'a':1} 2={'id':2,'a':2} 3={'id':3,'a':3}",
    );
    shop.sql_sink();
    let repaired = "1,1, 2,2,it's 3,3,";
    shop.wait_for("1,1, 2,2, 3,3,");
    shop.check("s --undo", 1, "1,1, 2,2, 3,3,");
    shop.change(
        "DELETE FROM t WHERE id = 1; UPDATE t SET a = 0, own = 'it''s' WHERE id = 2;
        INSERT INTO t VALUES (4, NULL, x'00ff'), (5, 5, 0.30000000000000004)",
    );
    let planted = "2,0,it's 3,3, 4,,[0, 255] 5,5,0.30000000000000004";

    // Nothing changes unless the rows are saved, and a delete changes no other table.
    shop.node
        .must("topic create mainstem.sink.s.repairs -o cleanup.policy=compact");
    assert!(
        shop.check("s --repair", 1, planted)
            .to_string()
            .contains("can't be saved")
    );
    shop.node.must("topic delete mainstem.sink.s.repairs --yes");
    shop.change(
        "CREATE TABLE child (id REFERENCES t ON DELETE CASCADE); INSERT INTO child VALUES (4)",
    );
    assert!(
        shop.check("s --repair", 1, planted)
            .to_string()
            .contains("foreign key")
    );

    // The commit fails after the rows are saved, as if the repair had crashed there.
    shop.change("DROP TABLE child; CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED); INSERT INTO child VALUES (4)");
    assert!(shop.check("s --repair", 1, planted)["repair_id"].is_string());
    assert_eq!(shop.check("s --undo", 0, planted)["restored"], 0);
    shop.change("DROP TABLE child");

    let first = shop.check("s --repair", 0, repaired);
    assert_eq!(shop.check("s --undo", 0, planted)["restored"], 4);
    assert_eq!(shop.check("s --undo", 0, planted)["restored"], 0);
    shop.check("s --repair", 0, repaired);
    shop.change("UPDATE t SET a = 7 WHERE id = 1; INSERT INTO t VALUES (4, 7, NULL)");
    let undo = format!(
        "s --undo --repair-id {}",
        first["repair_id"].as_str().unwrap()
    );
    let undone = shop.check(&undo, 1, "1,7, 2,0,it's 3,3, 4,7, 5,5,0.30000000000000004");
    assert_eq!([&undone["restored"], &undone["kept"]], [2, 2]);
}

#[test]
fn a_sink_fills_a_late_column_by_itself_and_keeps_the_rows_of_others() {
    let shop = Shop::new("");
    shop.send("items", "1={'id':1,'a':2,'b':3}");
    shop.sql_sink();
    let has_late_columns = || {
        let definitions = shop
            .node
            .must(&format!("consume {DEFINITIONS_TOPIC} --until-end"))
            .out;
        let last = definitions.lines().rfind(|it| it.contains("CREATE SINK"));
        last.unwrap().contains(r#""late_columns":[""#)
    };
    shop.wait_for("1,2");
    shop.change("INSERT INTO t VALUES (9, 9)");
    let done = shop
        .node
        .run_with(&["sql"], "ALTER TABLE items ADD COLUMN b BIGINT");
    assert_eq!(done.code, Some(0), "{done:?}");
    shop.wait_for("1,2,3 9,9,");
    until("the end of the repair", || !has_late_columns());
    shop.check("s --undo", 0, "1,2, 9,9,");
}
