//! Predicts when PostgreSQL refuses the application's UPDATE and DELETE because of a publication.
//!
//! The rules are those of `CheckCmdReplicaIdentity` in PostgreSQL's `execReplication.c`. They apply to each table that holds rows, and to each
//! publication that contains it or one of its ancestors.

mod steps;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::captured_tables::Horizon;
use super::catalog::{KeyEntry, Listing, PublicationEntry, TableEntry};
use super::settings::{Identity, Settings};
use crate::cdc::warnings::list;
pub use steps::{Step, Undo};

/// Why UPDATE and DELETE fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum ReplicaIdentityError {
    #[error(
        "a replica identity is missing. Add a primary key that isn't deferrable, or set REPLICA IDENTITY FULL"
    )]
    NoIdentity,
    #[error(
        "the replica identity has a generated column that isn't published. Use a primary key or REPLICA IDENTITY USING INDEX without generated columns"
    )]
    Generated,
    #[error(
        "a publication's column list doesn't cover the replica identity, and no list covers REPLICA IDENTITY FULL. Change the list or the identity"
    )]
    ColumnList,
    #[error(
        "a publication's row filter reads a column outside the replica identity. Change the filter or the identity"
    )]
    RowFilter,
}

/// The columns that identify an old row.
#[derive(Clone, Copy)]
enum OldRow<'a> {
    Missing,
    Full,
    Key(&'a [String]),
}

/// The tables and publications of a database.
pub struct Survey<'a> {
    settings: &'a Settings,
    /// In the order of their oids.
    pub tables: Vec<TableEntry>,
    /// If the connector's publication doesn't exist yet, this is the one that it will create.
    ours: PublicationEntry,
    others: Vec<PublicationEntry>,
}

static WHOLE: Listing = Listing {
    columns: Vec::new(),
    filtered: Vec::new(),
};

impl<'a> Survey<'a> {
    pub fn new(
        settings: &'a Settings,
        tables: Vec<TableEntry>,
        mut publications: Vec<PublicationEntry>,
    ) -> Self {
        let mut names = publications.iter().map(|found| &found.name);
        let ours = match names.position(|name| *name == settings.publication) {
            Some(at) => publications.swap_remove(at),
            None => PublicationEntry {
                needs_identity: true,
                has_all_tables: settings.publication_mode() == "all_tables",
                ..PublicationEntry::default()
            },
        };
        Self {
            settings,
            tables,
            ours,
            others: publications,
        }
    }

    /// `None` if the publication doesn't exist.
    pub fn horizon(&self) -> Option<Horizon> {
        let mut published = self.tables.iter().filter(|table| table.published.is_some());
        (self.ours.oid != 0).then(|| Horizon {
            publication: self.ours.oid,
            newest: published.next_back().map_or(0, |table| table.oid),
        })
    }

    /// The oids of the captured tables with a partition whose changes lack their key.
    pub fn unfit_roots(&self) -> BTreeSet<u32> {
        let unfit = self.leaves().filter_map(|leaf| {
            let mut ancestors = self.lineage(leaf).skip(1);
            let root = ancestors.find(|table| table.is_captured(self.settings))?;
            let key = root.keys.iter().min_by_key(|key| !key.is_primary);
            let is_unfit = match (key, present(leaf)) {
                _ if self.settings.has_custom_key(&root.full_name()) => false,
                (None, _) => !leaf.keys.is_empty(),
                (Some(key), OldRow::Key(sent)) => !covers(sent, &key.columns),
                (Some(_), _) => false,
            };
            is_unfit.then_some(root.oid)
        });
        unfit.collect()
    }

    /// The tables that hold rows.
    pub fn leaves(&self) -> impl Iterator<Item = &TableEntry> {
        self.tables.iter().filter(|table| !table.is_partitioned)
    }

    /// The identity that a table should get, or why it must not. `None` if nothing is to change.
    pub fn autoset(
        &self,
        table: &TableEntry,
    ) -> Option<Result<Cow<'a, Identity>, ReplicaIdentityError>> {
        let (settings, wanted) = (self.settings, self.wanted(table, present(table))?);
        let lost_its_index = table.identity == 'i' && matches!(present(table), OldRow::Missing);
        if !table.is_chosen(settings)
            || (table.lacks_key(settings) && !table.is_partition)
            || (wanted.code == table.identity && !lost_its_index)
        {
            return None;
        }
        let harm = self.harm(table, altered(table, &wanted));
        Some(harm.map_or(Ok(wanted), Err))
    }

    /// The identity that the options name. Otherwise, a source of SQL changes only one with which deletes would lack the key.
    /// A hidden key needs the whole row.
    fn wanted(&self, table: &TableEntry, old_row: OldRow) -> Option<Cow<'a, Identity>> {
        let (settings, name) = (self.settings, table.full_name());
        let mut identities = settings.identities.iter();
        identities
            .find(|it| it.tables.is_match(&name))
            .map(Cow::Borrowed)
            .or_else(|| {
                if table.has_hidden_key(settings) {
                    let is_full = matches!(old_row, OldRow::Full);
                    return (!is_full).then(|| Cow::Owned(Identity::full()));
                }
                let key = table.key()?;
                let has_key = match old_row {
                    OldRow::Missing => false,
                    OldRow::Full => true,
                    OldRow::Key(sent) => {
                        covers(sent, &key.columns)
                            && !settings.has_custom_key(&name)
                            && !sent.iter().any(|it| {
                                table.computed.contains(it) && !table.generated.contains_key(it)
                            })
                    }
                };
                let is_enough = !key.is_primary && !settings.has_custom_key(&name);
                (settings.owns_publication() && !has_key).then(|| match is_enough {
                    true => Cow::Owned(Identity::of_index(&key.name)),
                    false => Cow::Owned(Identity::full()),
                })
            })
    }

    /// The replica identity error that a table would have in any publication.
    fn harm(&self, table: &TableEntry, old_row: OldRow) -> Option<ReplicaIdentityError> {
        let mut others = self.others.iter();
        self.planned_identity_error(table, old_row).or_else(|| {
            others.find_map(|other| {
                identity_error(table, old_row, other, self.listing(other, table)?)
            })
        })
    }

    /// The tables that the connector must not publish, by oid. A partitioned table has the blocker of one of its partitions.
    pub fn blockers(&self) -> BTreeMap<u32, ReplicaIdentityError> {
        let mut blockers = BTreeMap::new();
        for leaf in self.leaves() {
            let found = self.planned_identity_error(leaf, present(leaf));
            let blocker = match self.autoset(leaf) {
                None => found,
                Some(Ok(wanted)) => self.planned_identity_error(leaf, altered(leaf, &wanted)),
                Some(Err(refusal)) => found.and(Some(refusal)),
            };
            if let Some(identity_error) = blocker {
                blockers.extend(self.lineage(leaf).map(|table| (table.oid, identity_error)));
            }
        }
        blockers
    }

    /// The first ones are about tables that the publication harms already, whether they are captured or not.
    pub fn warnings(&self) -> Vec<String> {
        let (ours, blockers) = (&self.ours, self.blockers());
        let due = self
            .tables
            .iter()
            .filter(|table| table.is_due(self.settings));
        let findings = [
            (
                format!("UPDATE and DELETE fail while the publication {} contains the table", self.settings.publication),
                by_identity_error(self.leaves(), |leaf| identity_error(leaf, present(leaf), ours, self.listing(ours, leaf)?)),
            ),
            (
                "not captured".to_owned(),
                by_identity_error(due, |table| blockers.get(&table.oid).copied()),
            ),
            (
                "replica.identity.autoset.values isn't applied. With it, UPDATE and DELETE would fail".to_owned(),
                by_identity_error(self.leaves(), |leaf| self.autoset(leaf)?.err()),
            ),
        ];
        let warnings = findings.iter().flat_map(|(finding, groups)| {
            let groups = groups.iter();
            groups.map(move |(identity_error, names)| {
                format!("{}: {finding}, because {identity_error}", list(names))
            })
        });
        warnings.collect()
    }

    /// The replica identity error in our publication, once it has all the tables that are due.
    fn planned_identity_error(
        &self,
        table: &TableEntry,
        old_row: OldRow,
    ) -> Option<ReplicaIdentityError> {
        let is_due = self.lineage(table).any(|table| table.is_due(self.settings));
        let listing = self.listing(&self.ours, table).or(is_due.then_some(&WHOLE));
        identity_error(table, old_row, &self.ours, listing?)
    }

    /// The column list and row filter that apply to a table. `None` if the publication doesn't contain it.
    fn listing<'p>(
        &self,
        publication: &'p PublicationEntry,
        table: &TableEntry,
    ) -> Option<&'p Listing> {
        let topmost = self.lineage(table).filter(|table| {
            publication.has_all_tables
                || publication.tables.contains_key(&table.oid)
                || publication.schemas.contains(&table.schema)
        });
        let topmost = topmost.last()?;
        let published_as = if publication.is_via_root {
            topmost
        } else {
            table
        };
        Some(publication.tables.get(&published_as.oid).unwrap_or(&WHOLE))
    }

    /// A table, then the partitioned tables above it.
    fn lineage<'t>(&'t self, table: &'t TableEntry) -> impl Iterator<Item = &'t TableEntry> {
        std::iter::successors(Some(table), |table| {
            let at = self
                .tables
                .binary_search_by_key(&table.parent?, |table| table.oid);
            self.tables.get(at.ok()?)
        })
    }
}

/// The names of the tables that have a replica identity error.
pub fn by_identity_error<'a>(
    tables: impl Iterator<Item = &'a TableEntry>,
    find: impl Fn(&TableEntry) -> Option<ReplicaIdentityError>,
) -> BTreeMap<ReplicaIdentityError, Vec<String>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for table in tables {
        if let Some(identity_error) = find(table) {
            groups
                .entry(identity_error)
                .or_default()
                .push(table.full_name());
        }
    }
    groups
}

fn identity_error(
    table: &TableEntry,
    old_row: OldRow,
    publication: &PublicationEntry,
    listing: &Listing,
) -> Option<ReplicaIdentityError> {
    if table.is_partitioned || !publication.needs_identity {
        return None;
    }
    // No publication can send a virtual column.
    let is_unsent = |kind: &char| *kind != 's' || !publication.sends_stored_columns;
    let has_list = !listing.columns.is_empty();
    match old_row {
        OldRow::Missing => Some(ReplicaIdentityError::NoIdentity),
        OldRow::Full if has_list => Some(ReplicaIdentityError::ColumnList),
        OldRow::Full => table
            .generated
            .values()
            .any(is_unsent)
            .then_some(ReplicaIdentityError::Generated),
        OldRow::Key(key) if !covers(key, &listing.filtered) => {
            Some(ReplicaIdentityError::RowFilter)
        }
        OldRow::Key(key) if has_list => {
            (!covers(&listing.columns, key)).then_some(ReplicaIdentityError::ColumnList)
        }
        OldRow::Key(key) => {
            let mut kinds = key.iter().filter_map(|name| table.generated.get(name));
            kinds
                .any(is_unsent)
                .then_some(ReplicaIdentityError::Generated)
        }
    }
}

fn covers(all: &[String], some: &[String]) -> bool {
    some.iter().all(|name| all.contains(name))
}

fn present(table: &TableEntry) -> OldRow<'_> {
    old_row(table, table.identity, |key| key.is_chosen)
}

/// The old row after `ALTER TABLE`. That statement fails for an unknown index.
fn altered<'a>(table: &'a TableEntry, wanted: &Identity) -> OldRow<'a> {
    match old_row(table, wanted.code, |key| key.name == wanted.index) {
        OldRow::Missing if wanted.code == 'i' => present(table),
        found => found,
    }
}

fn old_row(table: &TableEntry, code: char, is_chosen: impl Fn(&KeyEntry) -> bool) -> OldRow<'_> {
    let mut keys = table.keys.iter();
    let key = match code {
        'f' => return OldRow::Full,
        'd' => keys.find(|key| key.is_primary),
        'i' => keys.find(|key| is_chosen(key)),
        _ => None,
    };
    key.map_or(OldRow::Missing, |key| OldRow::Key(&key.columns))
}

#[cfg(test)]
mod tests;
