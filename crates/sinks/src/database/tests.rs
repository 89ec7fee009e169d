//! The statements for each database.

use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, TimeUnit};

use super::table::{Column, Dialect, Table};
use crate::{Layout, SinkError};

fn layout(columns: &[(&str, DataType)], primary_key: &[usize]) -> Layout {
    let fields = columns.iter();
    let fields = fields.map(|(name, data_type)| Field::new(*name, data_type.clone(), true));
    Layout {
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
    });
    columns.collect()
}

fn table(dialect: Dialect, name: &str, primary_key: &[usize]) -> Table {
    let columns = [
        ("id", DataType::Int64),
        ("a \"b\"", DataType::Decimal128(10, 2)),
        ("at", DataType::Timestamp(TimeUnit::Microsecond, None)),
    ];
    Table::new(dialect, name, layout(&columns, primary_key)).expect("supported types")
}

#[test]
fn statements_for_postgres() {
    let found = columns(&[
        ("id", "bigint", "bigint"),
        ("a \"b\"", "numeric(10,2)", "numeric"),
        ("at", "timestamp with time zone", "timestamp with time zone"),
    ]);
    let keyed = table(Dialect::Postgres, "shop.orders", &[0]);
    assert_eq!(
        keyed.create(),
        r#"CREATE TABLE "shop"."orders" ("id" BIGINT, "a ""b""" NUMERIC(10,2), "at" TIMESTAMP, PRIMARY KEY ("id"))"#
    );
    assert_eq!(
        keyed.write(&found),
        r#"INSERT INTO "shop"."orders" ("id", "a ""b""", "at") SELECT new.c0::bigint, new.c1::numeric, new.c2::timestamp with time zone FROM unnest($1::text[], $2::text[], $3::text[]) AS new (c0, c1, c2) ON CONFLICT ("id") DO UPDATE SET "a ""b""" = excluded."a ""b""", "at" = excluded."at""#
    );
    assert_eq!(
        keyed.delete(&found).as_deref(),
        Some(
            r#"DELETE FROM "shop"."orders" AS old USING unnest($1::text[]) AS new (c0) WHERE old."id" = new.c0::bigint"#
        )
    );
    let added = table(Dialect::Postgres, "orders", &[]);
    assert!(!added.create().contains("PRIMARY KEY"));
    assert!(!added.write(&found).contains("ON CONFLICT"));
    assert_eq!(added.delete(&found), None);
}

#[test]
fn statements_for_sqlite() {
    let keyed = table(Dialect::Sqlite, "shop.orders", &[0, 2]);
    assert_eq!(
        keyed.create(),
        r#"CREATE TABLE "shop.orders" ("id" INTEGER, "a ""b""" NUMERIC, "at" TIMESTAMP, PRIMARY KEY ("id", "at"))"#
    );
    assert_eq!(
        keyed.write(&[]),
        r#"INSERT INTO "shop.orders" ("id", "a ""b""", "at") VALUES (?, ?, ?) ON CONFLICT ("id", "at") DO UPDATE SET "a ""b""" = excluded."a ""b""""#
    );
    assert_eq!(
        keyed.delete(&[]).as_deref(),
        Some(r#"DELETE FROM "shop.orders" AS old WHERE old."id" = ? AND old."at" = ?"#)
    );
    let only_keys = table(Dialect::Sqlite, "orders", &[0, 1, 2]);
    assert!(only_keys.write(&[]).ends_with("DO NOTHING"));
}

#[test]
fn tables_are_widened_or_refused() {
    let table = table(Dialect::Postgres, "orders", &[0]);
    let widen = |found: &[(&str, &str)]| {
        let found: Vec<_> = found
            .iter()
            .map(|(name, full)| (*name, *full, ""))
            .collect();
        table.widen(&columns(&found))
    };
    let (amount, at) = ("a \"b\"", "timestamp without time zone");
    let added = widen(&[("id", "integer"), ("at", at), ("more", "text")]);
    assert_eq!(
        added.expect("widens"),
        [r#"ALTER TABLE "orders" ADD COLUMN "a ""b""" NUMERIC(10,2)"#]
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
        Table::new(Dialect::Postgres, "orders", layout).err()
    };
    let nanos = DataType::Timestamp(TimeUnit::Nanosecond, None);
    assert!(matches!(check("at", nanos), Some(SinkError::Type { .. })));
    let long = "x".repeat(64);
    assert!(matches!(
        check(&long, DataType::Int64),
        Some(SinkError::LongName { .. })
    ));
}
