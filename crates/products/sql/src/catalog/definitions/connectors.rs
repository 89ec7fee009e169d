//! Finds the definitions that Connect runs. See [`Details::Connector`].

use mainstem_access::own_names::PREFIX;
use mainstem_syntax::statement::ObjectKind;

use super::{Catalog, Definition, Details};

/// The topic in which the source of a database describes its tables.
pub(crate) fn tables_topic(source: &str) -> String {
    format!("{PREFIX}{source}.tables")
}

impl Definition {
    pub(crate) fn is_connector(&self) -> bool {
        matches!(self.details, Details::Connector { .. })
    }

    pub(crate) fn is_dropped_connector(&self) -> bool {
        matches!(
            self.details,
            Details::Connector {
                is_dropped: true,
                ..
            }
        )
    }
}

impl Catalog {
    pub(crate) fn connectors(&self) -> impl Iterator<Item = (&String, &Definition)> {
        self.asides.iter().filter(|(_, it)| it.is_connector())
    }

    pub(crate) fn connector(&self, name: &str) -> Option<&Definition> {
        self.asides.get(name).filter(|it| it.is_connector())
    }

    /// True for the source of a database.
    pub(crate) fn is_database(&self, name: &str) -> bool {
        self.connector(name)
            .is_some_and(|it| it.kind() == ObjectKind::Source)
    }

    /// The source of a database whose table this name would be.
    pub(crate) fn database_of<'a>(&self, table: &'a str) -> Option<&'a str> {
        Some(table.split_once('.')?.0).filter(|it| self.is_database(it))
    }
}
