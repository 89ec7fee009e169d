//! Queries of PostgreSQL's catalog.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_sinks::copy_comment;
use pgwire_replication::Lsn;
use serde::Deserialize;

use super::error::{CaptureError, Result};
use super::pgoutput::{Relation, RelationColumn};
use super::position::parse_lsn;
use super::session::{Session, commas, identifier, literal};
use super::settings::Settings;
use crate::cdc::rules::TABLE_LIST;

/// A table that can be published.
#[derive(Default, Deserialize)]
pub struct TableEntry {
    pub oid: u32,
    pub schema: String,
    pub name: String,
    pub is_partitioned: bool,
    pub is_partition: bool,
    /// `pg_class.relreplident`.
    pub identity: char,
    /// The table of which this one is a partition.
    pub parent: Option<u32>,
    /// The tables that inherit from it, also through others.
    pub heirs: Vec<TableName>,
    /// The generated columns, which the stream may lack.
    pub computed: Vec<String>,
    /// The indexes that can be a replica identity.
    pub keys: Vec<KeyEntry>,
    /// `pg_attribute.attgenerated` of the generated columns, by name. Empty before PostgreSQL 18, which allows them in any identity.
    pub generated: BTreeMap<String, char>,
    /// True if the replica identity is an index with a generated column.
    pub has_generated_key: bool,
    /// True if the user may add the table to the existing publication, and read all its rows.
    pub is_permitted: bool,
    pub is_owned: bool,
    /// True if a sink of this source has created it.
    pub is_copy: bool,
    /// True if an extension owns the table or its schema, as with the work tables of `pg_repack`.
    pub is_of_extension: bool,
    pub published: Option<Published>,
    /// The publication's `publish_via_partition_root`, if it exists.
    pub via_root: Option<bool>,
}

#[derive(Deserialize)]
pub struct TableName {
    pub schema: String,
    pub name: String,
}

#[derive(Deserialize)]
pub struct KeyEntry {
    pub name: String,
    pub is_primary: bool,
    /// True if `REPLICA IDENTITY USING INDEX` names it.
    pub is_chosen: bool,
    /// True if it identifies each row, and the table has no other primary key.
    pub is_usable: bool,
    pub columns: Vec<String>,
}

/// A publication of any owner.
#[derive(Default, Deserialize)]
pub struct PublicationEntry {
    pub oid: u32,
    pub name: String,
    pub comment: Option<String>,
    /// True if it publishes updates or deletes.
    pub needs_identity: bool,
    pub sends_stored_columns: bool,
    pub is_via_root: bool,
    pub has_all_tables: bool,
    pub schemas: BTreeSet<String>,
    pub tables: BTreeMap<u32, Listing>,
}

/// How a publication lists a table.
#[derive(Default, Deserialize)]
pub struct Listing {
    /// Empty without a column list.
    pub columns: Vec<String>,
    /// The columns that the row filter reads.
    pub filtered: Vec<String>,
}

/// The part of a table that is published. Before PostgreSQL 15, it is always the whole.
#[derive(Deserialize)]
pub struct Published {
    #[serde(rename = "attnames")]
    pub columns: Option<Vec<String>>,
    #[serde(rename = "rowfilter")]
    pub rows: Option<String>,
}

#[derive(Clone, Default, Deserialize)]
pub struct ColumnEntry {
    pub name: String,
    pub type_oid: u32,
    pub modifier: i32,
    /// What follows `::` in a cast to the column's type and collation.
    pub cast: String,
    /// `pg_attribute.attnum`. 0 if the catalog no longer has the column.
    pub number: u16,
    /// Its type as `format_type` has it.
    pub type_name: String,
    pub collation: Option<CollationEntry>,
    pub is_required: bool,
    pub is_identity: bool,
    pub default: Option<String>,
    /// The place in the primary key or, without one, in a unique index of required columns.
    pub key_rank: Option<i32>,
}

#[derive(Clone, Deserialize)]
pub struct CollationEntry {
    /// In the spelling of ICU or of the C library.
    pub locale: String,
    pub is_deterministic: bool,
}

#[derive(Default, Deserialize)]
pub struct TypeEntry {
    pub oid: u32,
    pub name: String,
    /// False for types such as composites, which users can name like a built-in type.
    pub is_scalar: bool,
    /// The base type of a domain.
    pub base: Option<u32>,
    /// The modifier of a domain, or the scale of `money` in the server's locale.
    pub modifier: i32,
    /// The element type of an array.
    pub element: Option<u32>,
    /// The labels of an enum, in their order.
    pub labels: Option<Vec<String>>,
}

#[derive(Deserialize)]
pub struct SlotEntry {
    pub is_ours: bool,
    pub is_lost: bool,
    /// Why the slot is invalid. Servers before version 17 don't have it.
    pub invalidation: Option<String>,
    pub process: Option<i32>,
    pub confirmed: Option<String>,
    pub held_bytes: Option<i64>,
    /// How much more WAL may be written until the slot is lost.
    pub safe_bytes: Option<i64>,
}

impl TableEntry {
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    /// The name in a statement. It includes partitions, but no tables that inherit from this one.
    pub fn sql(&self) -> String {
        let only = if self.is_partitioned { "" } else { "ONLY " };
        format!(
            "{only}{}.{}",
            identifier(&self.schema),
            identifier(&self.name)
        )
    }

    pub fn is_captured(&self, settings: &Settings) -> bool {
        self.published.is_some() && settings.captures(&self.schema, &self.name)
    }

    /// True if the options ask for this table, whether it is published or not.
    pub fn is_wanted(&self, settings: &Settings) -> bool {
        let configured = settings.config.boolean("publish.via.partition.root");
        let has_own_topic = match self.via_root.unwrap_or(configured) {
            true => !self.is_partition,
            false => !self.is_partitioned,
        };
        has_own_topic && self.is_chosen(settings)
    }

    /// True if the options match this table, and it is the application's.
    pub fn is_chosen(&self, settings: &Settings) -> bool {
        let is_unasked = self.is_of_extension
            && self.published.is_none()
            && settings.owns_publication()
            && settings.config.text(TABLE_LIST).is_empty();
        !self.is_copy && !is_unasked && settings.captures(&self.schema, &self.name)
    }

    /// True if it is the connector's job to add this table to the publication.
    pub fn is_due(&self, settings: &Settings) -> bool {
        settings.publication_mode() == "filtered"
            && self.published.is_none()
            && self.is_wanted(settings)
            && !self.lacks_key(settings)
    }

    /// The primary key, or else a unique index of columns that are NOT NULL.
    pub fn key(&self) -> Option<&KeyEntry> {
        self.keys.iter().find(|it| {
            it.is_primary || (it.is_usable && !self.is_partitioned && !self.is_partition)
        })
    }

    /// True if the options need a key, and the table can have none.
    pub fn lacks_key(&self, settings: &Settings) -> bool {
        settings.tables_topic.is_some() && self.key().is_none() && !self.has_hidden_key(settings)
    }

    /// True if the stream can have all columns of its key.
    fn has_sent_key(&self) -> bool {
        let is_sent = |it: &String| !self.computed.contains(it) || self.generated.contains_key(it);
        self.key().is_some_and(|it| it.columns.iter().all(is_sent))
    }

    /// True if its topic has a [hidden key](crate::cdc::hidden_key), or will get one. A partitioned table gets none, because the
    /// application's updates would fail in each new partition, until that has a full identity.
    pub fn has_hidden_key(&self, settings: &Settings) -> bool {
        let (keys, is_new) = (
            &settings.hidden_keys,
            !self.has_sent_key() && !settings.has_custom_key(&self.full_name()),
        );
        if !settings.owns_publication()
            || (keys.is_empty() && !is_new)
            || self.is_partitioned
            || self.is_partition
            || !self.is_chosen(settings)
        {
            return false;
        }
        let topic = settings.topic(&self.schema, &self.name);
        keys.contains(&topic) || (is_new && keys.allows(&topic))
    }

    /// True if the stream has this column. Before version 18 it has no generated ones, even if the catalog lists them as published.
    pub fn sends(&self, column: &str, is_generated: bool) -> bool {
        let published = self.published.as_ref();
        let listed = published.and_then(|part| part.columns.as_ref());
        listed.is_none_or(|names| names.iter().any(|name| name == column))
            && (!is_generated || self.generated.contains_key(column))
    }

    /// The table as the stream would describe it, and the catalog's entries for its columns.
    pub async fn describe(&self, session: &mut Session) -> Result<(Relation, Vec<ColumnEntry>)> {
        let mut generated = Vec::from_iter(self.generated.keys().cloned());
        generated.retain(|name| self.sends(name, true));
        let columns = columns(session, self.oid, &generated).await?;
        let relation = self.relation(&columns);
        if self.has_generated_key {
            check_generated_key(session, &relation).await?;
        }
        Ok((relation, columns))
    }

    fn relation(&self, columns: &[ColumnEntry]) -> Relation {
        let columns = columns
            .iter()
            .filter(|column| self.sends(&column.name, false));
        let columns = columns.map(|column| RelationColumn {
            is_identity: column.is_identity,
            name: column.name.clone(),
            type_oid: column.type_oid,
            modifier: column.modifier,
        });
        Relation {
            oid: self.oid,
            schema: self.schema.clone(),
            name: self.name.clone(),
            has_full_identity: self.identity == 'f',
            columns: columns.collect(),
        }
    }
}

/// True if the index `i` is the replica identity of the table `t`.
const IS_IDENTITY: &str = "i.indrelid = t.oid AND i.indisvalid AND i.indimmediate
    AND CASE t.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident END";
/// The columns of the index `i`, without those in `INCLUDE`.
pub const INDEXED: &str = "(i.indkey::int2[])[0:i.indnkeyatts - 1]";

/// All logged tables of users, in the order of their oids, or only the one with this full name.
pub async fn tables(
    session: &mut Session,
    publication: &str,
    name: Option<&str>,
) -> Result<Vec<TableEntry>> {
    let named = |schema: &str, table: &str| {
        name.map(|name| format!("AND {schema} || '.' || {table} = {}", literal(name)))
            .unwrap_or_default()
    };
    let (is_listed, is_named) = (
        named("schemaname", "tablename"),
        named("nspname", "relname"),
    );
    let copy = literal(&copy_comment(publication));
    let publication = literal(publication);
    let sql = format!(
        "WITH published AS MATERIALIZED (SELECT * FROM pg_publication_tables WHERE pubname = {publication} {is_listed})
         SELECT c.oid::int8, nspname AS schema, relname AS name, relkind = 'p' AS is_partitioned, relispartition AS is_partition,
             relreplident AS identity, to_json(published) AS published,
             (SELECT pubviaroot FROM pg_publication WHERE pubname = {publication}) AS via_root,
             ((SELECT pg_has_role(pubowner, 'USAGE') FROM pg_publication WHERE pubname = {publication}) AND pg_has_role(relowner, 'USAGE')
                 AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid)
             ) IS TRUE AS is_permitted, pg_has_role(relowner, 'USAGE') AS is_owned,
             (obj_description(c.oid, 'pg_class') = {copy}) IS TRUE AS is_copy,
             EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
                 OR EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_namespace'::regclass AND objid = n.oid AND deptype = 'e') AS is_of_extension,
             (SELECT inhparent::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition) AS parent,
             CASE WHEN relkind = 'r' AND relhassubclass THEN ARRAY(
                 WITH RECURSIVE below (heir) AS (SELECT c.oid UNION SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = heir)
                 SELECT json_build_object('schema', s.nspname, 'name', k.relname)
                 FROM below JOIN pg_class k ON k.oid = heir AND heir <> c.oid JOIN pg_namespace s ON s.oid = k.relnamespace ORDER BY heir
             ) ELSE '{{}}' END AS heirs,
             ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped) AS computed,
             ARRAY(
                 SELECT json_build_object(
                     'name', (SELECT relname FROM pg_class WHERE oid = indexrelid), 'is_primary', indisprimary, 'is_chosen', indisreplident,
                     'is_usable', indisprimary OR (indexprs IS NULL AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)
                         AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY ({INDEXED}) AND NOT (attnotnull AND attgenerated = ''))),
                     'columns', ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY ({INDEXED}))
                 )
                 FROM pg_index i WHERE indrelid = c.oid AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL
                 ORDER BY indisprimary DESC, indisreplident DESC, indexrelid
             ) AS keys,
             (SELECT coalesce(json_object_agg(attname, attgenerated), '{{}}') FROM pg_attribute
              WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped AND current_setting('server_version_num')::int >= 180000
             ) AS generated,
             EXISTS (
                 SELECT FROM pg_class t JOIN pg_index i ON {IS_IDENTITY} JOIN pg_attribute ON attrelid = t.oid AND attnum = ANY ({INDEXED})
                 WHERE t.oid = c.oid AND attgenerated <> ''
             ) AS has_generated_key
         FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
             LEFT JOIN published ON schemaname = nspname AND tablename = relname
         WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND nspname NOT IN ('pg_catalog', 'information_schema') {is_named}
         ORDER BY c.oid"
    );
    session.select(&sql).await
}

/// All publications of the database. Unlike `pg_publication_tables`, this locks no table.
pub async fn publications(session: &mut Session) -> Result<Vec<PublicationEntry>> {
    let names = |test: &str| {
        format!("ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = prrelid AND {test})")
    };
    // Older servers have no schemas, column lists or row filters in a publication.
    let (schemas, listed, filtered) = match version(session).await? {
        ..15 => ("'{}'::text[]", "false", "false"),
        _ => (
            "ARRAY(SELECT nspname FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid WHERE pnpubid = p.oid)",
            "attnum = ANY (prattrs::int2[])",
            "strpos(prqual::text, ':varattno ' || attnum || ' ') > 0",
        ),
    };
    let (listed, filtered) = (names(listed), names(filtered));
    let sql = format!(
        "SELECT p.oid::int8, pubname AS name, obj_description(p.oid, 'pg_publication') AS comment, pubupdate OR pubdelete AS needs_identity, pubviaroot AS is_via_root, puballtables AS has_all_tables,
             (to_json(p) ->> 'pubgencols' = 's') IS TRUE AS sends_stored_columns, {schemas} AS schemas,
             (SELECT coalesce(json_object_agg(prrelid, json_build_object('columns', {listed}, 'filtered', {filtered})), '{{}}')
              FROM pg_publication_rel WHERE prpubid = p.oid) AS tables
         FROM pg_publication p"
    );
    session.select(&sql).await
}

/// The server's major version.
pub async fn version(session: &mut Session) -> Result<u32> {
    let sql = "SELECT current_setting('server_version_num')::int / 10000";
    let [version] = session.row(sql).await?;
    version
        .parse()
        .map_err(|_| CaptureError::Malformed("version"))
}

/// The schemas and names of the unlogged tables. No publication can have them.
pub async fn unlogged(session: &mut Session) -> Result<Vec<TableName>> {
    let sql = "SELECT nspname AS schema, relname AS name FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
        WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY 1, 2";
    session.select(sql).await
}

/// Fails if the identity that the stream has is only a part of the table's, because the rest is generated.
pub async fn check_generated_key(session: &mut Session, relation: &Relation) -> Result<()> {
    if relation.has_full_identity {
        return Ok(());
    }
    let identity = relation.columns.iter().filter(|column| column.is_identity);
    let identity = names(identity.map(|column| &column.name));
    let sent = names(relation.columns.iter().map(|column| &column.name));
    let sql = format!(
        "SELECT EXISTS (
             SELECT FROM pg_index i JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY ({INDEXED})
             WHERE indrelid = {} AND (indisprimary OR indisreplident) GROUP BY indexrelid
             HAVING bool_or(attgenerated <> '' AND attname <> ALL ({sent})) AND array_agg(attname) OPERATOR(pg_catalog.@>) {identity}
         )",
        relation.oid
    );
    match session.row(&sql).await? == ["t"] {
        true => Err(CaptureError::GeneratedKey(relation.full_name())),
        false => Ok(()),
    }
}

fn names<'a>(all: impl Iterator<Item = &'a String>) -> String {
    format!("ARRAY[{}]::name[]", commas(all.map(|name| literal(name))))
}

/// The columns of a table. Generated ones are left out, unless they are in `sent`. Empty if the table was dropped.
pub async fn columns(
    session: &mut Session,
    table: u32,
    sent: &[String],
) -> Result<Vec<ColumnEntry>> {
    let sent = names(sent.iter());
    let sql = format!(
        r#"WITH stored AS (SELECT * FROM pg_attribute WHERE attrelid = {table} AND attnum > 0 AND NOT attisdropped AND (attgenerated = '' OR attname = ANY ({sent}))),
           best AS (
               SELECT {INDEXED} FROM pg_index i
               WHERE indrelid = {table} AND indisunique AND indisvalid AND indpred IS NULL
                   AND ARRAY(SELECT attnum FROM stored WHERE attnotnull) OPERATOR(pg_catalog.@>) {INDEXED}
               ORDER BY indisprimary DESC, indisreplident DESC, indimmediate DESC, indexrelid LIMIT 1
           )
           SELECT attname AS name, atttypid::int8 AS type_oid, atttypmod AS modifier, attnotnull AS is_required,
               format_type(atttypid, atttypmod) || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation, '') AS "cast",
               attnum AS number, format_type(atttypid, atttypmod) AS type_name,
            (SELECT json_build_object('is_deterministic', collisdeterministic, 'locale', CASE collprovider
                    WHEN 'd' THEN coalesce(to_json(d) ->> 'datlocale', to_json(d) ->> 'daticulocale', datcollate::text)
                    ELSE coalesce(to_json(k) ->> 'colllocale', to_json(k) ->> 'colliculocale', collcollate::text, 'C') END)
                FROM pg_collation k, pg_database d WHERE k.oid = attcollation AND datname = current_database()) AS collation,
               CASE WHEN attgenerated = '' THEN pg_get_expr(adbin, 0) END AS "default", array_position((TABLE best), attnum) AS key_rank,
               t.relreplident = 'f' OR EXISTS (SELECT FROM pg_index i WHERE {IS_IDENTITY} AND attnum = ANY ({INDEXED})) AS is_identity
           FROM stored JOIN pg_class t ON t.oid = attrelid LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
           ORDER BY attnum"#
    );
    session.select(&sql).await
}

/// The types of a table's columns, and those that they are built from.
pub async fn types(session: &mut Session, relation: &Relation) -> Result<Vec<TypeEntry>> {
    let oids = commas(
        relation
            .columns
            .iter()
            .map(|column| column.type_oid.to_string()),
    );
    let sql = format!(
        "WITH RECURSIVE needed (oid) AS (
             SELECT unnest(ARRAY[{oids}]::oid[]) UNION SELECT unnest(ARRAY[typbasetype, typelem]) FROM pg_type JOIN needed USING (oid)
         )
         SELECT t.oid::int8, typname AS name, typtype IN ('b', 'r') AS is_scalar, nullif(typbasetype, 0)::int8 AS base,
             CASE WHEN t.oid = 'money'::regtype THEN scale(0::money::numeric) ELSE typtypmod END AS modifier,
             CASE WHEN typoutput = 'array_out'::regproc THEN typelem::int8 END AS element,
             (SELECT array_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid) AS labels
         FROM pg_type t JOIN needed USING (oid)"
    );
    session.select(&sql).await
}

/// The open transactions that have written. A new slot waits for all of them.
pub async fn writers(session: &mut Session) -> Result<BTreeSet<String>> {
    let sql = "SELECT string_agg(transactionid::text, ' ') FROM pg_locks WHERE locktype = 'transactionid'";
    let [ids] = session.row(sql).await?;
    Ok(ids.split_whitespace().map(str::to_owned).collect())
}

pub async fn slot(session: &mut Session, name: &str) -> Result<Option<SlotEntry>> {
    let sql = format!(
        "SELECT (plugin = 'pgoutput' AND database = current_database()) IS TRUE AS is_ours, (wal_status = 'lost') IS TRUE AS is_lost,
             to_json(s) ->> 'invalidation_reason' AS invalidation, active_pid AS process, confirmed_flush_lsn AS confirmed, pg_current_wal_lsn() - restart_lsn AS held_bytes, safe_wal_size AS safe_bytes
         FROM pg_replication_slots s WHERE slot_name = {}",
        literal(name)
    );
    Ok(session.select(&sql).await?.pop())
}

/// A position after all commits so far, which a replication stream will soon reach.
///
/// A stream has only flushed WAL, and the server may not flush the records of an open transaction for many seconds. An empty commit makes it do so.
pub async fn wal_end(session: &mut Session) -> Result<Lsn> {
    let sql = "SELECT lsn, CASE WHEN lsn > pg_current_wal_flush_lsn() THEN txid_current() END FROM pg_current_wal_insert_lsn() lsn";
    let [end, _] = session.row(sql).await?;
    parse_lsn(&end)
}
