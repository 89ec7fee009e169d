//! Finds the columns that readers can't tell apart. DuckDB and Spark ignore case, and Iceberg joins the names of nested columns with dots.

use std::collections::BTreeSet;

use arrow_schema::{DataType, Fields, Schema};

/// The columns of a table, at all levels.
#[derive(Default)]
pub struct ColumnNames {
    paths: BTreeSet<Vec<String>>,
    /// The same paths, as readers see them.
    folded: BTreeSet<String>,
}

/// Why a column can't be added.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misnamed {
    #[error(
        "readers can't tell \"{0:.80}\" from another column, because they ignore case and join nested names with dots"
    )]
    Twin(String),
    #[error("readers refuse a column with an empty name")]
    Empty,
    #[error("one commit can add at most {0} columns")]
    Many(usize),
}

impl ColumnNames {
    /// The columns that exist stay, whatever their names are.
    pub fn of(table: &Schema) -> Self {
        let paths = paths(table);
        Self {
            folded: paths.iter().map(|path| fold(path)).collect(),
            paths: paths.into_iter().collect(),
        }
    }

    /// Adds all new columns of `wanted`, or none. `added` counts them, up to `added_max`.
    pub fn add(
        &mut self,
        wanted: &Schema,
        added: &mut usize,
        added_max: usize,
    ) -> Result<(), Misnamed> {
        let (mut new, mut folded) = (paths(wanted), BTreeSet::new());
        new.retain(|path| !self.paths.contains(path));
        if *added + new.len() > added_max {
            return Err(Misnamed::Many(added_max));
        }
        for path in &new {
            if path.last().is_some_and(String::is_empty) {
                return Err(Misnamed::Empty);
            }
            let name = fold(path);
            if self.folded.contains(&name) || !folded.insert(name) {
                return Err(Misnamed::Twin(path.join(".")));
            }
        }
        *added += new.len();
        self.paths.extend(new);
        self.folded.extend(folded);
        Ok(())
    }

    /// Checks the names of the new columns of `wanted`.
    pub fn check(mut self, wanted: &Schema) -> Result<(), Misnamed> {
        self.add(wanted, &mut 0, usize::MAX)
    }
}

fn fold(path: &[String]) -> String {
    path.join(".").to_lowercase()
}

fn paths(schema: &Schema) -> Vec<Vec<String>> {
    let mut all = Vec::new();
    collect(schema.fields(), &[], &mut all);
    all
}

fn collect(fields: &Fields, parent: &[String], all: &mut Vec<Vec<String>>) {
    for field in fields {
        let path = [parent, std::slice::from_ref(field.name())].concat();
        match field.data_type() {
            DataType::Struct(inner) => collect(inner, &path, all),
            DataType::List(item) => collect(&Fields::from([item.clone()]), &path, all),
            DataType::Map(entry, _) => {
                if let DataType::Struct(pair) = entry.data_type() {
                    collect(pair, &path, all);
                }
            }
            _ => {}
        }
        all.push(path);
    }
}
