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
                is_printed: false,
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
    assert!(matches!(&warnings[..], [only] if only.cause.contains("rows of d.t")));
}

#[test]
fn only_changes_that_keep_all_values_pass_without_a_warning() {
    const STRICT: u64 = 1 << 21;
    let lines = include_str!("drifts.txt").lines();
    for line in lines.filter(|line| !line.starts_with('#')) {
        let [columns, statement, expected] = Vec::from_iter(line.split(" | "))[..] else {
            panic!("{line}");
        };
        let table = format!("CREATE TABLE t (id int PRIMARY KEY, {columns})");
        let sql = match statement.contains(" t") {
            true => statement.to_owned(),
            false => format!("ALTER TABLE t {statement}"),
        };
        for sql_mode in [0, STRICT] {
            let session = Session {
                sql_mode,
                is_printed: false,
                ..Session::new("d")
            };
            let mut catalog = catalog(Flavor::Mariadb, 0, &table).unwrap();
            let changes = catalog.apply(&sql, &session, &|_| true).unwrap();
            let expected = match expected.strip_prefix("lax: ") {
                Some(_) if sql_mode == STRICT => "safe",
                words => words.unwrap_or(expected),
            };
            let found = changes[0].warning.as_ref().map_or("safe", |it| &it.cause);
            assert!(found.contains(expected), "{line}, {sql_mode}: {found}");
        }
    }
}

#[test]
fn a_definition_is_compared_with_the_servers() {
    let ours = "a BOOL NOT NULL, b NCHAR(2) NOT NULL, c ENUM('x'), UNIQUE (a)";
    let printed =
        "a tinyint(1) NOT NULL, b char(2) CHARSET utf8mb3 NOT NULL, c enum('x'), UNIQUE (a)";
    let definition = |columns: &str| {
        let catalog = catalog(Flavor::Mysql, 0, &format!("CREATE TABLE t ({columns})"));
        catalog.unwrap().tables.pop_first().unwrap().1
    };
    for (from, to, expected) in [
        ("", "", None),
        ("(a)", "(b)", Some("another key")),
        ("utf8mb3", "greek", Some("another column b")),
        ("'x'", "'X'", Some("another column c")),
        ("c enum", "d enum", Some("another column d")),
        ("c enum('x'),", "", Some("other columns")),
    ] {
        let found = definition(ours).difference(&definition(&printed.replace(from, to)));
        assert_eq!(
            found.as_ref().map(|(_, what)| what.as_str()),
            expected,
            "{to}"
        );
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
