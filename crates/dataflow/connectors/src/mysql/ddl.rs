//! The definitions of a server's tables, as of a position in its binlog.
//!
//! Rows in the binlog lack names, signs, character sets and labels, and the server only describes today's tables. So the [`Catalog`] starts from
//! `SHOW CREATE TABLE` and follows each statement. The server has accepted these statements, so the parser checks no syntax: it reads what affects
//! events, and skips expressions, partitions and the options of engines.

mod column;
mod definition;
mod drift;
mod edit;
mod event;
mod statement;
#[cfg(test)]
pub mod tests;
mod tokens;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::definition::{ColumnDef, Family, Literal, PRIMARY, TableDef, TableId, quote};
use self::statement::Statement;
use self::tokens::{Cursor, Lexer};
use super::drifts::Drift;
use super::limits::{COLUMNS_MAX, INDEXES_MAX};

#[derive(Clone, Debug, PartialEq)]
pub struct Catalog {
    pub server: Server,
    /// The character set of each database.
    pub databases: BTreeMap<String, String>,
    /// Also those that aren't captured: a tool such as gh-ost renames one into the place of a captured table.
    pub tables: BTreeMap<TableId, TableDef>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Flavor {
    Mysql,
    Mariadb,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Server {
    pub flavor: Flavor,
    /// 8.4.1 is 80401.
    pub version: u32,
    pub charset: String,
    /// True if case doesn't matter in the names of databases and tables.
    pub folds_names: bool,
}

/// The variables of the session that ran a statement.
pub struct Session<'a> {
    pub database: &'a str,
    pub sql_mode: u64,
    /// `explicit_defaults_for_timestamp`.
    pub has_explicit_timestamps: bool,
    pub time_zone: Option<&'a str>,
    /// True if the server wrote the statement, so that the indexes are in its order.
    pub is_printed: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SchemaChange {
    pub database: String,
    pub table: Option<TableId>,
    pub kind: ChangeKind,
    /// Set if rows of a captured table changed without events.
    pub warning: Option<Drift>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ChangeKind {
    Database,
    Create,
    Alter,
    /// With the old name.
    Rename(TableId),
    Drop,
    Truncate,
}

#[derive(Debug, thiserror::Error)]
pub enum DdlError {
    #[error(
        "can't follow the definition of {table}: {problem}. Exclude the table, or reset the connector's offsets for a new snapshot"
    )]
    Table { table: TableId, problem: Problem },
    #[error("can't tell which table a statement changes: {0}")]
    Statement(#[from] Problem),
}

#[derive(Debug, thiserror::Error)]
pub enum Problem {
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("the column {column} has the unknown type {name}")]
    UnknownType { column: String, name: String },
    #[error("it had no column {0}, so an earlier change is missing from the binlog")]
    NoColumn(String),
    #[error("CREATE TABLE ... SELECT ran without binlog_format=ROW")]
    Select,
    #[error("it has more than {COLUMNS_MAX} columns or {INDEXES_MAX} indexes")]
    TooLarge,
}

impl<'a> Session<'a> {
    /// For the text of `SHOW CREATE`, from a session in UTC with an empty `sql_mode`.
    pub fn new(database: &'a str) -> Self {
        Self {
            database,
            sql_mode: 0,
            has_explicit_timestamps: true,
            time_zone: None,
            is_printed: true,
        }
    }
}

impl Catalog {
    pub fn new(server: Server) -> Self {
        Self {
            server,
            databases: BTreeMap::new(),
            tables: BTreeMap::new(),
        }
    }

    pub fn id(&self, database: &str, name: &str) -> TableId {
        TableId {
            database: self.fold(database),
            name: self.fold(name),
        }
    }

    /// Follows any statement, and returns what it changed. If that fails for a table that isn't captured, the table becomes unknown.
    pub fn apply(
        &mut self,
        sql: &str,
        session: &Session,
        is_captured: &dyn Fn(&TableId) -> bool,
    ) -> Result<Vec<SchemaChange>, DdlError> {
        let server = self.server.clone();
        let mut lexer = Lexer::new(sql, &server, session.sql_mode).peekable();
        let verbs = ["CREATE", "ALTER", "DROP", "RENAME", "TRUNCATE", "SET"];
        if !lexer
            .peek()
            .is_some_and(|first| verbs.iter().any(|verb| first.is(verb)))
        {
            return Ok(Vec::new());
        }
        let mut statement = Statement {
            catalog: self,
            session,
            is_captured,
            changes: Vec::new(),
        };
        statement.apply(Cursor(&Vec::from_iter(lexer)))?;
        Ok(statement.changes)
    }

    /// True if a foreign key in this text of `SHOW CREATE TABLE` changes the rows of its table.
    pub fn has_cascade(&self, create: &str) -> bool {
        let tokens = Vec::from_iter(Lexer::new(create, &self.server, 0));
        drift::cascades(Cursor(&tokens))
    }

    fn fold(&self, name: &str) -> String {
        if self.server.folds_names {
            name.to_lowercase()
        } else {
            name.to_owned()
        }
    }

    fn charset(&self, database: &str) -> &str {
        self.databases.get(database).unwrap_or(&self.server.charset)
    }
}
