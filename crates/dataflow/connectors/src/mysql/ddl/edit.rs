//! The clauses of one `CREATE TABLE` or `ALTER TABLE`, and their effect on a table.
//!
//! The clauses don't run in order. `DROP`, `CHANGE` and `RENAME` name the old columns, so `CHANGE a b INT, CHANGE b a INT` swaps two names.
//! `AFTER` and new indexes name the new ones, and a character set applies to the clauses before it too.

use super::column::{Declared, Place, literal, qualified_name};
use super::definition::{ColumnDef, Family, Index, Literal, PRIMARY, TableDef, is_same};
use super::drift::Traces;
use super::tokens::Cursor;
use super::{Flavor, Problem, Session};
use crate::mysql::limits::{COLUMNS_MAX, INDEXES_MAX};

/// Elements of a table that affect neither its rows nor its key.
const IRRELEVANT: &[&str] = &[
    "FOREIGN KEY",
    "CHECK",
    "PARTITION",
    "PERIOD FOR",
    "PERIOD IF",
    "VECTOR INDEX",
    "VECTOR KEY",
    "VECTOR (",
];

pub struct Edit<'a> {
    old: &'a TableDef,
    flavor: Flavor,
    session: &'a Session<'a>,
    /// What becomes of each old column.
    fates: Vec<Fate<'a>>,
    /// New and changed columns.
    declared: Vec<Declared<'a>>,
    defaults: Vec<(&'a str, Option<Literal>)>,
    /// The new name of each old index, unless it is dropped.
    index_names: Vec<Option<&'a str>>,
    new_indexes: Vec<Index>,
    charset: Option<String>,
    /// From `CONVERT TO`.
    forced_charset: Option<String>,
    is_versioned: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Fate<'a> {
    Named(&'a str),
    /// With its index in `declared`.
    Changed(usize),
    Dropped,
}

impl<'a> Edit<'a> {
    pub fn new(old: &'a TableDef, flavor: Flavor, session: &'a Session<'a>) -> Self {
        Self {
            old,
            flavor,
            session,
            fates: old
                .columns
                .iter()
                .map(|column| Fate::Named(&column.name))
                .collect(),
            declared: Vec::new(),
            defaults: Vec::new(),
            index_names: old
                .indexes
                .iter()
                .map(|index| Some(index.name.as_str()))
                .collect(),
            new_indexes: Vec::new(),
            charset: None,
            forced_charset: None,
            is_versioned: old.is_versioned,
        }
    }

    /// Reads a clause of `ALTER TABLE`.
    pub fn clause(&mut self, mut tokens: Cursor<'a>) -> Result<(), Problem> {
        if tokens.eat("ADD SYSTEM VERSIONING") {
            self.is_versioned = true;
        } else if tokens.eat("DROP SYSTEM VERSIONING") {
            self.is_versioned = false;
        } else if tokens.eat_any(&["ADD COLUMN", "ADD"]) {
            let may_exist = tokens.eat("IF NOT EXISTS");
            for element in tokens.group().unwrap_or(tokens).items() {
                self.element(element, may_exist)?;
            }
        } else if tokens.eat("DROP PRIMARY KEY") {
            self.rename_index(PRIMARY, None);
        } else if tokens.eat_any(&["DROP INDEX", "DROP KEY", "DROP CONSTRAINT"]) {
            tokens.eat("IF EXISTS");
            self.rename_index(tokens.name()?, None);
        } else if tokens.eat_any(&["DROP COLUMN", "DROP"]) {
            if !tokens.starts_with(IRRELEVANT)
                && let Some(at) = self.old_column(&mut tokens)?
            {
                self.fates[at] = Fate::Dropped;
            }
        } else if tokens.starts_with(&["CHANGE", "MODIFY"]) {
            self.change(tokens)?;
        } else if tokens.eat("RENAME COLUMN") {
            if let Some(at) = self.old_column(&mut tokens)? {
                tokens.eat("TO");
                self.fates[at] = Fate::Named(tokens.name()?);
            }
        } else if tokens.eat_any(&["RENAME INDEX", "RENAME KEY"]) {
            tokens.eat("IF EXISTS");
            let old = tokens.name()?;
            tokens.eat("TO");
            self.rename_index(old, Some(tokens.name()?));
        } else if tokens.eat_any(&["ALTER COLUMN", "ALTER"]) {
            tokens.eat("IF EXISTS");
            let name = qualified_name(&mut tokens)?;
            if tokens.eat_any(&["SET DEFAULT", "DROP DEFAULT"]) {
                self.defaults.push((name, literal(&mut tokens)));
            }
        } else if tokens.eat("CONVERT TO") {
            tokens.charset(&mut self.forced_charset)?;
        } else {
            self.options(tokens)?;
        }
        Ok(())
    }

    /// Reads a new column, index or constraint.
    pub fn element(&mut self, mut tokens: Cursor<'a>, may_exist: bool) -> Result<(), Problem> {
        let mut name = "";
        if tokens.eat_any(&["CONSTRAINT IF NOT EXISTS", "CONSTRAINT"])
            && !tokens.starts_with(&["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"])
        {
            name = tokens.name()?;
        }
        if tokens.starts_with(&["PRIMARY", "UNIQUE", "INDEX", "KEY", "FULLTEXT", "SPATIAL"]) {
            self.index(tokens, name)?;
        } else if !tokens.starts_with(IRRELEVANT) {
            let declared = self.column(tokens, may_exist)?;
            let name = &declared.column.name;
            if !may_exist
                || self
                    .old
                    .position(name)
                    .or(self.declared_position(name))
                    .is_none()
            {
                self.declare(declared)?;
            }
        }
        Ok(())
    }

    /// Reads options such as `ENGINE=InnoDB DEFAULT CHARSET=latin1`.
    pub fn options(&mut self, mut tokens: Cursor<'a>) -> Result<(), Problem> {
        while !tokens.is_empty() {
            if tokens.eat("WITH SYSTEM VERSIONING") {
                self.is_versioned = true;
            } else if tokens.starts_with(&["SELECT", "( SELECT"]) {
                return Err(Problem::Select);
            } else if !tokens.charset(&mut self.charset)? {
                tokens.skip();
            }
        }
        Ok(())
    }

    /// `None` drops it. An unknown index is one that the server added for a foreign key.
    pub fn rename_index(&mut self, old: &str, new: Option<&'a str>) {
        if let Some(at) = self
            .old
            .indexes
            .iter()
            .position(|index| is_same(&index.name, old))
        {
            self.index_names[at] = new;
        }
    }

    fn index(&mut self, mut tokens: Cursor<'a>, mut name: &'a str) -> Result<(), Problem> {
        let is_primary = tokens.eat("PRIMARY");
        let mut is_unique = is_primary || tokens.eat("UNIQUE");
        while tokens.eat_any(&["FULLTEXT", "SPATIAL", "INDEX", "KEY"]) {}
        let may_exist = tokens.eat("IF NOT EXISTS");
        if !tokens.starts_with(&["(", "USING"]) {
            name = tokens.name()?;
        }
        let mut is_partial = self.flavor == Flavor::Mariadb && tokens.contains("USING HASH");
        while !tokens.is_empty() && !tokens.starts_with(&["("]) {
            tokens.skip();
        }
        let mut columns = Vec::new();
        for mut part in tokens
            .group()
            .ok_or(Problem::Expected("the columns of an index"))?
            .items()
        {
            match part.name() {
                Ok(column) if !part.eat("WITHOUT OVERLAPS") => {
                    let prefix = part.group().and_then(|mut it| it.name().ok()?.parse().ok());
                    is_partial |= self.is_cut(column, prefix);
                    columns.push(column.to_owned());
                }
                // With an expression or a period, the columns alone may repeat.
                _ => is_unique = false,
            }
        }
        let name = if is_primary { PRIMARY } else { name }.to_owned();
        self.add_index(
            Index {
                name,
                columns,
                is_unique,
                is_partial: is_partial && is_unique && !is_primary,
            },
            may_exist,
        );
        Ok(())
    }

    /// True if an index can't hold the whole values of this column.
    fn is_cut(&self, name: &str, prefix: Option<u32>) -> bool {
        let declared = self.declared_position(name);
        let column = declared
            .map(|at| &self.declared[at].column)
            .or_else(|| Some(&self.old.columns[self.old.position(name)?]));
        column.is_some_and(|column| column.family == Family::Text)
            || (prefix.is_some() && prefix != column.and_then(|column| column.length))
    }

    /// A condition refers to the old table, even if the same statement drops the index. That of a column also covers its `UNIQUE`.
    fn add_index(&mut self, index: Index, is_conditional: bool) {
        let name = index
            .columns
            .first()
            .filter(|_| index.name.is_empty())
            .unwrap_or(&index.name);
        let mut others = self.old.indexes.iter().chain(&self.new_indexes);
        if !is_conditional || !others.any(|other| is_same(&other.name, name)) {
            self.new_indexes.push(index);
        }
    }

    fn column(
        &mut self,
        tokens: Cursor<'a>,
        is_conditional: bool,
    ) -> Result<Declared<'a>, Problem> {
        let mut declared = Declared::parse(tokens, self.flavor, self.session)?;
        if let Some(index) = declared.index.take() {
            self.add_index(index, is_conditional);
        }
        Ok(declared)
    }

    fn change(&mut self, mut tokens: Cursor<'a>) -> Result<(), Problem> {
        let keeps_name = tokens.starts_with(&["MODIFY"]);
        tokens.skip();
        tokens.eat("COLUMN");
        let may_lack = tokens.eat("IF EXISTS");
        let whole = tokens;
        let name = qualified_name(&mut tokens)?;
        let mut declared = self.column(if keeps_name { whole } else { tokens }, may_lack)?;
        match (
            self.old.position(name),
            self.declared_position(&declared.column.name),
        ) {
            (Some(at), _) if self.fates[at] != Fate::Dropped => {
                self.fates[at] = Fate::Changed(self.declared.len());
                // The server sees one type here. Sinks would refuse a field that turns from a number into a boolean.
                if (self.old.columns[at].family, declared.column.family)
                    == (Family::Integer(1), Family::Boolean)
                {
                    declared.column.family = Family::Integer(1);
                    declared.column.type_name = "TINYINT".to_owned();
                }
            }
            (None, _) if may_lack => return Ok(()),
            // MariaDB can change a column that the same statement adds.
            (_, Some(_)) => {}
            _ => return Err(Problem::NoColumn(name.to_owned())),
        }
        self.declare(declared)
    }

    fn declare(&mut self, declared: Declared<'a>) -> Result<(), Problem> {
        if self.declared.len() == COLUMNS_MAX {
            return Err(Problem::TooLarge);
        }
        self.is_versioned |= declared.is_versioned;
        self.declared.push(declared);
        Ok(())
    }

    fn declared_position(&self, name: &str) -> Option<usize> {
        self.declared
            .iter()
            .position(|declared| is_same(&declared.column.name, name))
    }

    fn old_column(&self, tokens: &mut Cursor) -> Result<Option<usize>, Problem> {
        let may_lack = tokens.eat("IF EXISTS");
        let name = qualified_name(tokens)?;
        match self.old.position(name) {
            None if !may_lack => Err(Problem::NoColumn(name.to_owned())),
            found => Ok(found),
        }
    }

    pub fn traces(&self) -> Traces {
        let is_kept = |old: &ColumnDef, fate: &Fate| match *fate {
            Fate::Named(name) => name == old.name,
            Fate::Changed(at) => self.declared[at].column.name == old.name,
            Fate::Dropped => false,
        };
        let fates = self.old.columns.iter().zip(&self.fates);
        let removed = fates.filter(|(old, fate)| !is_kept(old, fate));
        let names = |is_wanted: fn(&Declared) -> bool| {
            let wanted = self.declared.iter().filter(|it| is_wanted(it));
            wanted.map(|it| it.column.name.clone()).collect()
        };
        Traces {
            removed: removed.map(|(old, _)| old.name.clone()).collect(),
            generated: names(|it| it.is_generated),
            defaulted: names(|it| it.has_default),
        }
    }

    /// The table after all clauses.
    pub fn finish(self, database_charset: &str) -> Result<TableDef, Problem> {
        let resolve = |name: &String| {
            if name == "default" {
                database_charset
            } else {
                name
            }
            .to_owned()
        };
        let charset = resolve(
            self.charset
                .as_ref()
                .or(self.forced_charset.as_ref())
                .unwrap_or(&self.old.charset),
        );
        let mut former_columns = self.traces().removed;
        former_columns.extend_from_slice(&self.old.former_columns);
        former_columns.truncate(COLUMNS_MAX);
        let mut table = TableDef {
            charset,
            former_columns,
            is_versioned: self.is_versioned,
            ..TableDef::default()
        };
        self.place_columns(&mut table)?;
        self.place_indexes(&mut table)?;
        for (name, default) in self.defaults {
            if let Some(at) = table.position(name) {
                table.columns[at].set_default(default, self.session);
            }
        }
        let primary = table
            .index(PRIMARY)
            .map(|index| index.columns.clone())
            .unwrap_or_default();
        for column in &mut table.columns {
            column.is_required |= primary.iter().any(|name| is_same(name, &column.name));
            if column.has_charset() && !column.is_binary() {
                column.charset = Some(resolve(
                    self.forced_charset
                        .as_ref()
                        .or(column.charset.as_ref())
                        .unwrap_or(&table.charset),
                ));
            }
        }
        if !self.session.is_printed {
            sort_indexes(&mut table);
        }
        Ok(table)
    }

    fn place_columns(&self, table: &mut TableDef) -> Result<(), Problem> {
        for (old, fate) in self.old.columns.iter().zip(&self.fates) {
            table.columns.extend(match *fate {
                Fate::Named(name) => Some(ColumnDef {
                    name: name.to_owned(),
                    ..old.clone()
                }),
                Fate::Changed(at) => Some(self.declared[at].column.clone()),
                Fate::Dropped => None,
            });
        }
        for (at, Declared { column, place, .. }) in self.declared.iter().enumerate() {
            if place.is_none() && self.fates.contains(&Fate::Changed(at)) {
                continue;
            }
            table
                .columns
                .retain(|other| !is_same(&other.name, &column.name));
            let position = match *place {
                None => table.columns.len(),
                Some(Place::First) => 0,
                Some(Place::After(name)) => {
                    1 + table
                        .position(name)
                        .ok_or_else(|| Problem::NoColumn(name.to_owned()))?
                }
            };
            table.columns.insert(position, column.clone());
        }
        Ok(())
    }

    /// The column that takes over the indexes of an old one: itself, or a new one with its name, whichever comes first.
    fn successor(&self, old: &str, table: &TableDef) -> Option<String> {
        let itself = match self.fates[self.old.position(old)?] {
            Fate::Named(name) => Some(name),
            Fate::Changed(at) => Some(self.declared[at].column.name.as_str()),
            Fate::Dropped => None,
        };
        let added = self
            .declared_position(old)
            .filter(|&at| !self.fates.contains(&Fate::Changed(at)));
        itself
            .into_iter()
            .chain(added.map(|_| old))
            .min_by_key(|name| table.position(name))
            .map(str::to_owned)
    }

    fn place_indexes(&self, table: &mut TableDef) -> Result<(), Problem> {
        if self.new_indexes.len() > INDEXES_MAX {
            return Err(Problem::TooLarge);
        }
        for (index, name) in self.old.indexes.iter().zip(&self.index_names) {
            let columns = Vec::from_iter(
                index
                    .columns
                    .iter()
                    .filter_map(|old| self.successor(old, table)),
            );
            if let Some(name) = name.filter(|_| !columns.is_empty()) {
                table.indexes.push(Index {
                    name: name.to_owned(),
                    columns,
                    ..*index
                });
            }
        }
        for mut index in self.new_indexes.iter().cloned() {
            if let ("", Some(first)) = (index.name.as_str(), index.columns.first()) {
                let mut names = std::iter::once(first.clone())
                    .chain((2..).map(|number| format!("{first}_{number}")));
                index.name = names
                    .find(|name| table.index(name).is_none() && !is_same(name, PRIMARY))
                    .unwrap_or_default();
            }
            // For `CREATE OR REPLACE INDEX`.
            table.indexes.retain(|old| !is_same(&old.name, &index.name));
            table.indexes.push(index);
        }
        Ok(())
    }
}

/// The server's order, which decides the key of a table without a primary one. It lasts, even if a column gets `NOT NULL` later.
fn sort_indexes(table: &mut TableDef) {
    let mut indexes = std::mem::take(&mut table.indexes);
    indexes.sort_by_key(|index| {
        let is_required = |name: &String| {
            let at = table.position(name);
            at.is_some_and(|at| table.columns[at].is_required)
        };
        let has_nulls = !index.columns.iter().all(is_required);
        let rank = (has_nulls, index.name != PRIMARY, index.is_partial);
        (!index.is_unique, index.is_unique.then_some(rank))
    });
    table.indexes = indexes;
}
