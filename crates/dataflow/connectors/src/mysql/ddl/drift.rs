//! Decides whether a statement keeps the rows of a table. If it doesn't, the binlog has no events for them.
//!
//! Only a change that is known to keep every value passes. An unknown clause, option or conversion is a cause for a warning.

use mainstem_plugin::DriftKind;

use super::definition::is_same;
use super::tokens::Cursor;
use super::{ColumnDef, Family, TableDef};
use crate::mysql::drifts::Drift;

/// `STRICT_TRANS_TABLES` and `STRICT_ALL_TABLES`.
const STRICT: u64 = 3 << 21;
const PAD_CHAR_TO_FULL_LENGTH: u64 = 1 << 31;

/// Clauses whose effect shows in the definition.
const EDITS: &[&str] = &[
    "ADD",
    "ALTER",
    "CHANGE",
    "CONVERT TO",
    "DROP",
    "MODIFY",
    "RENAME",
];
/// Clauses that keep all rows, and end the statement.
const ENDINGS: &str =
    "ANALYZE|CHECK|COALESCE PARTITION|OPTIMIZE|ORDER BY|PARTITION BY|REBUILD|REMOVE PARTITIONING";
const FLAGS: &str =
    "DEFAULT|DISABLE KEYS|ENABLE KEYS|FORCE|SECONDARY_LOAD|SECONDARY_UNLOAD|WITH VALIDATION";
/// Options with one value, which only affect how the rows are stored.
const OPTIONS: &str = "ALGORITHM|AUTO_INCREMENT|AUTOEXTEND_SIZE|AVG_ROW_LENGTH|CHECKSUM|COMMENT|COMPRESSION|DELAY_KEY_WRITE|ENCRYPTED|ENCRYPTION|\
    ENCRYPTION_KEY_ID|KEY_BLOCK_SIZE|LOCK|MAX_ROWS|MIN_ROWS|PACK_KEYS|PAGE_CHECKSUM|PAGE_COMPRESSED|PAGE_COMPRESSION_LEVEL|ROW_FORMAT|\
    SECONDARY_ENGINE|STATS_AUTO_RECALC|STATS_PERSISTENT|STATS_SAMPLE_PAGES|TABLESPACE|TRANSACTIONAL";
/// Others drop the rows, as `BLACKHOLE` does, or show those of other tables.
const ENGINES: &str = "InnoDB|MyISAM|Aria|RocksDB";

/// What the clauses did to columns, beyond what the definitions show.
#[derive(Default)]
pub struct Traces {
    /// Old columns that were dropped or renamed. Another column may have the name now.
    pub removed: Vec<String>,
    /// Declared with `AS`.
    pub generated: Vec<String>,
    /// Declared with a default other than null. It may be an expression.
    pub defaulted: Vec<String>,
}

/// Why earlier events may no longer describe the rows, now that the definition is `new`.
pub(super) fn cause(
    old: &TableDef,
    new: &TableDef,
    traces: &Traces,
    sql_mode: u64,
) -> Option<Drift> {
    if key_names(old) != key_names(new) {
        return Some(Drift::another_key());
    }
    if let Some(name) = traces.removed.first() {
        return Some(Drift::columns(format!(
            "its column {name} was renamed or dropped"
        )));
    }
    for after in &new.columns {
        let name = &after.name;
        let is_generated = traces.generated.contains(name);
        let Some(before) = old.columns.iter().find(|it| it.name == *name) else {
            let has_default = after.default.is_some() || traces.defaulted.contains(name);
            if after.is_required || has_default || is_generated {
                return Some(Drift::columns(format!(
                    "its new column {name} has values in older rows"
                )));
            }
            if old.former_columns.iter().any(|it| is_same(it, name)) {
                return Some(Drift::columns(format!(
                    "its new column {name} has the name of a former one"
                )));
            }
            continue;
        };
        let effect = match is_generated {
            true => Some("was computed again"),
            false => effect(before, after, sql_mode),
        };
        if let Some(effect) = effect {
            return Some(Drift::columns(format!("its column {name} {effect}")));
        }
    }
    None
}

/// The first clause of an `ALTER TABLE` that isn't known to keep the rows, as a cause.
pub(super) fn doubt(clauses: Cursor) -> Option<String> {
    let cause = |name: &str| Some(format!("ALTER TABLE with {name} may have changed rows"));
    let is_in = |names: &str, name: &str| names.split('|').any(|known| is_same(known, name));
    for mut clause in clauses.items() {
        if clause.starts_with(EDITS) {
            continue;
        }
        while !clause.is_empty() {
            if ENDINGS.split('|').any(|ending| clause.eat(ending)) {
                return None;
            }
            // New ranges must cover the old ones. New lists may leave values out, and the server drops their rows.
            if clause.eat("REORGANIZE") {
                return cause("REORGANIZE PARTITION").filter(|_| clauses.contains("VALUES IN"));
            }
            if FLAGS.split('|').any(|flag| clause.eat(flag))
                || clause.charset(&mut None).is_ok_and(|is_taken| is_taken)
            {
                continue;
            }
            let name = clause.name().unwrap_or("an unknown clause");
            clause.eat("=");
            let value = clause.name().unwrap_or_default();
            match is_same(name, "ENGINE") {
                true if !is_in(ENGINES, value) => return cause(&format!("ENGINE={value}")),
                false if !is_in(OPTIONS, name) => return cause(name),
                _ => {}
            }
        }
    }
    None
}

/// True if the statement declares a foreign key that changes the rows of its own table.
pub(super) fn cascades(statement: Cursor) -> bool {
    [
        "ON DELETE CASCADE",
        "ON DELETE SET",
        "ON UPDATE CASCADE",
        "ON UPDATE SET",
    ]
    .iter()
    .any(|action| statement.contains(action))
}

impl TableDef {
    /// What the server's own definition has otherwise, of the things that decide how a row is read.
    pub fn difference(&self, server: &Self) -> Option<(DriftKind, String)> {
        if self.columns.len() != server.columns.len() {
            return Some((DriftKind::Columns, "other columns".to_owned()));
        }
        let mut pairs = self.columns.iter().zip(&server.columns);
        if let Some((_, theirs)) = pairs.find(|(ours, theirs)| !reads_alike(ours, theirs)) {
            return Some((
                DriftKind::Columns,
                format!("another column {}", theirs.name),
            ));
        }
        (self.key() != server.key()).then(|| (DriftKind::Rows, "another key".to_owned()))
    }
}

/// Types are left out: the server prints synonyms, and each row event is checked against them.
fn reads_alike(ours: &ColumnDef, theirs: &ColumnDef) -> bool {
    let is_integer = matches!(ours.family, Family::Integer(_));
    // The server prints a question mark for some characters.
    let has_labels = ours.labels == theirs.labels || !ours.labels.iter().all(|it| it.is_ascii());
    is_same(&ours.name, &theirs.name)
        && (!is_integer || ours.is_unsigned() == theirs.is_unsigned())
        && (ours.charset == theirs.charset || (is_utf8(ours) && is_utf8(theirs)))
        && has_labels
}

fn key_names(table: &TableDef) -> Vec<&str> {
    let key = table.key().into_iter();
    key.map(|at| table.columns[at].name.as_str()).collect()
}

/// What may have happened to the values of a column. In strict mode, the server refuses most changes that would replace a value.
fn effect(old: &ColumnDef, new: &ColumnDef, sql_mode: u64) -> Option<&'static str> {
    let is_strict = sql_mode & STRICT != 0;
    let is_time = matches!(new.family, Family::Timestamp | Family::Datetime);
    let is_padded = sql_mode & PAD_CHAR_TO_FULL_LENGTH != 0 && old.family == Family::Char;
    if !keeps_values(old, new, is_strict) || (is_padded && new.family != Family::Char) {
        Some("has another type")
    } else if new.is_automatic && !old.is_automatic && !is_time {
        Some("got AUTO_INCREMENT, which replaces 0 and NULL")
    } else if new.is_required && !old.is_required && (!is_strict || new.family == Family::Timestamp)
    {
        Some("got NOT NULL, which may have replaced NULL")
    } else {
        None
    }
}

fn keeps_values(old: &ColumnDef, new: &ColumnDef, is_strict: bool) -> bool {
    use Family::*;
    let grows = old.length.unwrap_or(0) <= new.length.unwrap_or(0);
    let keeps_sign = is_strict || old.is_unsigned() || !new.is_unsigned();
    if old.has_charset() && !keeps_characters(old, new) {
        return false;
    }
    match (old.family, new.family) {
        (Integer(from), Integer(to)) => {
            let needs_bit = old.is_unsigned() && !new.is_unsigned() && !is_strict;
            keeps_sign && from + u8::from(needs_bit) <= to
        }
        // `BINARY` pads its values with zeros.
        (Char, _) if old.is_binary() => new.family == Char && old.length == new.length,
        (Char, Char | Varchar) | (Varchar, Varchar) => grows,
        (Char | Varchar | Text, Text) => fits_text(old, new, is_strict),
        _ if old.family != new.family => false,
        (Decimal | Float | Double, _) => keeps_sign && grows && old.scale == new.scale,
        (Bit | Time | Datetime | Timestamp | Vector, _) => grows,
        (Year, _) => (old.length == Some(2)) == (new.length == Some(2)),
        // The server looks each label up. Only strict mode refuses two labels that its collation takes for the same.
        (Enum, _) if is_strict => old.labels.iter().all(|label| new.labels.contains(label)),
        (Enum | Set, _) => new.labels.starts_with(&old.labels),
        (Boolean | Date | Json | Point | Geometry | Uuid | Inet4 | Inet6, _) => true,
        (Integer(_) | Char | Varchar | Text, _) => false,
    }
}

fn is_utf8(column: &ColumnDef) -> bool {
    let charset = column.charset.as_deref();
    charset.is_some_and(|name| name.starts_with("utf8"))
}

fn keeps_characters(old: &ColumnDef, new: &ColumnDef) -> bool {
    match (old.charset.as_deref(), new.charset.as_deref()) {
        (Some("ascii" | "latin1" | "utf8" | "utf8mb3"), _) if is_utf8(new) => true,
        (from, to) => from == to,
    }
}

/// The limit of `TEXT` and `BLOB` is in bytes, and a character may need more of them than before.
fn fits_text(old: &ColumnDef, new: &ColumnDef, is_strict: bool) -> bool {
    let widest = if old.is_binary() { 1 } else { 4 };
    let needed = match old.family {
        Family::Text if (&old.type_name, old.length) == (&new.type_name, new.length) => {
            capacity(new, 1)
        }
        Family::Text => capacity(old, widest),
        _ => u64::from(old.length.unwrap_or(0)) * if is_strict { 1 } else { widest },
    };
    let is_recoded = old.family == Family::Text && !is_utf8(old) && is_utf8(new);
    needed <= capacity(new, 1) && (is_strict || !is_recoded)
}

/// In bytes. `TEXT(n)` is the smallest type that holds `n` characters of this width.
fn capacity(column: &ColumnDef, width: u64) -> u64 {
    const SIZES: [u64; 4] = [0xff, 0xffff, 0xff_ffff, 0xffff_ffff];
    let bytes = match column.type_name.split(' ').next() {
        Some("TINYTEXT" | "TINYBLOB") => SIZES[0],
        Some("TEXT" | "BLOB") => column
            .length
            .filter(|length| *length > 0)
            .map_or(SIZES[1], |length| u64::from(length) * width),
        Some("MEDIUMTEXT" | "MEDIUMBLOB" | "LONG") => SIZES[2],
        _ => SIZES[3],
    };
    let smallest = SIZES.into_iter().find(|size| *size >= bytes);
    smallest.unwrap_or(SIZES[3])
}
