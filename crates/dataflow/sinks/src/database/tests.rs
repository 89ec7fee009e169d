//! The statements for each database, and their order.

use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, TimeUnit};

use super::action::Action;
use super::cell::DatabaseValue;
use super::dialect::DatabaseDialect;
use super::plan::{self, RowChange, Statement};
use super::table::{Column, Table};
use crate::{RowLayout, SinkError};

fn layout(columns: &[(&str, DataType)], primary_key: &[usize]) -> RowLayout {
    let fields = columns.iter();
    let fields = fields.map(|(name, data_type)| Field::new(*name, data_type.clone(), true));
    RowLayout {
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        primary_key: primary_key.to_vec(),
    }
}

/// A row of a table of PostgreSQL: name, type and cast.
fn columns(columns: &[(&str, &str, &str)]) -> Vec<Column> {
    let columns = columns.iter().map(|(name, data_type, cast)| Column {
        name: (*name).to_owned(),
        data_type: (*data_type).to_owned(),
        cast: (*cast).to_owned(),
        is_required: *name == "required",
        is_generated: false,
        loose_collation: None,
    });
    columns.collect()
}

fn orders(primary_key: &[usize]) -> RowLayout {
    let columns = [
        ("id", DataType::Int64),
        ("a \"b\"", DataType::Decimal128(10, 2)),
        ("at", DataType::Timestamp(TimeUnit::Microsecond, None)),
    ];
    layout(&columns, primary_key)
}

fn table(dialect: DatabaseDialect, name: &str, primary_key: &[usize]) -> Table {
    let mut table = Table::of_layout(dialect, name, &orders(primary_key)).expect("supported types");
    let found = columns(&[
        ("id", "bigint", "bigint"),
        ("a \"b\"", "numeric(10,2)", "numeric"),
        ("at", "timestamp with time zone", "timestamp with time zone"),
    ]);
    table.found = found.into();
    table
}

fn sql(table: &Table, action: Action) -> String {
    Statement::new(table, action).sql()
}

#[test]
fn statements_for_postgres() {
    let keyed = table(DatabaseDialect::Postgres, "shop.orders", &[0]);
    assert_eq!(
        keyed.create(),
        r#"CREATE TABLE "shop"."orders" ("id" BIGINT, "a ""b""" NUMERIC(10,2), "at" TIMESTAMP, PRIMARY KEY ("id"))"#
    );
    assert_eq!(
        sql(&keyed, Action::Upsert),
        r#"INSERT INTO "shop"."orders" ("id", "a ""b""", "at") OVERRIDING SYSTEM VALUE SELECT new.c0::bigint, new.c1::numeric, new.c2::timestamp with time zone FROM unnest($1::text[], $2::text[], $3::text[]) AS new (c0, c1, c2) ON CONFLICT ("id") DO UPDATE SET "a ""b""" = excluded."a ""b""", "at" = excluded."at""#
    );
    assert_eq!(
        sql(&keyed, Action::Delete),
        r#"DELETE FROM "shop"."orders" AS old USING unnest($1::text[]) AS new (c0) WHERE old."id" = new.c0::bigint"#
    );
    let added = table(DatabaseDialect::Postgres, "orders", &[]);
    assert!(!added.create().contains("PRIMARY KEY"));
    assert!(!sql(&added, Action::Insert).contains("ON CONFLICT"));
}

#[test]
fn statements_for_sqlite() {
    let keyed = table(DatabaseDialect::Sqlite, "shop.orders", &[0, 2]);
    assert_eq!(
        keyed.create(),
        r#"CREATE TABLE "shop.orders" ("id" INTEGER, "a ""b""" NUMERIC, "at" TIMESTAMP, PRIMARY KEY ("id", "at"))"#
    );
    assert_eq!(
        sql(&keyed, Action::Upsert),
        r#"INSERT INTO "shop.orders" ("id", "a ""b""", "at") VALUES (?1, ?2, ?3) ON CONFLICT ("id", "at") DO UPDATE SET "a ""b""" = excluded."a ""b""""#
    );
    assert_eq!(
        sql(&keyed, Action::Delete),
        r#"DELETE FROM "shop.orders" AS old WHERE old."id" = ?1 AND old."at" = ?2"#
    );
    let only_keys = table(DatabaseDialect::Sqlite, "orders", &[0, 1, 2]);
    assert!(sql(&only_keys, Action::Upsert).ends_with("DO NOTHING"));
}

#[test]
fn tables_are_widened_or_refused() {
    let widen = |found: &[(&str, &str)]| {
        let found: Vec<_> = found
            .iter()
            .map(|(name, full)| (*name, *full, ""))
            .collect();
        let mut table = table(DatabaseDialect::Postgres, "orders", &[0]);
        table.found = columns(&found).into();
        table.check_layout(&orders(&[0])).map(|()| table.widen())
    };
    let (amount, at) = ("a \"b\"", "timestamp without time zone");
    let added = widen(&[("id", "integer"), ("at", at), ("more", "text")]);
    assert_eq!(
        added.expect("widens"),
        r#"ALTER TABLE "orders" ADD COLUMN "a ""b""" NUMERIC(10,2)"#
    );
    for fits in ["numeric", "numeric(12,2)", "text", "character varying(20)"] {
        let found = widen(&[("id", "bigint"), (amount, fits), ("at", at)]);
        assert!(found.expect("fits").is_empty());
    }
    for narrow in ["numeric(10,1)", "numeric(10,0)", "real", "double precision"] {
        let found = widen(&[("id", "bigint"), (amount, narrow), ("at", at)]);
        assert!(matches!(found, Err(SinkError::Narrow { .. })), "{narrow}");
    }
    for narrow in ["date", "timestamp(3) without time zone"] {
        let found = widen(&[("id", "bigint"), ("at", narrow)]);
        assert!(matches!(found, Err(SinkError::Narrow { .. })), "{narrow}");
    }
    let required = widen(&[("id", "bigint"), ("required", "text")]);
    assert_eq!(
        required.expect_err("nothing fills it").to_string(),
        "column \"required\" of table orders is NOT NULL without a DEFAULT, and the rows don't have it"
    );
    for other in [&[("at", at)][..], &[]] {
        let found = widen(other);
        assert!(matches!(found, Err(SinkError::OtherColumns { .. })));
    }
}

#[test]
fn what_a_database_cannot_store_is_refused() {
    let check = |name: &str, data_type: DataType| {
        let layout = layout(&[(name, data_type)], &[]);
        Table::of_layout(DatabaseDialect::Postgres, "orders", &layout).err()
    };
    let nanos = DataType::Timestamp(TimeUnit::Nanosecond, None);
    assert!(matches!(check("at", nanos), Some(SinkError::Type { .. })));
    let long = "x".repeat(64);
    assert!(matches!(
        check(&long, DataType::Int64),
        Some(SinkError::LongName { .. })
    ));
}

/// `+1ab` upserts the key 1 with two cells, `*1ab` does so with other columns, and `-1..` deletes it. `_` is unchanged.
#[test]
fn the_net_effect_has_few_statements() {
    let cases = [
        ("+2ab +1cd +2ef", "Upsert 1cd 2ef"),
        ("+1ab +1_c +1d_", "Upsert 1dc"),
        ("+1_a +1_b +2cd", "Upsert 2cd; Patch 1b"),
        ("+1_a +1bc", "Upsert 1bc"),
        ("+9ab -1..", "Delete 1; Upsert 9ab"),
        ("+1ab -1.. +1_c", "Delete 1; Patch 1c"),
        ("*1ab +1_c *2de", "Upsert 1ab 2de; Patch 1c"),
    ];
    let tables = [(); 2].map(|()| table(DatabaseDialect::Sqlite, "orders", &[0]));
    let cell = |text: &'static str| {
        if text == "_" {
            DatabaseValue::Unchanged
        } else {
            text.into()
        }
    };
    for (history, expected) in cases {
        let changes = history.split(' ').map(|text| RowChange {
            table: text.starts_with('*').into(),
            action: if text.starts_with('-') {
                Action::Delete
            } else {
                Action::Upsert
            },
            cells: (1..4).map(|at| cell(&text[at..=at])).collect(),
        });
        let changes: Vec<_> = changes.collect();
        let steps = plan::net(&tables, &changes).into_iter().map(|step| {
            let mut text = format!("{:?}", step.statement.action);
            for row in step.rows {
                text.push(' ');
                text.extend(
                    step.statement
                        .columns
                        .iter()
                        .map(|at| row.cells[*at].to_string()),
                );
            }
            text
        });
        assert_eq!(steps.collect::<Vec<_>>().join("; "), expected, "{history}");
    }
}

#[test]
fn a_wider_column_of_mysql_keeps_its_attributes() {
    let layout = layout(&[("n", DataType::Float64)], &[]);
    let mut table =
        Table::of_layout(DatabaseDialect::Mysql, "t", &layout).expect("supported types");
    table.found = columns(&[("n", "bigint", "")]).into();
    let definition =
        "CREATE TABLE `t` (\n  `n` bigint NOT NULL DEFAULT '0' COMMENT 'a,',\n  KEY `n` (`n`)\n)";
    let table = table.widening_only(&[("n".to_owned(), DataType::Int64)]);
    let narrow = table.narrow_columns().into_iter();
    assert_eq!(
        Vec::from_iter(narrow.map(|(column, wider)| table.alter(column, &wider, definition))),
        ["ALTER TABLE `t` MODIFY `n` DOUBLE NOT NULL DEFAULT '0' COMMENT 'a,'"]
    );
}
