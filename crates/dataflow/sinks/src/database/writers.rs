//! Asks a database which sinks have written to some tables.
//!
//! A sink has a row among its positions for each of its tables; see [`super::claims`]. A connector without such rows was last run by release 0.4 or
//! earlier, and may have written to any table. A SQL sink that hasn't run since release 0.5 has [`super::old_positions`].
//!
//! An application leaves no such trace, but PostgreSQL shows which other logins may insert.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_plugin::TargetWriter;

use super::claims::{POSITIONS as CONNECTORS, Past, TABLE_PARTITION, writer_name};
use super::dialect::DatabaseDialect;
use super::old_positions::{JOBS, MOVED, OFFSETS};
use super::scan::{text_literal, texts};
use super::{Driver, postgres};
use crate::SinkError;
use crate::error::mysql_codes;

/// Where the wanted tables and the tables of positions are. Sinks with other settings keep their positions in other schemas.
struct Places {
    dialect: DatabaseDialect,
    /// Schemas and folded names.
    existing: BTreeSet<(String, String)>,
    wanted: BTreeSet<(String, String)>,
}

pub(super) async fn writers(
    driver: &mut dyn Driver,
    tables: &[&str],
) -> Result<Vec<TargetWriter>, SinkError> {
    let places = Places::read(driver, tables).await?;
    let (mut writers, unreadable) = places.sinks(driver).await?;
    let logins = places.other_logins(driver).await?.into_iter();
    let unreadable = unreadable.into_iter();
    let names = unreadable
        .map(|table| format!("a sink in {table}, which this user can't read,"))
        .chain(logins.map(|login| format!("the database user {login}")));
    writers.extend(names.map(|name| TargetWriter {
        name,
        ..TargetWriter::default()
    }));
    Ok(writers)
}

/// The sinks of a table, as far as this user may read their positions.
pub(super) async fn sinks(
    driver: &mut dyn Driver,
    table: &str,
) -> Result<Vec<TargetWriter>, SinkError> {
    let places = Places::read(driver, &[table]).await?;
    Ok(places.sinks(driver).await?.0)
}

/// Fails if a sink with another name has copied other topics to the table, or if positions that we may not read could show that.
pub(super) async fn check_unshared(
    driver: &mut dyn Driver,
    table: &str,
    (name, topics): (&str, &[&str]),
) -> Result<(), SinkError> {
    let is_rival = |it: &TargetWriter| {
        it.is_certain
            && it.name != name
            && it
                .topics
                .iter()
                .any(|(topic, _)| !topics.contains(&&**topic))
    };
    let places = Places::read(driver, &[table]).await?;
    let ((writers, mut unreadable), table) = (places.sinks(driver).await?, table.to_owned());
    if let Some(other) = writers.into_iter().find(is_rival) {
        let other = other.name;
        return Err(SinkError::SharedTable { table, other });
    }
    let Some(positions) = unreadable.pop() else {
        return Ok(());
    };
    // The sinks of other tenants don't matter if none of them may write this table.
    match places.dialect == DatabaseDialect::Postgres
        && places.other_logins(driver).await?.is_empty()
    {
        true => Ok(()),
        false => Err(SinkError::HiddenSinks { table, positions }),
    }
}

impl Places {
    async fn read(driver: &mut dyn Driver, tables: &[&str]) -> Result<Self, SinkError> {
        let dialect = driver.dialect();
        let names = tables.iter().map(|name| split(dialect, name).1);
        let names = names
            .chain([CONNECTORS, JOBS])
            .map(|name| text_literal(dialect, name));
        let names = Vec::from_iter(names).join(", ");
        // The third result is 1 if a name without a schema means this table.
        let sql = match dialect {
            DatabaseDialect::Postgres => format!(
                "SELECT nspname, relname, pg_table_is_visible(pg_class.oid)::int FROM pg_class
                JOIN pg_namespace ON pg_namespace.oid = relnamespace WHERE relname IN ({names})"
            ),
            DatabaseDialect::Mysql => format!(
                "SELECT table_schema, table_name, table_schema = database() FROM information_schema.tables WHERE table_name IN ({names})"
            ),
            DatabaseDialect::Sqlite => "SELECT 'main', name, 1 FROM sqlite_master".to_owned(),
        };
        let (mut existing, mut wanted) = (BTreeSet::new(), BTreeSet::new());
        for [schema, name, is_default] in texts(driver, &sql).await? {
            let is_meant = |table: &&str| {
                let (of, table) = split(dialect, table);
                dialect.fold(table) == dialect.fold(&name)
                    && of.map_or(is_default == "1", |of| {
                        dialect.fold(of) == dialect.fold(&schema)
                    })
            };
            let place = (schema.clone(), dialect.fold(&name));
            wanted.extend(tables.iter().any(is_meant).then(|| place.clone()));
            existing.insert(place);
        }
        Ok(Self {
            dialect,
            existing,
            wanted,
        })
    }

    /// The sinks of the wanted tables, and the tables of positions that this user may not read.
    async fn sinks(
        &self,
        driver: &mut dyn Driver,
    ) -> Result<(Vec<TargetWriter>, Vec<String>), SinkError> {
        let (mut writers, mut unreadable) = (Vec::new(), Vec::new());
        for (schema, table) in &self.existing {
            let found = match table.as_str() {
                CONNECTORS => self.connectors(driver, schema).await,
                JOBS => self.jobs(driver, schema).await,
                _ => continue,
            };
            match found {
                Err(error) if is_denied(&error) => unreadable.push(format!("{schema}.{table}")),
                found => writers.extend(found?),
            }
        }
        Ok((writers, unreadable))
    }

    /// The other logins that may insert into a wanted table. Every server has a superuser, so one counts only if it owns positions that we
    /// may not read. MySQL shows the grants of others only to administrators.
    async fn other_logins(&self, driver: &mut dyn Driver) -> Result<Vec<String>, SinkError> {
        if self.dialect != DatabaseDialect::Postgres || self.wanted.is_empty() {
            return Ok(Vec::new());
        }
        let literal = |name: &str| text_literal(self.dialect, name);
        let wanted = self.wanted.iter();
        let wanted =
            wanted.map(|(schema, name)| format!("({}, {})", literal(schema), literal(name)));
        let sql = format!(
            "SELECT DISTINCT rolname::text FROM pg_roles, pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
            WHERE (nspname::text, relname::text) IN ({}) AND rolcanlogin AND rolname NOT IN (current_user, session_user)
            AND has_any_column_privilege(pg_roles.oid, pg_class.oid, 'INSERT')
            AND (NOT rolsuper OR pg_roles.oid IN (SELECT relowner FROM pg_class positions WHERE relname IN ('{CONNECTORS}', '{JOBS}')
                AND NOT (has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(positions.oid, 'SELECT'))))
            ORDER BY 1",
            Vec::from_iter(wanted).join(", ")
        );
        Ok(texts::<1>(driver, &sql)
            .await?
            .into_iter()
            .flatten()
            .collect())
    }

    /// True if a sink whose positions are in the schema `home` may mean a wanted table by this name.
    fn is_wanted(&self, home: &str, name: &str) -> bool {
        let (dialect, (schema, name)) = (self.dialect, split(self.dialect, name));
        let name = dialect.fold(name);
        // Its search path may lead to any other schema.
        let is_anywhere = dialect == DatabaseDialect::Postgres
            && schema.is_none()
            && !self.existing.contains(&(home.to_owned(), name.clone()));
        let schema = dialect.fold(schema.unwrap_or(home));
        let mut wanted = self.wanted.iter();
        wanted.any(|it| it.1 == name && (is_anywhere || dialect.fold(&it.0) == schema))
    }

    async fn connectors(
        &self,
        driver: &mut dyn Driver,
        schema: &str,
    ) -> Result<Vec<TargetWriter>, SinkError> {
        let (partition, from) = (self.dialect.quote("partition"), self.dialect.quote(schema));
        let sql = format!(
            "SELECT DISTINCT connector, topic, topic_id, CASE WHEN {partition} = {TABLE_PARTITION} THEN epoch END
            FROM {from}.{CONNECTORS} WHERE {partition} = {TABLE_PARTITION} OR next_offset <> 0"
        );
        let mut all = BTreeMap::<String, (TargetWriter, bool)>::new();
        for [connector, topic, id, past] in texts(driver, &sql).await? {
            let (writer, has_tables) = all.entry(connector).or_default();
            if let Ok(past) = past.parse::<i64>() {
                *has_tables = true;
                let is_wanted = self.is_wanted(schema, &id);
                writer.is_certain |= is_wanted;
                writer.has_earlier_rows |= is_wanted && past == Past::Rows as i64;
            } else {
                writer.topics.insert((topic, id));
            }
        }
        all.retain(|_, (writer, has_tables)| writer.is_certain || !*has_tables);
        let named = all
            .into_iter()
            .map(|(name, (writer, has_tables))| TargetWriter {
                name: writer_name(&name),
                has_earlier_rows: writer.has_earlier_rows || !has_tables,
                ..writer
            });
        Ok(named.collect())
    }

    async fn jobs(
        &self,
        driver: &mut dyn Driver,
        schema: &str,
    ) -> Result<Vec<TargetWriter>, SinkError> {
        let from = self.dialect.quote(schema);
        let sql = format!(
            "SELECT job, topic, topic_id, min(stored_at.partition) FROM {from}.{JOBS} JOIN {from}.{OFFSETS} stored_at USING (job)
            WHERE topic_id <> '{MOVED}' GROUP BY job, topic, topic_id HAVING max(next_offset) > 0"
        );
        let jobs = texts(driver, &sql).await?.into_iter();
        let jobs = jobs.filter_map(|[job, topic, id, first]| {
            let (table, name) = job.rsplit_once('/')?;
            self.is_wanted(schema, table).then(|| TargetWriter {
                name: format!("sink {name}"),
                topics: BTreeSet::from([(topic, id)]),
                is_certain: true,
                has_earlier_rows: first.parse() != Ok(TABLE_PARTITION),
            })
        });
        Ok(jobs.collect())
    }
}

/// The schema, if the name has one, and the rest.
pub(super) fn split(dialect: DatabaseDialect, name: &str) -> (Option<&str>, &str) {
    match name
        .rsplit_once('.')
        .filter(|_| dialect != DatabaseDialect::Sqlite)
    {
        Some((schemas, name)) => (schemas.rsplit('.').next(), name),
        None => (None, name),
    }
}

fn is_denied(error: &SinkError) -> bool {
    match error {
        SinkError::Postgres(error) => postgres::is_denied(error),
        _ => error.mysql_code() == Some(mysql_codes::ACCESS_DENIED_TO_TABLE),
    }
}
