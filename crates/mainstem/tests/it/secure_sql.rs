//! `mainstem sql` for a user who may not read the definitions.

use crate::node::run;
use crate::secured::{Secured, fails, succeeded};

#[test]
fn the_node_runs_the_statements_of_a_user() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("ann");
    for topic in ["orders", "secret"] {
        secured.must(&format!("topic create {topic}"));
        succeeded(run(
            secured.admin(&format!("produce {topic}")),
            "{\"n\":7}\n",
        ));
        succeeded(run(
            secured.admin("sql"),
            &format!("CREATE SOURCE {topic} (n BIGINT)"),
        ));
    }
    secured.must("acl allow ann read orders");
    let sql = |options: &str, statement: &str| {
        let mut command = secured.user("ann", &format!("sql {options}"));
        command.args(["-e", statement]);
        command
    };
    fails(
        sql("", "SHOW TABLES"),
        1,
        &["may not read", "--console-url"],
    );

    // The admin's file names the console, and `--user` replaces its login.
    let file = format!("--command-config {}/admin.properties", dir.path().display());
    let out = |options: &str, statement| succeeded(run(sql(options, statement), "")).out;
    assert_eq!(out(&file, "SHOW TABLES"), "orders\tsource\torders\n");
    assert_eq!(out(&file, "SHOW TOPICS"), "orders\t1\torders\n");
    let json = out(&format!("{file} --json"), "SELECT n, 'a' AS a FROM orders");
    assert_eq!(json, "{\"n\":7,\"a\":\"a\"}\n");
    let csv = format!("{file} --format csv");
    assert_eq!(out(&csv, "SELECT n FROM orders"), "n\n7\n");
    fails(sql(&csv, "SELECT * FROM secret"), 1, &["there is no"]);
    fails(
        sql(&file, "SELECT * FROM secret"),
        1,
        &["there is no source or table", "^^^^^^"],
    );
    let view = "CREATE MATERIALIZED VIEW copy AS SELECT n FROM orders";
    fails(
        sql(&file, view),
        1,
        &["WRITE on topic copy", "ask an admin"],
    );
}
