//! Statements and their effects. `interop/connect/check_mysql_values.py` lets the servers judge generated ones.

use super::*;

/// Runs statements in the database `d`.
pub fn catalog(flavor: Flavor, sql_mode: u64, script: &str) -> Result<Catalog, DdlError> {
    let charset = if flavor == Flavor::Mysql {
        "utf8mb4"
    } else {
        "latin1"
    };
    let mut catalog = Catalog::new(Server {
        flavor,
        version: 101_100,
        charset: charset.to_owned(),
        folds_names: false,
    });
    for sql in script.split(';') {
        catalog.apply(
            sql,
            &Session {
                sql_mode,
                ..Session::new("d")
            },
            &|id| id.name == "t",
        )?;
    }
    Ok(catalog)
}

fn outcome(sql_mode: u64, script: &str) -> Result<String, DdlError> {
    let catalog = catalog(
        Flavor::Mariadb,
        sql_mode,
        &format!("CREATE TABLE t (a INT PRIMARY KEY, b TEXT); {script}"),
    )?;
    let column = |column: &ColumnDef| {
        let mark = if column.is_required { "!" } else { "" };
        format!(
            "{} {}{mark} {}",
            column.name,
            column.type_name,
            column.charset.as_deref().unwrap_or_default()
        )
        .trim()
        .to_owned()
    };
    let tables = catalog.tables.iter().map(|(id, table)| {
        assert_eq!(
            serde_json::from_value::<TableDef>(serde_json::json!(table)).unwrap(),
            *table
        );
        format!(
            "{}: {} {:?}",
            id.name,
            Vec::from_iter(table.columns.iter().map(column)).join(", "),
            table.key()
        )
    });
    Ok(tables.collect())
}

fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("statements.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split_once(" => ").unwrap())
}

#[test]
fn the_catalog_follows_statements() {
    for (script, expected) in cases() {
        match outcome(0, script) {
            Ok(tables) => assert_eq!(tables, expected, "{script}"),
            Err(error) => assert!(error.to_string().contains(expected), "{script}: {error}"),
        }
    }
}

#[test]
fn quotes_follow_the_sql_mode() {
    for (sql_mode, clause) in [
        (0, r"COMMENT '\''"),
        (1 << 20, r"COMMENT '\'"),
        (1 << 2, r#"ADD KEY "\" (a)"#),
    ] {
        assert_eq!(
            outcome(sql_mode, &format!("ALTER TABLE t {clause}, DROP b")).unwrap(),
            "t: a INT! [0]"
        );
    }
}

#[test]
fn rows_without_events_warn() {
    let mut catalog = catalog(Flavor::Mysql, 0, "").unwrap();
    let changes = catalog.apply(
        "ALTER TABLE u EXCHANGE PARTITION p WITH TABLE t",
        &Session::new("d"),
        &|id| id.name == "t",
    );
    let warnings = Vec::from_iter(
        changes
            .unwrap()
            .into_iter()
            .filter_map(|change| change.warning),
    );
    assert!(matches!(&warnings[..], [only] if only.contains("rows of d.t")));
}

#[test]
fn changed_values_without_events_warn() {
    const FILLED: &str = "its new column n has values in older rows";
    let table = "CREATE TABLE t (id int PRIMARY KEY, v int, d decimal(6,2))";
    for (clause, warning) in [
        ("ADD n int DEFAULT NULL, ADD INDEX (v)", None),
        ("MODIFY v bigint FIRST, MODIFY d decimal(9,2)", None),
        ("ADD n int NOT NULL", Some(FILLED)),
        ("ADD n int DEFAULT 5", Some(FILLED)),
        ("ADD n int DEFAULT (v + 1)", Some(FILLED)),
        ("ADD n int AS (v + 1)", Some(FILLED)),
        (
            "CHANGE v w int",
            Some("its column v was renamed or dropped"),
        ),
        ("MODIFY v text", Some("its column v has another type")),
        (
            "MODIFY d decimal(8,4)",
            Some("its column d has another type"),
        ),
        ("DROP PRIMARY KEY", Some("it has another key")),
    ] {
        let mut catalog = catalog(Flavor::Mysql, 0, table).unwrap();
        let changes = catalog.apply(
            &format!("ALTER TABLE t {clause}"),
            &Session::new("d"),
            &|_| true,
        );
        assert_eq!(changes.unwrap()[0].warning.as_deref(), warning, "{clause}");
    }
}

#[test]
fn damaged_statements_cause_no_panic() {
    for (script, _) in cases() {
        for (at, noise) in
            (0..script.len()).flat_map(|at| [";", "(", "'", "é", ","].map(|noise| (at, noise)))
        {
            let _ = outcome(0, &[&script[..at], noise, &script[at..]].concat());
        }
    }
    assert!(outcome(0, &format!("CREATE TABLE t {}", "(".repeat(100_000))).is_err());
}
