//! The net effect of a commit's changes on one upserted table. It does no I/O.
//!
//! Example: `put 1, put 2, put 1, delete 2` writes the third change, and deletes the stored rows of the keys 1 and 2.

use std::collections::{BTreeMap, HashMap};

use arrow_schema::{Schema, SchemaRef};
use mainstem_plugin::{BadRecord, Datum};
use mainstem_sinks::{RowKey, Stale};

use super::change::{Action, Change};
use crate::columns::{self, Patch, Placeholder, Typed, Types};

const NO_ROW: &str = "the change omits unchanged values, but there is no single row with its key; set REPLICA IDENTITY FULL on the source table";

/// Changes by their indexes.
type Refused = Vec<(usize, BadRecord)>;

/// What one change does to one key. An update of the ids takes two steps.
#[derive(Clone, Copy)]
pub(super) enum Step {
    Put(usize, RowKey),
    Delete(RowKey),
    Truncate,
}

/// Where an unchanged value is.
#[derive(Clone, Copy)]
pub(super) enum Kept<'a> {
    /// In an earlier change of this commit.
    Buffered(Option<Typed<'a>>),
    Stored,
}

#[derive(Default)]
pub(super) struct Net<'a> {
    /// The change that has the row of each key, or `None` after a delete.
    latest: HashMap<RowKey, Option<usize>>,
    /// By the indexes of change and column.
    pub(super) kept: BTreeMap<(usize, usize), Kept<'a>>,
    is_truncated: bool,
}

/// Converts the ids to the types of their columns, so that `7` and `"7"` are one key. The changes must pass [`Change::check_ids`].
pub(super) fn steps(changes: &[&Change], ids: &SchemaRef) -> Result<Vec<Step>, Refused> {
    // Only truncates pass without id columns.
    if ids.fields().is_empty() {
        return Ok(vec![Step::Truncate]);
    }
    let names = Vec::from_iter(ids.fields().iter().map(|field| field.name().clone()));
    let (mut owners, mut rows): (Vec<usize>, Vec<&Datum>) = Default::default();
    for (at, change) in changes.iter().enumerate() {
        let own = (change.action != Action::Truncate).then_some(&change.row);
        rows.extend(change.moved_from(&names).into_iter().chain(own));
        owners.resize(rows.len(), at);
    }
    let filled = columns::patched_batch(ids, Types::Declared, &rows, |row, column, found| {
        let found = found.filter(|found| !found.value.is_null());
        Patch::Value(found.or_else(|| changes[owners[row]].id(&names[column], &names)))
    });
    let of_owners = |misfits: Refused| {
        Vec::from_iter(misfits.into_iter().map(|(row, cause)| (owners[row], cause)))
    };
    let keys = RowKey::of(&filled.map_err(of_owners)?.rows);
    let mut keys = owners.iter().zip(keys).peekable();
    let mut steps = Vec::with_capacity(owners.len());
    for (at, change) in changes.iter().enumerate() {
        let mut next = || keys.next_if(|(owner, _)| **owner == at).map(|(_, key)| key);
        match (next(), next()) {
            (None, _) => steps.push(Step::Truncate),
            (Some(old), Some(new)) => steps.extend([Step::Delete(old), Step::Put(at, new)]),
            (Some(key), None) if change.action == Action::Put => steps.push(Step::Put(at, key)),
            (Some(key), None) => steps.push(Step::Delete(key)),
        }
    }
    Ok(steps)
}

impl<'a> Net<'a> {
    pub(super) fn of(
        changes: &[&'a Change],
        steps: &[Step],
        (schema, placeholder): (&Schema, Option<&Placeholder>),
        is_stored: impl Fn(RowKey) -> bool,
    ) -> Result<Self, Refused> {
        let (mut net, mut refused) = (Self::default(), Vec::new());
        net.latest.reserve(steps.len());
        for step in steps {
            match *step {
                Step::Truncate => (net.latest, net.is_truncated) = (HashMap::new(), true),
                Step::Delete(key) => drop(net.latest.insert(key, None)),
                Step::Put(at, key) => {
                    let mut omitted = omitted(&changes[at].row, schema, placeholder);
                    let found = omitted.try_for_each(|(column, name)| {
                        let kept = match net.latest.get(&key) {
                            None if !net.is_truncated && is_stored(key) => Kept::Stored,
                            None | Some(None) => return None,
                            Some(&Some(earlier)) => match net.kept.get(&(earlier, column)) {
                                Some(kept) => *kept,
                                None => {
                                    Kept::Buffered(Typed::of(&changes[earlier].row).field(name))
                                }
                            },
                        };
                        net.kept.insert((at, column), kept);
                        Some(())
                    });
                    match found {
                        Some(()) => drop(net.latest.insert(key, Some(at))),
                        None => refused.push((at, BadRecord::new(NO_ROW))),
                    }
                }
            }
        }
        if refused.is_empty() {
            Ok(net)
        } else {
            Err(refused)
        }
    }

    /// For each of `count` changes, whether the commit writes its row.
    pub(super) fn written(&self, count: usize) -> Vec<bool> {
        let mut is_written = vec![false; count];
        for at in self.latest.values().flatten() {
            is_written[*at] = true;
        }
        is_written
    }

    /// The columns that a change takes from the stored row.
    pub(super) fn stored_columns(&self, at: usize) -> Vec<usize> {
        let kept = self.kept.range((at, 0)..(at + 1, 0));
        kept.filter_map(|((_, column), kept)| matches!(kept, Kept::Stored).then_some(*column))
            .collect()
    }

    pub(super) fn into_stale(self) -> Stale {
        match self.is_truncated {
            true => Stale::All,
            false => Stale::Keys(self.latest.into_keys().collect()),
        }
    }
}

/// The indexes and names of the columns for which a row has the placeholder.
fn omitted<'a>(
    row: &'a Datum,
    schema: &Schema,
    placeholder: Option<&Placeholder>,
) -> impl Iterator<Item = (usize, &'a str)> {
    let fields = Typed::of(row).fields();
    let fields =
        fields.filter(move |(_, field)| placeholder.is_some_and(|it| it.matches(field.value)));
    fields.filter_map(|(name, _)| Some((schema.fields().find(name)?.0, name)))
}
