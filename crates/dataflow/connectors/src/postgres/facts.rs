//! What the catalog shows about a captured table. The `captured_tables` compares two such views.
//!
//! A catalog row gets a new `xmin` with each change. So a stamp made of it also shows a change that was undone since.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::catalog::{self, INDEXED, TableEntry};
use super::error::Result;
use super::identity::Survey;
use super::limits::AGED_ROWS_MAX;
use super::session::{Session, commas, literal};
use super::settings::Settings;

/// The list of captured tables stores this, so a new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    pub oid: u32,
    pub name: String,
    /// A stamp of the publication's options.
    pub publication: String,
    /// The codes of the operations that the publication leaves out.
    pub omitted: String,
    /// A stamp of the catalog rows that put the table into the publication.
    pub route: String,
    /// True if the publication names the table itself, without a row filter or a column list.
    pub is_listed: bool,
    /// True if the publication has had the table since its creation.
    pub is_born_published: bool,
    pub has_full_identity: bool,
    /// The constraint that makes the record key unique.
    pub constraint: Option<u32>,
    pub is_deferrable: bool,
    /// True if the changes of a partition don't identify rows by the table's key.
    pub has_unfit_partition: bool,
    /// The full names of [`TableEntry::heirs`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub heirs: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_hidden_key: bool,
    /// The tables that hold the rows: the partitions, or the table itself.
    pub parts: BTreeMap<u32, Part>,
    /// The highest column number so far.
    pub width: u16,
    /// The captured columns.
    pub columns: BTreeMap<String, ColumnFacts>,
    /// A hash of each label of the columns' enums, by its oid.
    pub labels: BTreeMap<u32, i32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Part {
    /// A stamp of its links to the captured table.
    pub link: String,
    /// `pg_class.relfilenode`. A truncate or a rewrite changes it.
    pub storage: u32,
    /// The last transaction that altered it together with its indexes and its TOAST table, as each rewrite does.
    pub altered_by: u32,
    /// True if it was a table of its own before it became a partition.
    pub is_attached: bool,
    pub is_logged: bool,
    /// False if it has rows, or if nobody looked.
    pub is_empty: bool,
    /// True if it has new storage since the last look, and no row that is older. `VACUUM FULL` and `CLUSTER` keep the age of rows.
    pub is_rebuilt: bool,
}

/// The default stands for a column that is gone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ColumnFacts {
    pub number: u16,
    pub altered_by: u32,
    /// True if `ADD COLUMN` gave the existing rows a value.
    pub is_filled: bool,
    pub is_generated: bool,
}

/// True if `ATTACH PARTITION` made the link `i`. Unlike `CREATE TABLE`, it updates the columns in the command that adds the link.
const IS_ATTACHED: &str = "EXISTS (SELECT FROM pg_attribute a WHERE attrelid = i.inhrelid
    AND CASE WHEN attnum < 0 THEN NOT a.xmin = i.xmin ELSE a.xmin = i.xmin AND a.cmin = i.cmin END)";

/// The facts of the captured tables, by topic. Measuring a table locks it, so the parts in `known` are measured only if their storage differs.
pub async fn read(
    session: &mut Session,
    settings: &Settings,
    survey: &Survey<'_>,
    known: &BTreeMap<u32, u32>,
) -> Result<BTreeMap<String, Facts>> {
    let mut captured = survey
        .tables
        .iter()
        .map(|table| (table.oid, table))
        .collect::<BTreeMap<_, _>>();
    captured.retain(|_, table| table.is_captured(settings));
    let unfit = survey.unfit_roots();
    let sql = query(
        &literal(&settings.publication),
        &commas(captured.keys().map(u32::to_string)),
        &commas(known.keys().map(u32::to_string)),
        catalog::version(session).await?,
    );
    let mut all = BTreeMap::new();
    for mut facts in session.select::<Facts>(&sql).await? {
        let Some(table) = captured.get(&facts.oid) else {
            continue;
        };
        facts.name = table.full_name();
        let heirs = table.heirs.iter();
        facts.heirs = heirs
            .map(|it| format!("{}.{}", it.schema, it.name))
            .collect();
        facts.has_hidden_key = table.has_hidden_key(settings);
        facts.has_unfit_partition = unfit.contains(&facts.oid);
        facts.columns.retain(|name, column| {
            let is_unsent = column.is_generated && !settings.computes_columns();
            table.sends(name, is_unsent) && settings.captures_column(&facts.name, name)
        });
        if settings.has_custom_key(&facts.name) || facts.has_hidden_key {
            (facts.constraint, facts.is_deferrable) = (None, false);
        }
        if let Some(part) = facts.parts.get_mut(&facts.oid)
            && !facts.is_listed
            && known
                .get(&facts.oid)
                .is_some_and(|was| *was != part.storage)
        {
            part.is_rebuilt = !has_older_rows(session, table).await?;
        }
        all.insert(settings.topic(&table.schema, &table.name), facts);
    }
    Ok(all)
}

/// True if some of the first rows are older than the table's storage. False also if the user may not read them.
async fn has_older_rows(session: &mut Session, table: &TableEntry) -> Result<bool> {
    let oid = table.oid;
    let may_read =
        format!("SELECT has_table_privilege({oid}, 'SELECT') AND NOT row_security_active({oid})");
    if session.row(&may_read).await? != ["t"] {
        return Ok(false);
    }
    let name = table.sql();
    // A frozen row can be so old that its age has wrapped around.
    let sql = format!(
        "SELECT EXISTS (SELECT FROM (SELECT xmin AS written_by FROM {name} LIMIT {AGED_ROWS_MAX}) r JOIN pg_class k ON k.oid = {oid}
         WHERE NOT written_by = k.xmin AND age(written_by) NOT BETWEEN 0 AND age(relfrozenxid))"
    );
    Ok(session.row(&sql).await? == ["t"])
}

fn query(publication: &str, tables: &str, known: &str, version: u32) -> String {
    let schemas = match version {
        ..15 => "(SELECT 0::oid AS oid, 0::oid AS pnpubid, 0::oid AS pnnspid)",
        _ => "pg_publication_namespace",
    };
    // `pg_partition_tree` would lock the tables, and ignore the snapshot of the transaction.
    let walk = |name: &str, from: &str, to: &str| {
        format!(
            "{name} (root, member, link, is_attached) AS (
                 SELECT root, root, ''::text, false FROM chosen
                 UNION ALL SELECT root, {to}, concat(link, '/', i.xmin), is_attached OR {IS_ATTACHED}
                 FROM {name} JOIN pg_inherits i ON {from} = member JOIN pg_class k ON k.oid = inhrelid AND relispartition
             )"
        )
    };
    let below = walk("below", "inhparent", "inhrelid");
    let above = walk("above", "inhrelid", "inhparent");
    format!(
        "WITH RECURSIVE chosen (root) AS (SELECT unnest('{{{tables}}}'::oid[])), {below}, {above},
         p AS (SELECT xmin AS altered_by, * FROM pg_publication WHERE pubname = {publication}),
         routes (root, stamp, is_older, is_listed) AS (
             SELECT root, 'all', p.oid < root, false FROM chosen, p WHERE puballtables
             UNION ALL SELECT root, concat(r.oid, link), r.oid < root AND NOT is_attached,
                 member = root AND coalesce(to_json(r) ->> 'prqual', to_json(r) ->> 'prattrs') IS NULL
             FROM above JOIN pg_publication_rel r ON prrelid = member JOIN p ON p.oid = prpubid
             UNION ALL SELECT root, concat(s.oid, link, '/', d.xmin), s.oid < root AND NOT is_attached AND d.xmin = a.xmin, false
             FROM above JOIN pg_depend d ON classid = 'pg_class'::regclass AND objid = member AND refclassid = 'pg_namespace'::regclass
                 JOIN {schemas} s ON pnnspid = refobjid JOIN p ON p.oid = pnpubid JOIN pg_attribute a ON attrelid = member AND attnum = -1
         ),
         routed AS (
             SELECT root, string_agg(stamp, ' ' ORDER BY stamp) AS route, bool_or(is_older) AS is_older, bool_and(is_listed) AS is_listed
             FROM routes GROUP BY root
         ),
         held AS (
             SELECT root, array_agg(member) AS members, json_object_agg(member, json_build_object(
                 'link', link, 'storage', relfilenode::int8, 'is_attached', is_attached,
                 'altered_by', (SELECT xmin::text::int8 FROM pg_class WHERE oid = ANY (
                     ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = member) || ARRAY[member, k.reltoastrelid]
                 ) ORDER BY age(xmin) DESC LIMIT 1),
                 'is_logged', relkind = 'r' AND relpersistence = 'p',
                 'is_empty', (CASE WHEN member <> ALL ('{{{known}}}'::oid[]) THEN pg_relation_size(member) END = 0) IS TRUE
             )) AS parts
             FROM below JOIN pg_class k ON k.oid = member AND relkind <> 'p' GROUP BY root
         )
         SELECT c.oid::int8, concat(p.oid, '/', p.altered_by) AS publication, coalesce(route, '') AS route,
             concat(CASE WHEN NOT pubinsert THEN 'c' END, CASE WHEN NOT pubupdate THEN 'u' END,
                 CASE WHEN NOT pubdelete THEN 'd' END, CASE WHEN NOT pubtruncate THEN 't' END) AS omitted,
             is_listed IS TRUE AS is_listed, is_older IS TRUE AS is_born_published, relreplident = 'f' AS has_full_identity,
             best.oid::int8 AS \"constraint\", best.condeferrable IS TRUE AS is_deferrable, coalesce(parts, '{{}}') AS parts, relnatts AS width,
             (SELECT coalesce(json_object_agg(attname, json_build_object(
                  'number', attnum, 'altered_by', a.xmin::text::int8, 'is_generated', attgenerated <> '',
                  'is_filled', EXISTS (SELECT FROM pg_attribute WHERE attrelid = ANY (members) AND attname = a.attname AND atthasmissing)
              )), '{{}}') FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns,
             (SELECT coalesce(json_object_agg(e.oid, hashtext(enumlabel)), '{{}}') FROM pg_enum e WHERE enumtypid IN (
                  SELECT unnest(ARRAY[t.oid, typelem, typbasetype]) FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = c.oid
              )) AS labels
         FROM chosen JOIN pg_class c ON c.oid = root CROSS JOIN p LEFT JOIN routed USING (root) LEFT JOIN held USING (root)
             LEFT JOIN LATERAL (
                 SELECT k.oid, condeferrable FROM pg_index i LEFT JOIN pg_constraint k ON conindid = indexrelid AND conrelid = c.oid AND contype IN ('p', 'u')
                 WHERE indrelid = c.oid AND indisunique AND indisvalid AND indpred IS NULL
                     AND ARRAY(SELECT attnum FROM pg_attribute WHERE attrelid = c.oid AND attnotnull) OPERATOR(pg_catalog.@>) {INDEXED}
                 ORDER BY indisprimary DESC, indisreplident DESC, indexrelid LIMIT 1
             ) best ON true"
    )
}
