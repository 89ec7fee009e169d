//! Gives a captured table the rows of the tables that inherit from it, as PostgreSQL does. Each of those has a topic of its own.

use datafusion::sql::sqlparser::ast::Query;
use mainstem_rows::schema::quoted;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{generated, relations, substitute};

use crate::catalog::definitions::{Catalog, Heirs};

impl Catalog {
    /// Adds the heirs to an expanded query, and returns them. A view that is rebuilt because of another one keeps those that are stored.
    pub(crate) fn inherit(&self, query: &mut Query) -> Result<Heirs, SqlError> {
        let mut heirs = Heirs::new();
        for name in relations(query).into_iter().map(|it| it.text) {
            let stored = || self.all().find_map(|(_, job)| job.heirs().get(&name));
            let found = self
                .heirs
                .get(&name)
                .or_else(stored)
                .filter(|it| !it.is_empty());
            heirs.extend(found.cloned().map(|it| (name, it)));
        }
        self.inherit_from(query, &heirs).map(|()| heirs)
    }

    pub(crate) fn inherit_from(&self, query: &mut Query, heirs: &Heirs) -> Result<(), SqlError> {
        let mut unions = Vec::new();
        for (parent, own) in heirs {
            let Some(rows) = self.get(parent).and_then(|it| it.schema.as_ref()) else {
                continue;
            };
            let columns = Vec::from_iter(rows.shown().iter().map(|it| quoted(&it.name))).join(", ");
            let part = |table: &String| format!("SELECT {columns} FROM {}", quoted(table));
            let parts = Vec::from_iter([parent].into_iter().chain(own).map(part));
            unions.push((&**parent, generated(&parts.join(" UNION ALL "))?));
        }
        substitute(query, &unions);
        Ok(())
    }
}
