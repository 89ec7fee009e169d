//! Orders the changes of a commit, and groups them into few statements.
//!
//! A database rejects a statement that writes a key twice. And if two sinks write the same keys in different orders, they block each other. So
//! [`net`] keeps the last row of each key, and sorts tables and keys.
//!
//! If the primary key of a row changes, the source deletes one key and adds another. Deleted rows go first, so that the new row can have the same
//! values in other unique columns.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::action::Action;
use super::cell::DatabaseValue;
use super::table::Table;

/// A change of one row.
#[derive(Clone, Debug)]
pub struct RowChange<'a> {
    /// The index of its [`Table`].
    pub table: usize,
    pub action: Action,
    /// One for each column of the [`Table`].
    pub cells: Vec<DatabaseValue<'a>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Row<'a> {
    /// The index of its change.
    pub(super) change: usize,
    pub(super) cells: Cow<'a, [DatabaseValue<'a>]>,
}

#[derive(Clone, Debug)]
pub(crate) struct Statement<'a> {
    pub(super) table: &'a Table,
    pub(super) action: Action,
    /// The columns whose cells are the parameters.
    pub(super) columns: Vec<usize>,
    /// The columns of the key that are NULL in all its rows.
    pub(super) nulls: Vec<usize>,
}

#[derive(Debug)]
pub(crate) struct Step<'a> {
    pub(super) statement: Statement<'a>,
    pub(super) rows: Vec<Row<'a>>,
}

/// Rows of the same form share a statement.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Form {
    table: usize,
    action: Action,
    unchanged: Vec<usize>,
    nulls: Vec<usize>,
}

/// The net effect of the changes.
pub(super) fn net<'a>(tables: &'a [Table], changes: &'a [RowChange<'a>]) -> Vec<Step<'a>> {
    let (mut steps, mut start) = (Vec::new(), 0);
    // A move joins the histories of two keys, and a truncate ends all. So no change may pass them.
    let is_barrier = |change: &RowChange| matches!(change.action, Action::Move | Action::Truncate);
    for part in changes.chunk_by(|a, b| !is_barrier(a) && !is_barrier(b)) {
        steps.extend(net_of(tables, changes, start..start + part.len()));
        start += part.len();
    }
    steps
}

fn net_of<'a>(
    tables: &'a [Table],
    changes: &'a [RowChange<'a>],
    part: Range<usize>,
) -> Vec<Step<'a>> {
    let mut by_table: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for at in part {
        by_table
            .entry(&tables[changes[at].table].name)
            .or_default()
            .push(at);
    }
    let compare = |a: &usize, b: &usize| key(tables, &changes[*a]).cmp(key(tables, &changes[*b]));
    let mut steps = Vec::new();
    for mut order in by_table.into_values() {
        // Changes of the same key stay in the order of their offsets.
        order.sort_by(compare);
        let mut rounds: BTreeMap<(usize, Form), Vec<Row<'a>>> = BTreeMap::new();
        for of_key in order.chunk_by(|a, b| compare(a, b).is_eq()) {
            reduce(changes, of_key, |round, row| {
                rounds
                    .entry((round, Form::of(tables, changes, &row)))
                    .or_default()
                    .push(row);
            });
        }
        steps.extend(
            rounds
                .into_iter()
                .map(|((_, form), rows)| form.step(tables, rows)),
        );
    }
    steps
}

/// All changes in the order of their offsets, in steps that have each key at most once.
///
/// The net effect can violate a unique index although the history doesn't. Example: row 2 gives up an email address, then row 1 takes it.
pub(super) fn history<'a>(tables: &'a [Table], changes: &'a [RowChange<'a>]) -> Vec<Step<'a>> {
    let mut runs: Vec<(Form, Vec<Row<'a>>)> = Vec::new();
    let mut keys = BTreeSet::new();
    for (at, change) in changes.iter().enumerate() {
        let row = Row::of(changes, at);
        let (form, key) = (
            Form::of(tables, changes, &row),
            Vec::from_iter(key(tables, change)),
        );
        let is_repeated = change.action != Action::Insert && keys.contains(&key);
        match runs.last_mut() {
            Some((last, rows)) if *last == form && !is_repeated => rows.push(row),
            _ => {
                runs.push((form, vec![row]));
                keys.clear();
            }
        }
        keys.insert(key);
    }
    runs.into_iter()
        .map(|(form, rows)| form.step(tables, rows))
        .collect()
}

/// True if the database may take two different keys of these changes for one, such as `bob` and `Bob`. Then [`net`] would reorder the changes of a row.
///
/// The only equality that is assumed of such a column is that of ASCII letters and digits.
pub(super) fn may_have_aliases(tables: &[Table], changes: &[RowChange<'_>]) -> bool {
    let is_loose = Vec::from_iter(tables.iter().map(|it| it.key_warning().is_some()));
    let mut seen = BTreeMap::new();
    let mut loose = changes.iter().filter(|it| is_loose[it.table]);
    loose.any(|change| {
        let (mut folded, mut is_ascii) = (String::new(), true);
        for text in key(tables, change).map(DatabaseValue::to_string) {
            is_ascii &= text.is_ascii();
            // 1.1 and 1.10 are one number.
            let text = if text.contains('.') {
                text.trim_end_matches('0')
            } else {
                &text
            };
            let kept = text.chars().filter(char::is_ascii_alphanumeric);
            folded.extend(kept.map(|it| it.to_ascii_lowercase()).chain([' ']));
        }
        let first = seen
            .entry((&tables[change.table].name, folded))
            .or_insert(change);
        !is_ascii || key(tables, first).ne(key(tables, change))
    })
}

/// Emits what remains of the changes of one key. Round 0 deletes. Writes that have different columns can't be merged, so each gets its own round.
fn reduce<'a>(
    changes: &'a [RowChange<'a>],
    mut of_key: &[usize],
    mut emit: impl FnMut(usize, Row<'a>),
) {
    let is = |action| move |at: &usize| changes[*at].action == action;
    if let Some(last) = of_key.iter().rposition(is(Action::Delete)) {
        if !of_key.last().is_some_and(is(Action::Replace)) {
            emit(0, Row::of(changes, of_key[last]));
        }
        of_key = &of_key[last + 1..];
    }
    if of_key.iter().all(is(Action::Insert)) {
        return of_key.iter().for_each(|at| emit(1, Row::of(changes, *at)));
    }
    let runs = of_key.chunk_by(|a, b| changes[*a].table == changes[*b].table);
    for (round, run) in runs.enumerate() {
        let rows = run.iter().map(|at| Row::of(changes, *at));
        if let Some(row) = rows.reduce(Row::followed_by) {
            emit(1 + round, row);
        }
    }
}

fn key<'a>(
    tables: &'a [Table],
    change: &'a RowChange<'a>,
) -> impl Iterator<Item = &'a DatabaseValue<'a>> {
    tables[change.table].key.iter().map(|at| &change.cells[*at])
}

impl<'a> Row<'a> {
    fn of(changes: &'a [RowChange<'a>], change: usize) -> Self {
        let cells = Cow::Borrowed(&changes[change].cells[..]);
        Self { change, cells }
    }

    fn followed_by(self, mut later: Self) -> Self {
        for (at, cell) in self.cells.iter().enumerate() {
            if matches!(later.cells[at], DatabaseValue::Unchanged) {
                later.cells.to_mut()[at] = cell.clone();
            }
        }
        later
    }
}

impl Form {
    fn of(tables: &[Table], changes: &[RowChange<'_>], row: &Row<'_>) -> Self {
        let RowChange { table, action, .. } = changes[row.change];
        let is_unchanged = |at: &usize| matches!(row.cells[*at], DatabaseValue::Unchanged);
        let unchanged: Vec<usize> = (0..row.cells.len()).filter(is_unchanged).collect();
        let action = match action {
            // An INSERT that omits a NOT NULL column fails even if the row exists.
            Action::Upsert if !unchanged.is_empty() => Action::Patch,
            other => other,
        };
        let key = tables[table].key.iter().copied();
        Self {
            table,
            action,
            unchanged,
            nulls: key
                .filter(|at| matches!(row.cells[*at], DatabaseValue::Null))
                .collect(),
        }
    }

    fn step<'a>(self, tables: &'a [Table], rows: Vec<Row<'a>>) -> Step<'a> {
        let mut statement = Statement::new(&tables[self.table], self.action);
        statement.columns.retain(|at| !self.unchanged.contains(at));
        statement.nulls = self.nulls;
        Step { statement, rows }
    }
}

impl<'a> Statement<'a> {
    pub(super) fn new(table: &'a Table, action: Action) -> Self {
        let columns = match action {
            Action::Delete => table.key.clone(),
            Action::Move => (0..2 * table.key.len()).collect(),
            _ => table.stored_columns(),
        };
        Self {
            table,
            action,
            columns,
            nulls: Vec::new(),
        }
    }

    pub(super) fn sql(&self) -> String {
        self.table.change(self.action, &self.columns, &self.nulls)
    }
}

impl<'a> Step<'a> {
    /// A step for rows of the sink's own tables.
    pub(super) fn own(
        table: &'a Table,
        action: Action,
        rows: impl IntoIterator<Item = Vec<DatabaseValue<'a>>>,
    ) -> Self {
        let rows = rows.into_iter().map(Cow::Owned).enumerate();
        Self {
            statement: Statement::new(table, action),
            rows: rows.map(|(change, cells)| Row { change, cells }).collect(),
        }
    }
}
