//! Decides for each key whether the two ends agree.

use std::collections::{BTreeSet, HashMap};

use mainstem_plugin::{Effect, Error, RowFingerprint, Unchecked};

use super::outcome::{Difference, Kind, ReconcileOutcome};
use super::tally::{Entry, Side, Table, Tally};
use crate::limits::{BUCKET_KEYS_MAX, PRINT_BUCKETS, REPAIRS_MAX};

pub(super) const DISPUTED: &str =
    "their records in several partitions disagree, and partitions have no common order";

/// What the prints don't show.
#[derive(Default)]
pub(super) struct Rules {
    /// True if the topics are the copy, and the far end is the original.
    pub(super) is_log_copy: bool,
    /// Set if a row without any record may be right, with the reason.
    pub(super) strangers: Option<String>,
    /// Another source of the topics. A row that only they have may be from its tables.
    pub(super) other_source: Option<String>,
    pub(super) unchecked: Unchecked,
}

type Cells = Vec<(u32, u32)>;

struct Row {
    cells: Cells,
    /// True if all other columns are null. Otherwise they may have any value.
    is_whole: bool,
    /// True if it follows a delete, or is an insert. Then the records of other partitions may have left nothing.
    is_exclusive: bool,
}

/// All that is known of one key.
#[derive(Default)]
struct Key {
    /// The last row in each partition, or `None` after a delete. Partitions have no common order, so any of them may be the newest.
    versions: Vec<(u32, Option<Row>)>,
    /// In a table without a key: how often the topics have the row, and how many more they may have.
    added: u64,
    possible: u64,
    is_keyless: bool,
    is_in_flight: bool,
    /// True if its last settled record is excused.
    is_excused: bool,
    found: Option<Cells>,
    times_found: u64,
    /// See [`RowFingerprint::label`].
    label: Vec<u8>,
}

enum Finding {
    Equal(u64),
    InFlight,
    /// Neither end has a row.
    Gone,
    /// The user has given up its last record.
    Dismissed,
    /// Only the far end has it, and the topics have no record of it.
    Unrecorded(u64),
    /// The far end fits one of several versions, and any of them may be the newest.
    Disputed,
    OnlyInLog,
    OnlyFar,
    Changed(Vec<u32>),
    Repeated,
}

/// The rows and keys that may be right or wrong.
#[derive(Clone, Copy, Default)]
struct Unjudged {
    unrecorded: u64,
    foreign: u64,
    disputed: u64,
}

pub(super) async fn all(tally: Tally, mut rules: Rules) -> Result<ReconcileOutcome, Error> {
    for table in tally
        .tables
        .iter()
        .filter(|it| it.truncates > 0 && it.has_partitions)
    {
        let why = "it was truncated, and its partitions have no common order";
        rules.unchecked.insert(table.name.clone(), why.to_owned());
    }
    let is_checked = Vec::from_iter(
        tally
            .tables
            .iter()
            .map(|it| !rules.unchecked.contains_key(&it.name)),
    );
    let (mut outcome, mut unjudged) = (ReconcileOutcome::default(), Unjudged::default());
    let mut keys: HashMap<(usize, Box<[u8]>), Key> = HashMap::new();
    for bucket in 0..PRINT_BUCKETS {
        tally.visit(bucket, &mut |entry| {
            let is_truncated =
                entry.side != Side::Far && entry.truncates < tally.tables[entry.table].truncates;
            if is_checked[entry.table] && !is_truncated {
                keys.entry((entry.table, entry.key.into()))
                    .or_default()
                    .add(entry);
            }
            match keys.len() > BUCKET_KEYS_MAX {
                true => Err(Error::fatal(format!(
                    "there are more than {} keys",
                    BUCKET_KEYS_MAX * PRINT_BUCKETS
                ))),
                false => Ok(()),
            }
        })?;
        for ((table, name), key) in keys.drain() {
            let table = &tally.tables[table];
            match key.judge(table.is_in_flight) {
                Finding::Unrecorded(rows) if rules.strangers.is_some() => {
                    unjudged.unrecorded += rows;
                }
                Finding::OnlyInLog if rules.other_source.is_some() => unjudged.foreign += 1,
                Finding::Disputed => unjudged.disputed += 1,
                finding => note(
                    &mut outcome,
                    (table, &name, &key),
                    finding,
                    rules.is_log_copy,
                ),
            }
        }
        tokio::task::yield_now().await;
    }
    outcome.listed.sort();
    outcome.unchecked.extend(reasons(rules, unjudged));
    Ok(outcome)
}

/// Why the result is inconclusive.
fn reasons(rules: Rules, unjudged: Unjudged) -> Vec<String> {
    let tables = rules.unchecked.iter();
    let tables = tables.map(|(table, why)| format!("{table}: {why}"));
    let other_source = rules
        .other_source
        .map(|name| format!("{name} may have written them"));
    let doubts = [
        (
            "rows without a record in their topic",
            unjudged.unrecorded,
            rules.strangers,
        ),
        (
            "rows that only the topics have",
            unjudged.foreign,
            other_source,
        ),
        (
            "keys whose newest row is unknown",
            unjudged.disputed,
            Some(DISPUTED.to_owned()),
        ),
    ];
    let doubts = doubts.into_iter().filter(|(_, count, _)| *count > 0);
    let doubts = doubts.filter_map(|(what, count, why)| Some(format!("{what}: {count}; {}", why?)));
    tables.chain(doubts).collect()
}

fn note(
    outcome: &mut ReconcileOutcome,
    (table, name, key): (&Table, &[u8], &Key),
    finding: Finding,
    is_log_copy: bool,
) {
    let (kind, columns) = match finding {
        Finding::Equal(rows) => return outcome.equal += rows,
        Finding::InFlight => return outcome.in_flight += 1,
        Finding::Gone | Finding::Disputed => return,
        Finding::Dismissed => return outcome.dismissed += 1,
        Finding::OnlyInLog if is_log_copy => (Kind::Extra, Vec::new()),
        Finding::OnlyInLog => (Kind::Missing, Vec::new()),
        Finding::OnlyFar | Finding::Unrecorded(_) if is_log_copy => (Kind::Missing, Vec::new()),
        Finding::OnlyFar | Finding::Unrecorded(_) => (Kind::Extra, Vec::new()),
        Finding::Changed(columns) => (Kind::Changed, columns),
        Finding::Repeated => (Kind::Repeated, Vec::new()),
    };
    outcome.differences += 1;
    if outcome.listed.len() < REPAIRS_MAX {
        let label = if key.label.is_empty() {
            name
        } else {
            &key.label
        };
        outcome.listed.push(Difference {
            table: table.name.clone(),
            key: String::from_utf8_lossy(label).into_owned(),
            identity: String::from_utf8_lossy(name).into_owned(),
            is_disputed: key.is_disputed(),
            kind,
            columns: Vec::from_iter(columns.iter().map(|at| table.columns[*at as usize].clone())),
        });
    }
}

impl Key {
    fn add(&mut self, entry: Entry<'_>) {
        self.is_keyless |= entry.effect == Effect::Add;
        entry.label.clone_into(&mut self.label);
        match entry.side {
            Side::Far => (self.found, self.times_found) = (Some(entry.cells), self.times_found + 1),
            Side::InFlight => (self.is_in_flight, self.possible) = (true, self.possible + 1),
            Side::Excused => (self.is_excused, self.possible) = (true, self.possible + 1),
            Side::Settled if self.is_keyless => self.added += 1,
            Side::Settled => {
                let known = self.versions.iter().position(|it| it.0 == entry.partition);
                let old = known.map(|at| self.versions.swap_remove(at).1);
                let is_exclusive = entry.effect == Effect::Insert
                    || old
                        .as_ref()
                        .is_some_and(|it| it.as_ref().is_none_or(|row| row.is_exclusive));
                // What the record leaves unchanged may be from the excused one.
                let was_excused = std::mem::take(&mut self.is_excused);
                let old = old.flatten().filter(|_| !was_excused);
                let row = apply(old, entry.effect, entry.cells);
                let row = row.map(|row| Row {
                    is_exclusive,
                    ..row
                });
                self.versions.push((entry.partition, row));
            }
        }
    }

    fn judge(&self, is_truncating: bool) -> Finding {
        let found = self.times_found;
        if is_truncating {
            return Finding::InFlight;
        }
        if self.is_keyless {
            return match found {
                _ if found < self.added => Finding::OnlyInLog,
                _ if found > self.added + self.possible => {
                    Finding::Unrecorded(found - self.added - self.possible)
                }
                _ if self.is_in_flight && self.added == 0 => Finding::InFlight,
                _ => Finding::Equal(found),
            };
        }
        match (&self.found, &self.versions[..]) {
            _ if self.is_in_flight => Finding::InFlight,
            _ if self.is_excused => Finding::Dismissed,
            _ if found > 1 => Finding::Repeated,
            (Some(_), []) => Finding::Unrecorded(1),
            (None, _) if self.rows().next().is_none() => Finding::Gone,
            (None, all) if all.iter().any(|it| it.1.is_none()) => Finding::Disputed,
            (None, _) => Finding::OnlyInLog,
            (Some(_), _) if self.rows().next().is_none() => Finding::OnlyFar,
            (Some(found), _) => match self.differences(found) {
                columns if !columns.is_empty() => Finding::Changed(columns),
                _ if self.is_disputed() => Finding::Disputed,
                _ => Finding::Equal(1),
            },
        }
    }

    fn rows(&self) -> impl Iterator<Item = &Row> + Clone {
        self.versions.iter().filter_map(|it| it.1.as_ref())
    }

    /// The columns whose cell is in none of the versions that set them.
    fn differences(&self, found: &Cells) -> Vec<u32> {
        let all = self.rows().flat_map(|row| &row.cells).chain(found);
        let differs = |column: &u32| {
            let cell = cell_of(found, *column).unwrap_or(RowFingerprint::NULL);
            let mut known = self.rows().filter_map(|row| row.cell(*column)).peekable();
            let may_be_lost = |row: &Row| row.is_exclusive && row.cell(*column).is_none();
            known.peek().is_some() && known.all(|it| it != cell) && !self.rows().any(may_be_lost)
        };
        Vec::from_iter(all.map(|it| it.0).filter(differs).collect::<BTreeSet<_>>())
    }

    /// True if the row depends on the order of its partitions. It doesn't if they agree, or set different columns.
    fn is_disputed(&self) -> bool {
        let disagrees = |first: &Row, second: &Row| {
            first.cells.iter().any(|(column, _)| {
                match (first.cell(*column), second.cell(*column)) {
                    (Some(first), Some(second)) => first != second,
                    (Some(_), None) => second.is_exclusive,
                    (None, _) => false,
                }
            })
        };
        match (self.versions.len(), self.rows().count()) {
            (1, _) | (_, 0) => false,
            (versions, rows) if rows < versions => true,
            _ => self
                .rows()
                .any(|first| self.rows().any(|second| disagrees(first, second))),
        }
    }
}

/// The row after a record.
fn apply(old: Option<Row>, effect: Effect, mut cells: Cells) -> Option<Row> {
    let is_whole = effect == Effect::Put;
    match (effect, old) {
        (Effect::Delete, _) => return None,
        (Effect::Insert, Some(old)) => return Some(old),
        (_, None) => {}
        (_, Some(old)) => {
            for (column, cell) in cells
                .iter_mut()
                .filter(|it| it.1 == RowFingerprint::UNCHANGED)
            {
                *cell = cell_of(&old.cells, *column).unwrap_or(*cell);
            }
            let kept = old
                .cells
                .into_iter()
                .filter(|it| !is_whole && cell_of(&cells, it.0).is_none());
            let kept = Vec::from_iter(kept);
            cells.extend(kept);
            cells.sort_unstable();
        }
    }
    Some(Row {
        cells,
        is_whole,
        is_exclusive: false,
    })
}

impl Row {
    /// `None` if the column may have any value.
    fn cell(&self, column: u32) -> Option<u32> {
        let cell = cell_of(&self.cells, column).or(self.is_whole.then_some(RowFingerprint::NULL));
        cell.filter(|it| *it != RowFingerprint::UNCHANGED)
    }
}

fn cell_of(cells: &[(u32, u32)], column: u32) -> Option<u32> {
    let at = cells.binary_search_by_key(&column, |it| it.0).ok()?;
    Some(cells[at].1)
}
