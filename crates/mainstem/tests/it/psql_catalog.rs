//! `pg_catalog`, `information_schema` and the names of columns. `interop/connect/check_surface.py` compares them with PostgreSQL's.

use crate::node::Node;
use crate::psql::Client;

const DEFINITIONS: &str = "CREATE TABLE t (id INT PRIMARY KEY, name TEXT);
    CREATE VIEW v AS SELECT id FROM t;
    CREATE MATERIALIZED VIEW m AS SELECT count(*) AS n FROM v";

/// Queries with one column, and their responses as `Client::responses` spells them.
#[rustfmt::skip]
const CASES: &[(&str, &str)] = &[
    // Every relation exists. The catalog lists its own only for a query that could tell them apart.
    ("SELECT count(wait_event) FROM pg_stat_activity", "T D0 C"),
    ("SELECT count(*) FROM information_schema.triggers", "T D0 C"),
    ("SELECT tablename FROM pg_tables", "T Dt C"),
    ("SELECT relnamespace::regnamespace FROM pg_class WHERE relname = 'pg_class'", "T Dpg_catalog C"),
    ("SELECT count(colllocale) FROM pg_collation", "T D0 C"),
    ("SELECT indexdef FROM pg_indexes WHERE tablename = 't'", "T DCREATE UNIQUE INDEX t_pkey ON public.t USING btree (id) C"),
    // ADBC
    (r#"SELECT '"public" . "t"'::regclass"#, "T Dt C"),
    // dbt
    (
        "SELECT ev_class::regclass || '<' || refobjid::regclass FROM pg_depend JOIN pg_rewrite r ON r.oid = objid
        WHERE classid = 'pg_rewrite'::regclass AND deptype = 'n' ORDER BY 1",
        "T Dm<v Dv<t C",
    ),
    // pandas reads only what this list has.
    ("SELECT relname FROM pg_class WHERE relkind IN ('r', 'p') ORDER BY 1", "T Draw Dt C"),
    ("SELECT relname FROM pg_class WHERE relkind = 'f'", "T Draw C"),
    // Settings
    ("SELECT setting || unit || current_setting(name) FROM pg_settings WHERE name = 'work_mem'", "T D4096kB4MB C"),
    ("SELECT set_config('jit', 'off', false)", "T Doff C"),
    ("SELECT current_setting('nope')", "E42704"),
    // Ids that print as names
    ("SELECT typreceive FROM pg_type t JOIN pg_proc p ON p.oid = typreceive WHERE typreceive <> 0 AND t.oid = 16", "T Dboolrecv C"),
    ("SELECT proargtypes::regtype[] FROM pg_proc WHERE proname = 'int48pl'", "T D{integer,bigint} C"),
    ("SELECT 'pg_catalog._int8'::regtype", "T Dbigint[] C"),
    ("SELECT 'nope'::regclass", "E42P01"),
    // Functions
    ("SELECT * FROM current_schema()", "T Dpublic C"),
    ("SELECT user", "T Danybody C"),
    ("SELECT pg_stat_get_numscans(1) IS NULL AND has_column_privilege('t', 'id', 'SELECT')", "T Dt C"),
    ("SELECT utc_offset FROM pg_timezone_names WHERE name = 'Asia/Kolkata'", "T D05:30:00 C"),
    // Shapes that the planner lacks
    ("SELECT EXISTS (SELECT * FROM pg_views WHERE viewname = 'v')", "T Dt C"),
    ("SELECT 'x' IN (SELECT tablename FROM pg_tables)", "T Df C"),
    (
        "SELECT attname FROM pg_views v JOIN pg_attribute a ON a.attrelid = (SELECT c.oid FROM pg_class c WHERE c.relname = v.viewname)",
        "T Did C",
    ),
    (
        "WITH RECURSIVE r (id, depth) AS (SELECT 1016, 0 UNION ALL SELECT typelem, depth + 1 FROM pg_type, r WHERE oid = id) SELECT sum(id * depth) FROM r",
        "T D20 C",
    ),
    // information_schema has an empty table of this name.
    ("WITH domains AS (SELECT tablename FROM pg_tables) SELECT tablename FROM domains", "T Dt C"),
    // The columns of subqueries
    ("SELECT count + id FROM (SELECT count(*) FROM t) a, (SELECT id::bigint FROM (SELECT 2 AS id) c) b", "T D2 C"),
    ("SELECT \"count(*)\" FROM (SELECT count(*) FROM t) a", "T D0 C"),
];

#[test]
fn the_catalog_answers_as_postgresql_does() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t --set cleanup.policy=compact");
    node.must("topic create raw");
    let mut client = Client::log_in(&node);
    let mut ask = |query: &str| {
        client.send(b"Q", format!("{query}\0").as_bytes());
        client.responses(b'Z')
    };
    let defined = ask(DEFINITIONS);
    assert_eq!(defined.matches('C').count(), 3, "{defined}");
    for (query, expected) in CASES {
        assert_eq!(ask(query), format!("{expected} ZI"), "{query}");
    }
}

#[test]
fn the_catalog_has_the_types_that_a_query_gets() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (node, file) = (Node::start(data.path()), files.path().join("a.csv"));
    let mut client = Client::log_in(&node);
    let types = "SELECT udt_name FROM information_schema.columns WHERE table_schema = 'public' AND table_name < 'v' ORDER BY ordinal_position";
    for (rows, expected) in [("n\n1\n", "Dint8"), ("n,more\n2.5,x\n", "Dfloat8 Dtext")] {
        std::fs::write(&file, rows).unwrap();
        node.must(&format!("produce loaded {}", file.display()));
        client.send(b"Q", format!("{types}\0").as_bytes());
        assert_eq!(client.responses(b'Z'), format!("T {expected} C ZI"));
        let view = node.run_with(&["sql"], "CREATE VIEW v AS SELECT n FROM loaded");
        assert_eq!(view.code, Some(0), "{view:?}");
    }
}
