//! Plans `CREATE OR REPLACE`: the new definition, and everything that depends on the old one. Pure.

mod sinks;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use mainstem_dialect::computed::parse;
use mainstem_dialect::meaning::Edition;
use mainstem_jobs::{dead_letter_topic, late_topic};
use mainstem_rows::schema::{Column, ColumnType, Format, TopicSchema, identifier};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Emit, ObjectKind, Statement, same_text};
use mainstem_views::pipeline::QueryInput;

use crate::catalog::definitions::{Catalog, Definition};
use crate::define::{Draft, Query, check_dead_letters};
use crate::jobs::subject::Subject;

/// One definition, before and after.
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) old: Definition,
    pub(crate) new: Definition,
    pub(crate) query: Option<Query>,
    /// For a sink whose input gets a new topic.
    pub(crate) refill: Option<SinkRefill>,
    /// True for a view with a wider column that one of its sinks can't widen. Only a new topic lets that sink replace its table.
    pub(crate) outgrows_sink: bool,
    /// The user whose rights the switch has.
    pub(crate) author: Option<String>,
    /// Flink's state has the offsets of its inputs. So a view on Flink that reads a rebuilt one can't keep its state, and neither can its readers.
    pub(crate) starts_anew: bool,
    pub(crate) state: StateUse,
}

/// What happens to the target of a sink.
pub(crate) struct SinkRefill {
    /// In words.
    pub(crate) target: String,
    /// If not, it gets the rows that differ.
    pub(crate) replaces_all: bool,
    /// The old topic, if the target has a row for each of its records, and can't tell them apart.
    pub(crate) keyless_topic: Option<String>,
}

/// What a view that is rebuilt gains from its old state. See `Next::keeps_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateUse {
    None,
    /// A backfill would give the same rows.
    SavesWork,
    /// Its input has lost records.
    SavesRows,
}

impl Step {
    pub(crate) fn keeps_state(&self) -> bool {
        self.state != StateUse::None
    }

    /// True if its job forgets its state and reads everything again.
    pub(crate) fn starts_over(&self) -> bool {
        self.query.is_some() || self.refill.is_some()
    }

    /// The topic of a view, unless the new view writes to another one.
    pub(crate) fn result(&self) -> Option<&str> {
        let topic = &self.query.as_ref()?.result.topic;
        (self.old.schema.as_ref()?.topic == *topic).then_some(topic.as_str())
    }

    /// The same if that topic is emptied. It gets only the difference if its old records stay readable, and new ones can replace them.
    pub(crate) fn renewed(&self) -> Option<&str> {
        let (old, new) = self.old.schema.as_ref().zip(self.new.schema.as_ref())?;
        // Flink spells keys in its own way, so the deletion of an old key could remove a new row.
        let can_correct = !(self.old.is_on_flink() || self.new.is_on_flink() || self.starts_anew)
            && self.old.waits_for().is_none()
            && !self.outgrows_sink
            && (old.is_table() && new.is_table())
            && (old.format == new.format && old.has_room_for(new))
            && old.columns.iter().all(|it| is_readable(it, new));
        self.result().filter(|_| !can_correct)
    }

    /// True for an Avro view whose new columns the registry may refuse.
    pub(crate) fn changes_avro_columns(&self) -> bool {
        let rows = self.old.schema.as_ref().zip(self.new.schema.as_ref());
        rows.filter(|_| self.result().is_some())
            .is_some_and(|(old, new)| {
                [old.format, new.format] == [Format::AVRO; 2] && old != new && !old.only_gains(new)
            })
    }

    /// The topics for its dead letters and late records, which would get each record twice. Those that something else uses are left out.
    pub(crate) fn side_topics(&self, catalog: &Catalog) -> Vec<String> {
        let dead = Some(dead_letter_topic(&self.name)).filter(|it| *it == self.old.dead_letters);
        let late = self.old.has_late_topic().then(|| late_topic(&self.name));
        let is_own = |topic: &String| {
            let mut jobs = catalog.jobs().into_iter();
            self.starts_over()
                && !self.keeps_state()
                && catalog.over(topic).next().is_none()
                && jobs.all(|(name, job)| name == self.name || job.dead_letters != *topic)
        };
        dead.into_iter().chain(late).filter(is_own).collect()
    }
}

/// True if the `new` rows have a column that reads the values of this one.
fn is_readable(old: &Column, new: &TopicSchema) -> bool {
    // The digits of a BIGINT, but for the very largest.
    const WHOLE_DIGITS: i16 = 18;
    let mut columns = new.columns.iter();
    columns.any(|new| {
        let holds = match (&old.column_type, &new.column_type) {
            (ColumnType::Int | ColumnType::BigInt, &ColumnType::Decimal(digits, scale)) => {
                i16::from(digits) - i16::from(scale) >= WHOLE_DIGITS
            }
            (old, new) => old.widens_to(new),
        };
        holds && (&new.name, new.nullable) == (&old.name, old.nullable)
    })
}

/// Some definitions and all that depend on them. The first root comes first, and the others follow in the order of their creation.
pub(crate) fn affected<'a>(roots: &[&str], catalog: &'a Catalog) -> Vec<(&'a str, &'a Definition)> {
    let (mut names, mut results) = (BTreeSet::new(), BTreeSet::new());
    let mut all = catalog.in_order();
    all.retain(|(other, found)| {
        let topic = catalog.topic_of(other);
        let is_affected = roots.contains(other)
            || found.uses().any(|used| names.contains(used))
            || topic.is_some_and(|topic| results.contains(topic));
        if is_affected {
            names.insert(*other);
            results.extend(topic.filter(|_| found.kind() == ObjectKind::View));
        }
        is_affected
    });
    all.sort_by_key(|(other, _)| Some(other) != roots.first());
    all
}

/// What happens to the views that depend on a replaced definition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readers {
    Rebuilt,
    /// Columns only become wider, or are added. So a view goes on where it is, unless its state depends on them, or its rows gain one.
    Continued,
    /// The same for added columns that no record has a value for yet. So old rows are right with NULL there.
    Extended,
}

impl Readers {
    /// For a statement that replaces a definition.
    pub(crate) fn after(new: &Statement, old: &Definition) -> Self {
        match (new, &old.schema) {
            (Statement::CreateTopic { schema, .. }, Some(rows)) if rows.only_gains(schema) => {
                Self::Continued
            }
            _ => Self::Rebuilt,
        }
    }
}

/// New statements with their texts, by the names that they define.
pub(crate) type Statements<'a> = BTreeMap<&'a str, (&'a Statement, &'a str)>;

/// Returns the steps, and the catalog after them. Each root has a new statement, and those that depend on them may have one.
///
/// `readers` is for the first root. The others only become wider.
pub(crate) fn plan(
    roots: &[&str],
    statements: &Statements<'_>,
    before: &Catalog,
    readers: Readers,
) -> Result<(Vec<Step>, Catalog), SqlError> {
    let roots = roots.iter().enumerate().map(|(at, root)| match at {
        0 => (*root, readers),
        _ => (*root, Readers::Continued),
    });
    let roots = Vec::from_iter(roots);
    let names = Vec::from_iter(roots.iter().map(|it| it.0));
    plan_in_order(&roots, &affected(&names, before), statements, before)
}

/// The same with an order of the [`affected`] definitions in which each new version comes after its inputs.
pub(crate) fn plan_in_order(
    roots: &[(&str, Readers)],
    order: &[(&str, &Definition)],
    statements: &Statements<'_>,
    before: &Catalog,
) -> Result<(Vec<Step>, Catalog), SqlError> {
    let treated = treatments(roots, before);
    let roots = Vec::from_iter(roots.iter().map(|it| it.0));
    let mut after = before.without(|other| treated.contains_key(other));
    let mut steps: Vec<Step> = Vec::new();
    for &(other, old) in order {
        before.check_readable(other)?;
        let blocked = |error: SqlError| {
            SqlError::new(format!(
                "{other} depends on {}, and can't be rebuilt: {}",
                roots.join(" or "),
                error.message
            ))
            .hint(format!("first: DROP {} {}", old.kind(), identifier(other)))
        };
        // Its state has the rows that the new topic would bring again.
        let starts_over = |step: &Step| {
            let topic = step.old.schema.as_ref().map(|it| &*it.topic);
            let is_new = step.query.is_some() && step.result() == step.renewed();
            is_new && old.reads.iter().any(|it| before.topic_of(it) == topic)
        };
        let readers = treated[other];
        let kept = (readers != Readers::Rebuilt && !steps.iter().any(starts_over))
            .then(|| continued((other, old), (before, &after), readers));
        let (job, catalogs) = ((other, old), (before, &after));
        let (mut new, query) = match (statements.get(other), kept.flatten()) {
            (Some(&(statement, text)), _) => define((statement.clone(), text), job, catalogs)?,
            (None, Some(new)) => (new, None),
            (None, None) => again(job, catalogs).map_err(blocked)?,
        };
        if old.is_held && new.is_on_flink() {
            let message =
                format!("a drill has paused {other}, so Flink can't build its new version");
            return Err(SqlError::new(message).hint("leave out engine = 'flink'"));
        }
        let is_input = |step: &&Step| {
            let mut inputs = new.reads.iter().filter_map(|it| after.topic_of(it));
            inputs.any(|topic| (step.query.as_ref()).is_some_and(|it| it.result.topic == topic))
        };
        let mut rebuilt = steps.iter().filter(is_input);
        let starts_anew = query.is_some() && rebuilt.any(|it| new.is_on_flink() || it.starts_anew);
        let refill = sinks::adapt(&mut new, (before, &after), &steps).map_err(blocked)?;
        let outgrows_sink = readers == Readers::Rebuilt && sinks::is_outgrown(other, &new, before);
        if new.statement == old.statement {
            keep_connection(&mut new, old);
        }
        if old.kind() == ObjectKind::Sink && readers != Readers::Extended {
            let late = sinks::late_columns(old, (before, &after), &steps);
            if let Some(sink) = new.sink_mut() {
                sink.late_columns.extend(late);
            }
        }
        after.append(other.to_owned(), new.clone());
        steps.push(Step {
            name: other.to_owned(),
            old: old.clone(),
            new,
            query,
            refill,
            outgrows_sink,
            author: old.owner.clone(),
            starts_anew,
            state: StateUse::None,
        });
    }
    Ok((steps, after))
}

/// What happens to each affected definition. If several roots affect it, the one that changes most decides.
fn treatments<'a>(roots: &[(&str, Readers)], catalog: &'a Catalog) -> BTreeMap<&'a str, Readers> {
    let mut treated = BTreeMap::new();
    for readers in [Readers::Extended, Readers::Continued, Readers::Rebuilt] {
        let own = roots.iter().filter(|it| it.1 == readers).map(|it| it.0);
        let all = affected(&Vec::from_iter(own), catalog);
        treated.extend(all.into_iter().map(|(name, _)| (name, readers)));
    }
    treated
}

fn keep_connection(new: &mut Definition, old: &Definition) {
    new.sealed.clone_from(&old.sealed);
    if let Some((new, old)) = new.sink_mut().zip(old.sink()) {
        (new.verifies_tls, new.upserts_keys) = (old.verifies_tls, old.upserts_keys);
    }
}

fn define(
    (statement, text): (Statement, &str),
    job @ (_, old): (&str, &Definition),
    (before, catalog): (&Catalog, &Catalog),
) -> Result<(Definition, Option<Query>), SqlError> {
    // A rebuild can be automatic, so only another statement changes how a view computes. Its zone stays.
    let mut conventions = old
        .query()
        .map(|it| it.conventions.clone())
        .unwrap_or_default();
    conventions.is_exact |= !same_text(&old.statement, text);
    let draft = Draft {
        conventions,
        statement: text,
        directory: old.directory.as_ref(),
        catalog,
    };
    match statement {
        Statement::CreateTopic { schema, .. } => Ok((draft.topic(schema), None)),
        Statement::CreatePlainView { query, .. } => Ok((draft.plain_view(query)?, None)),
        Statement::CreateView {
            name,
            query,
            options,
        } => {
            // The new version of a source doesn't say whether it is a loaded file.
            let has_stored =
                |it: &str| old.stores_sources() && old.reads.iter().any(|own| own == it);
            let may_store = |it: &str| has_stored(it) || catalog.is_loaded(it);
            let edition = match same_text(&old.statement, text) && has_plain_lookup(job, before) {
                true => Edition::Incremental,
                false if has_final_windows(job, before) => Edition::Complete,
                false => Edition::Correcting,
            };
            let (new, query) = draft.view_storing(&name, query, (options, edition), &may_store)?;
            check_dead_letters(&new, catalog)?;
            Ok((new, Some(query)))
        }
        _ => Err(SqlError::new(
            "an INSERT can't take back the rows that it has written",
        )),
    }
}

/// True if a plain `JOIN` in this view may mean a lookup. It keeps that meaning until its statement changes, because a rebuild can be automatic.
fn has_plain_lookup(job: (&str, &Definition), catalog: &Catalog) -> bool {
    let view = Subject::of(job, catalog).and_then(Subject::into_view);
    view.is_ok_and(|it| {
        it.edition < Edition::Complete && it.plan().is_ok_and(|it| it.0.has_lookup())
    })
}

/// True if a view writes each window once, although its query has no `EMIT FINAL`. Its readers rely on that, so its later versions do the same.
fn has_final_windows(job: (&str, &Definition), catalog: &Catalog) -> bool {
    let view = || Subject::of(job, catalog).and_then(Subject::into_view);
    job.1.schema.as_ref().is_some_and(|it| it.closed.is_some())
        && view().is_ok_and(|it| Emit::of(&it.query).is_none())
}

/// Plans a stored statement for its new inputs.
fn again(
    job @ (_, old): (&str, &Definition),
    (before, catalog): (&Catalog, &Catalog),
) -> Result<(Definition, Option<Query>), SqlError> {
    let kept = Definition {
        unfinished: None,
        ..old.clone()
    };
    if matches!(
        old.kind(),
        ObjectKind::Source | ObjectKind::Table | ObjectKind::Sink
    ) {
        return Ok((kept, None));
    }
    let parsed = parse(&old.statement)?.pop();
    let parsed = parsed.ok_or_else(|| SqlError::new("its statement is empty"))?;
    let mut pinned = Cow::Borrowed(catalog);
    for (name, statement) in old.functions().iter().filter(|_| old.is_job()) {
        let function = Definition::function(statement.clone());
        pinned
            .to_mut()
            .asides_mut()
            .insert(format!("{name}()"), function);
    }
    let (new, query) = define((parsed.statement, &old.statement), job, (before, &pinned))?;
    Ok((
        Definition {
            owner: kept.owner,
            is_paused: kept.is_paused,
            is_held: kept.is_held,
            ..new
        },
        query,
    ))
}

/// A view or an `INSERT` for wider inputs, if it can go on with its state and its rows.
fn continued(
    job @ (_, old): (&str, &Definition),
    (before, after): (&Catalog, &Catalog),
    readers: Readers,
) -> Option<Definition> {
    let planned = |catalog| match Subject::of(job, catalog).ok()? {
        Subject::View(view) => view.plan().ok(),
        Subject::Sink(_) => None,
    };
    let ((was, rows), (now, wider)) = (planned(before)?, planned(after)?);
    let mut sources = was.pipeline.sources.iter().zip(&now.pipeline.sources);
    let reads_same = sources.all(|(was, now)| has_same_columns(was, now));
    let gains = wider.columns.len() > rows.columns.len();
    if gains && readers != Readers::Extended {
        return None;
    }
    // Example: with `CHAR` in place of TEXT, a filter also takes rows that it has dropped.
    let mut sources = was.pipeline.sources.iter().zip(&now.pipeline.sources);
    if sources.any(|(was, now)| has_other_domain(was, now))
        && was.pipeline.plans != now.pipeline.plans
    {
        return None;
    }
    let layout = &was.pipeline.layout;
    let keeps_state =
        !old.is_on_flink() && now.pipeline.can_read(layout) && (layout.is_empty() || reads_same);
    (keeps_state && rows.has_room_for(&wider)).then(|| Definition {
        schema: old.schema.as_ref().map(|old| TopicSchema {
            columns: wider.columns,
            primary_key: if gains {
                wider.primary_key
            } else {
                old.primary_key.clone()
            },
            watermark: if gains {
                wider.watermark
            } else {
                old.watermark
            },
            ..old.clone()
        }),
        ..old.clone()
    })
}

/// True if two plans use the same columns of an input, with the same types.
pub(super) fn has_same_columns(old: &QueryInput, new: &QueryInput) -> bool {
    let (was, now) = (old.schema.arrow(), new.schema.arrow());
    let read = old.columns.iter().map(|at| was.fields().get(*at));
    read.eq(new.columns.iter().map(|at| now.fields().get(*at)))
}

/// True if a column that the plans use keeps its values, but compares them by other rules.
fn has_other_domain(old: &QueryInput, new: &QueryInput) -> bool {
    let pairs = old.columns.iter().zip(&new.columns);
    let mut columns = pairs.filter_map(|(was, now)| {
        old.schema
            .columns
            .get(*was)
            .zip(new.schema.columns.get(*now))
    });
    columns.any(|(was, now)| {
        was.column_type != now.column_type && was.column_type.base() == now.column_type.base()
    })
}

#[cfg(test)]
mod tests;
