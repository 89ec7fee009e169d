//! Finds the Parquet files in a folder, as Spark, Hive and DuckDB write them. A folder such as `year=2026` gives its rows a column.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::error::TerminalError;
use crate::limits::FOLDER_DEPTH_MAX;

/// Hive's name for the folder of NULL. DuckDB writes the second.
const NULLS: [&str; 2] = ["__HIVE_DEFAULT_PARTITION__", "NULL"];
/// The folders of Delta Lake, Hudi and Iceberg.
const LOGS: [&str; 3] = ["_delta_log", ".hoodie", "metadata"];

/// A file, and the columns of its folders with their values.
pub(super) type Member = (PathBuf, Vec<(String, String)>);

/// The files in the order of their paths. The values are JSON.
pub(super) fn members(folder: &Path) -> Result<Vec<Member>, TerminalError> {
    let mut found = Vec::new();
    collect(folder, (&[], 0), &mut found)?;
    let is_text = |value: &str| {
        !NULLS.contains(&value) && !value.parse::<i32>().is_ok_and(|it| it.to_string() == value)
    };
    let columns = found.iter().flat_map(|(_, columns)| columns);
    let texts = columns
        .filter(|it| is_text(&it.1))
        .map(|it| it.0.clone())
        .collect::<BTreeSet<_>>();
    for (name, value) in found.iter_mut().flat_map(|(_, columns)| columns) {
        if NULLS.contains(&&**value) {
            "null".clone_into(value);
        } else if texts.contains(name) {
            *value = Value::from(&**value).to_string();
        }
    }
    Ok(found)
}

fn collect(
    folder: &Path,
    (columns, depth): (&[(String, String)], usize),
    found: &mut Vec<Member>,
) -> Result<(), TerminalError> {
    let failed =
        |cause: &dyn std::fmt::Display| TerminalError::no(format!("{}: {cause}", folder.display()));
    if depth > FOLDER_DEPTH_MAX {
        return Err(failed(&format!(
            "the folders have more than {FOLDER_DEPTH_MAX} levels"
        )));
    }
    if LOGS.iter().any(|log| folder.join(log).is_dir()) {
        return Err(TerminalError::with_hint(
            format!(
                "{} is the table of a lakehouse, so its files may have deleted rows",
                folder.display()
            ),
            "export its rows to Parquet first",
        ));
    }
    let entries = folder.read_dir().and_then(|all| {
        all.map(|it| Ok(it?.path()))
            .collect::<io::Result<BTreeSet<_>>>()
    });
    for path in entries.map_err(|error| failed(&error))? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let column = name
            .split_once('=')
            .map(|(name, value)| (decoded(name), decoded(value)));
        // Writers mark unfinished files and their own notes so.
        if name.starts_with('.') || (name.starts_with('_') && column.is_none()) {
            continue;
        }
        if path.is_dir() {
            let mut columns = columns.to_vec();
            columns.retain(|old| column.as_ref().is_none_or(|new| new.0 != old.0));
            columns.extend(column);
            collect(&path, (&columns, depth + 1), found)?;
        } else if is_parquet(&path).map_err(|error| failed(&format!("{name}: {error}")))? {
            found.push((path, columns.to_vec()));
        }
    }
    Ok(())
}

/// Hive and Trino give their files no ending. One that has it counts even if it is corrupt.
fn is_parquet(path: &Path) -> io::Result<bool> {
    use io::Read;
    let mut start = Vec::new();
    if path.is_file() {
        std::fs::File::open(path)?.take(4).read_to_end(&mut start)?;
    }
    Ok(start == b"PAR1"
        || path
            .extension()
            .is_some_and(|it| it.eq_ignore_ascii_case("parquet")))
}
