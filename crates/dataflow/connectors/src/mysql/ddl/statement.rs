//! Applies one statement to the catalog. Views, routines, users and temporary tables have no rows in the binlog, so they change nothing.

use super::drift::Traces;
use super::edit::Edit;
use super::tokens::Cursor;
use super::{
    Catalog, ChangeKind, DdlError, Problem, SchemaChange, Session, TableDef, TableId, drift,
};
use crate::mysql::drifts::Drift;

/// Clauses of `ALTER TABLE` that add or remove rows without logging them.
const UNLOGGED: &[&str] = &[
    "DROP PARTITION",
    "TRUNCATE PARTITION",
    "EXCHANGE PARTITION",
    "CONVERT PARTITION",
    "CONVERT TABLE",
    "DISCARD",
    "IMPORT",
];
/// Clauses that end the statement with a list of names.
const LISTS: &[&str] = &[
    "ORDER BY",
    "ANALYZE",
    "CHECK",
    "OPTIMIZE",
    "REBUILD",
    "REORGANIZE",
    "REPAIR",
];

/// `None` if the table is unknown.
type Edited = Result<Option<(TableDef, Traces)>, Problem>;

pub struct Statement<'a> {
    pub catalog: &'a mut Catalog,
    pub session: &'a Session<'a>,
    pub is_captured: &'a dyn Fn(&TableId) -> bool,
    pub changes: Vec<SchemaChange>,
}

impl Statement<'_> {
    pub fn apply(&mut self, mut tokens: Cursor) -> Result<(), DdlError> {
        while tokens.eat("SET STATEMENT") {
            tokens.seek("FOR");
        }
        if tokens.eat("CREATE") {
            self.create(tokens)?;
        } else if tokens.eat_any(&["ALTER DATABASE", "ALTER SCHEMA"]) {
            let is_unnamed =
                tokens.starts_with(&["DEFAULT", "CHARACTER", "CHAR", "CHARSET", "COLLATE", "READ"]);
            let name = if is_unnamed {
                self.session.database
            } else {
                tokens.name()?
            };
            self.define_database(self.catalog.fold(name), tokens)?;
        } else if tokens.eat("ALTER") {
            tokens.eat("ONLINE");
            let ignores_errors = tokens.eat("IGNORE");
            tokens.eat("ONLINE");
            if tokens.eat("TABLE") {
                self.alter_table(tokens, ignores_errors)?;
            }
        } else if tokens.eat("DROP") {
            self.drop(tokens)?;
        } else if tokens.eat_any(&["RENAME TABLE", "RENAME TABLES"]) {
            let may_lack = tokens.eat("IF EXISTS");
            for mut pair in tokens.items() {
                let old = self.table(&mut pair)?;
                pair.eat("TO");
                if !may_lack || self.catalog.tables.contains_key(&old) {
                    self.rename(old, self.table(&mut pair)?);
                }
            }
        } else if tokens.eat_any(&["TRUNCATE TABLE", "TRUNCATE"]) {
            self.report(self.table(&mut tokens)?, ChangeKind::Truncate);
        }
        Ok(())
    }

    fn create(&mut self, mut tokens: Cursor) -> Result<(), DdlError> {
        let replaces = tokens.eat("OR REPLACE");
        if tokens.eat_any(&["DATABASE", "SCHEMA"]) {
            let may_exist = tokens.eat("IF NOT EXISTS");
            let name = self.catalog.fold(tokens.name()?);
            if replaces {
                self.drop_database(&name);
            }
            if !may_exist || !self.catalog.databases.contains_key(&name) {
                self.define_database(name, tokens)?;
            }
        } else if tokens.eat("TABLE") {
            let may_exist = tokens.eat("IF NOT EXISTS");
            let id = self.table(&mut tokens)?;
            if !may_exist || !self.catalog.tables.contains_key(&id) {
                self.store(&id, self.new_table(&id, tokens))?;
                self.report(id, ChangeKind::Create);
                self.warn(drift::cascades(tokens).then(Drift::cascades));
            }
        } else if tokens.starts_with(&["INDEX", "UNIQUE", "FULLTEXT", "SPATIAL INDEX"]) {
            let index = tokens;
            tokens.seek("ON");
            let id = self.table(&mut tokens)?;
            let edited = self.edited(&id, |edit| edit.element(index, false));
            let warning = self.alter(&id, edited)?;
            self.report(id, ChangeKind::Alter);
            self.warn(warning);
        }
        Ok(())
    }

    fn new_table(&self, id: &TableId, mut tokens: Cursor) -> Result<Option<TableDef>, Problem> {
        if tokens.eat_any(&["LIKE", "( LIKE"]) {
            return Ok(self.catalog.tables.get(&self.table(&mut tokens)?).cloned());
        }
        let charset = self.catalog.charset(&id.database);
        let empty = TableDef {
            charset: charset.to_owned(),
            ..TableDef::default()
        };
        let mut edit = Edit::new(&empty, self.catalog.server.flavor, self.session);
        edit.options(tokens)?;
        for element in tokens.group().ok_or(Problem::Select)?.items() {
            edit.element(element, false)?;
        }
        edit.finish(charset).map(Some)
    }

    fn alter_table(&mut self, mut tokens: Cursor, ignores_errors: bool) -> Result<(), DdlError> {
        let id = self.table(&mut tokens)?;
        let (mut clauses, mut new_id) = (Vec::new(), None);
        for mut clause in tokens
            .items()
            .take_while(|clause| !clause.starts_with(LISTS))
        {
            if let Some(action) = UNLOGGED.iter().find(|action| clause.eat(action)) {
                return self.move_rows(id, action, clause);
            }
            let renames_part = clause.starts_with(&["RENAME COLUMN", "RENAME INDEX", "RENAME KEY"]);
            if !renames_part && clause.eat_any(&["RENAME TO", "RENAME AS", "RENAME =", "RENAME"]) {
                new_id = Some(self.table(&mut clause)?);
            } else {
                clauses.push(clause);
            }
        }
        let edited = self.edited(&id, |edit| {
            clauses.iter().try_for_each(|clause| edit.clause(*clause))
        });
        let ignored = "ALTER IGNORE TABLE may have deleted or changed rows";
        let warning = self
            .alter(&id, edited)?
            .or_else(|| ignores_errors.then(|| Drift::rows(ignored)))
            .or_else(|| drift::doubt(tokens).map(Drift::rows))
            .or_else(|| drift::cascades(tokens).then(Drift::cascades));
        match new_id {
            Some(new_id) => self.rename(id, new_id),
            None => self.report(id, ChangeKind::Alter),
        }
        self.warn(warning);
        Ok(())
    }

    /// Stores an edited table. Returns why its rows may have changed.
    fn alter(&mut self, id: &TableId, edited: Edited) -> Result<Option<Drift>, DdlError> {
        let cause = match (self.catalog.tables.get(id), &edited) {
            (Some(old), Ok(Some((new, traces)))) => {
                drift::cause(old, new, traces, self.session.sql_mode)
            }
            _ => None,
        };
        self.store(id, edited.map(|known| known.map(|(table, _)| table)))?;
        Ok(cause)
    }

    /// Sets the warning of the last change.
    fn warn(&mut self, warning: Option<Drift>) {
        if let Some(change) = self.changes.last_mut() {
            change.warning = warning;
        }
    }

    /// Follows a clause of [`UNLOGGED`]. Some involve a second table.
    fn move_rows(&mut self, id: TableId, action: &str, mut tokens: Cursor) -> Result<(), DdlError> {
        if action == "CONVERT TABLE" {
            self.drop_table(self.table(&mut tokens)?);
        } else if tokens.seek("TABLE") {
            let other = self.table(&mut tokens)?;
            if action == "CONVERT PARTITION" {
                self.store(&other, Ok(self.catalog.tables.get(&id).cloned()))?;
                self.report(other, ChangeKind::Create);
            } else {
                self.report(other, ChangeKind::Alter);
            }
        }
        self.report(id, ChangeKind::Alter);
        for change in &mut self.changes {
            let captured = change.table.as_ref().filter(|id| (self.is_captured)(id));
            change.warning = captured.map(|id| Drift::rows(format!("{action} added or removed rows of {id}. The binlog doesn't list them, so they have no events")));
        }
        Ok(())
    }

    fn drop(&mut self, mut tokens: Cursor) -> Result<(), DdlError> {
        if tokens.eat_any(&["DATABASE", "SCHEMA"]) {
            tokens.eat("IF EXISTS");
            let name = self.catalog.fold(tokens.name()?);
            self.drop_database(&name);
            self.report_database(name);
        } else if tokens.eat_any(&["TABLE", "TABLES"]) {
            for mut name in tokens.items() {
                self.drop_table(self.table(&mut name)?);
            }
        } else if tokens.eat_any(&["INDEX IF EXISTS", "INDEX"]) {
            let name = tokens.name()?;
            tokens.seek("ON");
            let id = self.table(&mut tokens)?;
            let edited = self.edited(&id, |edit| {
                edit.rename_index(name, None);
                Ok(())
            });
            let warning = self.alter(&id, edited)?;
            self.report(id, ChangeKind::Alter);
            self.warn(warning);
        }
        Ok(())
    }

    fn drop_table(&mut self, id: TableId) {
        self.catalog.tables.remove(&id);
        self.report(id, ChangeKind::Drop);
    }

    fn drop_database(&mut self, name: &str) {
        self.catalog.databases.remove(name);
        let later = self
            .catalog
            .tables
            .range(self.catalog.id(name, "")..)
            .map(|(id, _)| id.clone());
        for id in Vec::from_iter(later.take_while(|id| id.database == name)) {
            self.drop_table(id);
        }
    }

    fn define_database(&mut self, name: String, mut options: Cursor) -> Result<(), Problem> {
        let mut charset = self.catalog.databases.get(&name).cloned();
        while !options.is_empty() {
            if !options.charset(&mut charset)? {
                options.skip();
            }
        }
        let charset = charset
            .filter(|name| name != "default")
            .unwrap_or_else(|| self.catalog.server.charset.clone());
        self.catalog.databases.insert(name.clone(), charset);
        self.report_database(name);
        Ok(())
    }

    fn rename(&mut self, old: TableId, new: TableId) {
        match self.catalog.tables.remove(&old) {
            Some(table) => self.catalog.tables.insert(new.clone(), table),
            None => self.catalog.tables.remove(&new),
        };
        self.report(new, ChangeKind::Rename(old));
    }

    fn edited<'e>(
        &'e self,
        id: &TableId,
        read: impl FnOnce(&mut Edit<'e>) -> Result<(), Problem>,
    ) -> Edited {
        let Some(old) = self.catalog.tables.get(id) else {
            return Ok(None);
        };
        let mut edit = Edit::new(old, self.catalog.server.flavor, self.session);
        read(&mut edit)?;
        let traces = edit.traces();
        let table = edit.finish(self.catalog.charset(&id.database))?;
        Ok(Some((table, traces)))
    }

    fn store(
        &mut self,
        id: &TableId,
        table: Result<Option<TableDef>, Problem>,
    ) -> Result<(), DdlError> {
        match table {
            Ok(Some(table)) => self.catalog.tables.insert(id.clone(), table),
            Err(problem) if (self.is_captured)(id) => {
                return Err(DdlError::Table {
                    table: id.clone(),
                    problem,
                });
            }
            _ => self.catalog.tables.remove(id),
        };
        Ok(())
    }

    /// Takes the name of a table, with the words that may surround it.
    fn table(&self, tokens: &mut Cursor) -> Result<TableId, Problem> {
        tokens.eat("IF EXISTS");
        tokens.eat(".");
        let first = tokens.name()?;
        let id = match tokens.eat(".") {
            true => self.catalog.id(first, tokens.name()?),
            false => self.catalog.id(self.session.database, first),
        };
        if !tokens.eat("NOWAIT") && tokens.eat("WAIT") {
            tokens.skip();
        }
        Ok(id)
    }

    fn report(&mut self, id: TableId, kind: ChangeKind) {
        self.changes.push(SchemaChange {
            database: id.database.clone(),
            table: Some(id),
            kind,
            warning: None,
        });
    }

    fn report_database(&mut self, database: String) {
        self.changes.push(SchemaChange {
            database,
            table: None,
            kind: ChangeKind::Database,
            warning: None,
        });
    }
}
