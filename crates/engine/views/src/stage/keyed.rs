//! Joins, windows, top-N, DISTINCT and aggregates of rows with the same key.
//!
//! A step runs the plan over the rows of the changed keys only: once as they were before the step, and once as they are now. The difference is
//! the change of the result. The batch engine computes both, so corrections need no code of their own. Example: when a payment is deleted, its
//! order is PENDING again.

pub(super) mod spread;
mod work;

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use mainstem_dialect::limits::BATCH_ROWS;
use mainstem_jobs::{JobState, SmallBytes};
use mainstem_rows::codec::{ColumnEncoding, ColumnReader, Corrupt};
use mainstem_rows::encode::Cells;

use super::difference::Difference;
use super::run::Runner;
use super::store::{PREFIX, RowReader, RowStore, Touched};
use super::{Changes, Flow, Relation, StepError};
use crate::limits::KEY_ROWS;
use spread::unfinished;
use work::Work;

/// Where the rows of an input are stored.
pub(crate) enum Rows {
    /// With the TABLE, which is stored by this key.
    Shared,
    Own(RowStore),
}

/// When one unchanged row of a key can stand for all of them. Every row of such an input matches all rows of the join's other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepresentativeRow {
    Never,
    /// While no other input changes. The unchanged rows then only keep an outer join from padding the other side.
    IfAlone,
    /// The plan only asks whether the key has a row, as `EXISTS` does.
    Always,
}

/// An input of a plan, stored by key.
pub struct KeyedInput {
    relation: usize,
    rows: Rows,
    /// The key's columns.
    key: SchemaRef,
    kinds: Vec<ColumnEncoding>,
    /// At most one row has a key.
    is_unique: bool,
    /// Each row of the result comes from one row of this input. So if nothing else changed, only the changed rows must be computed.
    is_linear: bool,
    pub witness: RepresentativeRow,
    before: RowReader,
    now: RowReader,
    /// Room for the key of an entry. It starts with the prefix of the store.
    entry: Vec<u8>,
}

impl KeyedInput {
    /// `store` holds the rows by `key`. The plan reads `columns`.
    pub fn new(
        relation: usize,
        store: &RowStore,
        key: &[usize],
        columns: &[usize],
        is_linear: bool,
    ) -> Result<Self, ArrowError> {
        let kinds = key.iter().map(|at| store.kind(*at));
        let fields = key.iter().map(|at| store.schema().field(*at).clone());
        let fields: Vec<Field> = fields.collect();
        Ok(Self {
            relation,
            rows: Rows::Shared,
            entry: store.prefix.to_vec(),
            key: SchemaRef::new(Schema::new(fields)),
            kinds: kinds.collect::<Result<_, _>>()?,
            is_unique: store.is_identified_by(key),
            is_linear,
            witness: RepresentativeRow::Never,
            before: store.reader(columns)?,
            now: store.reader(columns)?,
        })
    }

    /// Makes the stage keep the rows, because the relation doesn't.
    pub fn owning(self, store: RowStore) -> Self {
        let rows = Rows::Own(store);
        Self { rows, ..self }
    }

    /// A copy for another thread, which only reads.
    fn fork(&self) -> Result<Self, ArrowError> {
        Ok(Self {
            rows: Rows::Shared,
            key: self.key.clone(),
            kinds: self.kinds.clone(),
            before: self.before.fork()?,
            now: self.now.fork()?,
            entry: self.entry.clone(),
            ..*self
        })
    }

    /// Stores the changes of the relation, unless it does so itself.
    pub(super) fn store(&self, flow: &mut Flow<'_>) -> Result<Vec<Touched>, StepError> {
        let Rows::Own(store) = &self.rows else {
            return Ok(Vec::new());
        };
        match &flow.relations[self.relation].changes {
            Some(changes) => store.apply(flow.state, changes),
            None => Ok(Vec::new()),
        }
    }

    /// The entries that changed in this step. `own` is what [`Self::store`] has returned.
    pub(super) fn touched<'a>(
        &self,
        own: &'a [Touched],
        relations: &'a [Relation],
    ) -> &'a [Touched] {
        match self.rows {
            Rows::Shared => &relations[self.relation].touched,
            Rows::Own(_) => own,
        }
    }

    /// The bytes of the key in an entry's key.
    pub(super) fn key_of<'a>(&self, entry: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        let bytes = entry.get(PREFIX..).ok_or(Corrupt)?;
        if self.is_unique {
            return Ok(bytes);
        }
        let mut rest = bytes;
        for kind in &self.kinds {
            rest = kind.skip(rest)?;
        }
        Ok(&bytes[..bytes.len() - rest.len()])
    }

    /// True if a key has rows now.
    pub(super) fn has(&self, key: &[u8], state: &JobState) -> bool {
        state
            .scan(&[&self.entry[..PREFIX], key].concat())
            .next()
            .is_some()
    }

    /// Reads the rows of a key as they are now. False if it has none.
    pub(super) fn read(&mut self, key: &[u8], state: &JobState) -> Result<bool, Corrupt> {
        let entry = entry_of(key, &mut self.entry);
        if self.is_unique {
            let value = state.get(entry);
            return self.now.push(entry, value).map(|()| value.is_some());
        }
        let mut has_rows = false;
        for (entry, value) in state.scan(entry) {
            self.now.push(entry, Some(value))?;
            has_rows = true;
        }
        Ok(has_rows)
    }

    /// Returns how many rows had to be read that haven't changed.
    fn gather(
        &mut self,
        key: &[u8],
        touched: &[Touched],
        is_alone: bool,
        state: &JobState,
    ) -> Result<usize, Corrupt> {
        if !touched.is_empty() && (self.is_unique || (self.is_linear && is_alone)) {
            for entry in touched {
                entry.read_change(&mut self.before, &mut self.now)?;
            }
            return Ok(0);
        }
        let entry = entry_of(key, &mut self.entry);
        if self.is_unique {
            let value = state.get_before(entry);
            self.before.push(entry, value)?;
            self.now.push(entry, value)?;
            return Ok(0);
        }
        let is_changed_alone = is_alone && !touched.is_empty();
        if self.witness == RepresentativeRow::Always
            || (self.witness == RepresentativeRow::IfAlone && is_changed_alone)
        {
            let is_unchanged = |(entry, _): &(&[u8], _)| {
                touched
                    .binary_search_by(|it| it.key[..].cmp(entry))
                    .is_err()
            };
            let unchanged = state.scan(entry).find(is_unchanged);
            let unchanged = unchanged.map(|(entry, value)| (entry, Some(value), Some(value)));
            let changed = touched
                .iter()
                .map(|it| (&it.key[..], it.before.as_deref(), it.now.as_deref()));
            for (entry, before, now) in changed.chain(unchanged) {
                self.before.push(entry, before)?;
                self.now.push(entry, now)?;
            }
            return Ok(0);
        }
        let rows = self.now.rows();
        for (entry, value) in state.scan_before(entry) {
            self.before.push(entry, Some(value))?;
        }
        for (entry, value) in state.scan(entry) {
            self.now.push(entry, Some(value))?;
        }
        Ok((self.now.rows() - rows).saturating_sub(touched.len()))
    }

    pub(super) fn finish(&mut self) -> Result<RecordBatch, ArrowError> {
        self.now.finish()
    }

    /// A key as a JSON object, to report it.
    pub(super) fn show(&self, key: &[u8]) -> Result<String, StepError> {
        let mut rest = key;
        let mut columns = Vec::new();
        for field in self.key.fields() {
            let mut reader = ColumnReader::new(field.data_type())?;
            rest = reader.read(rest)?;
            columns.push(reader.finish()?);
        }
        let row = RecordBatch::try_new(self.key.clone(), columns)?;
        Ok(Cells::new(&row)?.json(0)?)
    }
}

fn entry_of<'a>(key: &[u8], entry: &'a mut Vec<u8>) -> &'a [u8] {
    entry.truncate(PREFIX);
    entry.extend_from_slice(key);
    entry
}

/// The changed keys of a step, in order.
#[derive(Default)]
struct Keys<'a> {
    keys: Vec<&'a [u8]>,
    /// For each key, the changed entries of each input.
    entries: Vec<Range<usize>>,
}

impl<'a> Keys<'a> {
    fn new(inputs: &[KeyedInput], touched: &[&'a [Touched]]) -> Result<Self, Corrupt> {
        let mut found = Self::default();
        let mut next = vec![0; inputs.len()];
        let at = |input: usize, entry: usize| {
            let entry: Option<&'a Touched> = touched[input].get(entry);
            entry
                .map(|entry| inputs[input].key_of(&entry.key))
                .transpose()
        };
        loop {
            let mut first: Option<&[u8]> = None;
            for (input, next) in next.iter().enumerate() {
                if let Some(key) = at(input, *next)?
                    && first.is_none_or(|first| key < first)
                {
                    first = Some(key);
                }
            }
            let Some(key) = first else {
                return Ok(found);
            };
            found.keys.push(key);
            for (input, next) in next.iter_mut().enumerate() {
                let from = *next;
                while at(input, *next)? == Some(key) {
                    *next += 1;
                }
                found.entries.push(from..*next);
            }
        }
    }
}

pub struct KeyedStage {
    inputs: Vec<KeyedInput>,
    runner: Runner,
    difference: Difference,
    /// Keys in one run of the plan.
    keys_max: usize,
    /// A key with so many rows is reported.
    reported: usize,
}

impl KeyedStage {
    /// `one_by_one` is for plans whose result depends on the order of equal rows, which varies if several keys are sorted together.
    pub fn new(
        inputs: Vec<KeyedInput>,
        runner: Runner,
        one_by_one: bool,
    ) -> Result<Self, ArrowError> {
        Ok(Self {
            inputs,
            difference: Difference::new(runner.schema())?,
            runner,
            keys_max: if one_by_one { 1 } else { BATCH_ROWS },
            reported: KEY_ROWS,
        })
    }

    pub(super) fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        if flow.may_spread && unfinished(flow.state) == Some(flow.relations.len()) {
            return self.resume(flow);
        }
        let own = self.inputs.iter().map(|input| input.store(flow));
        let own: Vec<Vec<Touched>> = own.collect::<Result<_, _>>()?;
        self.compute(&own, flow)
    }

    /// The key in an entry of the first input.
    pub(super) fn key_of<'a>(&self, entry: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        self.inputs.first().ok_or(Corrupt)?.key_of(entry)
    }

    /// Computes keys of its only input that have no result yet, from these entries and no others.
    pub(super) fn compute_new(
        &mut self,
        entries: &[(Bytes, Bytes)],
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let touched = entries.iter().map(|(key, value)| Touched {
            key: SmallBytes::new(key),
            before: None,
            now: Some(SmallBytes::new(value)),
        });
        let was_linear = std::mem::replace(&mut self.inputs[0].is_linear, true);
        let result = self.compute(&[touched.collect()], flow);
        self.inputs[0].is_linear = was_linear;
        result
    }

    /// `own` has the changed entries of each input that the stage stores itself.
    pub(super) fn compute(
        &mut self,
        own: &[Vec<Touched>],
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let touched = self
            .inputs
            .iter()
            .zip(own)
            .map(|(input, own)| input.touched(own, &flow.relations));
        let touched: Vec<&[Touched]> = touched.collect();
        let keys = Keys::new(&self.inputs, &touched)?;
        let spread = match flow.may_spread {
            true => self.spread(&keys, flow.relations.len(), flow.state),
            false => BTreeMap::new(),
        };
        let work = Work {
            spread,
            keys: &keys,
            touched: &touched,
            state: flow.state,
            difference: &self.difference,
            keys_max: self.keys_max,
        };
        let computed = work.compute(&mut self.inputs, &self.runner, flow.threads, flow.room)?;
        let (key, rows) = computed.largest;
        if rows >= self.reported {
            // The next report comes when a key has twice as many.
            self.reported = 2 * rows;
            let key = work.show(&self.inputs, key)?;
            flow.warnings.push(format!(
                "the key {key} has more than {rows} rows, and each change computes all of them again"
            ));
        }
        flow.failed.extend(computed.failed);
        Ok(Changes::concat(self.runner.schema(), &computed.parts)?)
    }
}
