//! Plans what a replacement does to a sink. Pure.

use mainstem_exec::sink::Destination;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::ObjectKind;

use super::{SinkRefill, Step};
use crate::catalog::definitions::{Catalog, Definition};
use crate::jobs::stored_sink::stored_sink;

/// The rows that a sink reads.
fn input<'a>(sink: &Definition, catalog: &'a Catalog) -> Option<&'a TopicSchema> {
    catalog.get(sink.reads.first()?)?.schema.as_ref()
}

/// The columns that a sink gains without reading its earlier records again. A rebuilt view writes the rows that differ, so its sink has none.
pub(super) fn late_columns(
    sink: &Definition,
    (before, after): (&Catalog, &Catalog),
    steps: &[Step],
) -> Vec<String> {
    let mut built = steps.iter().filter_map(|it| it.query.as_ref());
    let (old, new) = match input(sink, before).zip(input(sink, after)) {
        Some((old, new)) if old.topic == new.topic => (old, new),
        _ => return Vec::new(),
    };
    if built.any(|it| it.result.topic == new.topic) {
        return Vec::new();
    }
    let names = new.columns.iter().map(|it| it.name.clone());
    Vec::from_iter(names.filter(|name| old.columns.iter().all(|it| it.name != *name)))
}

/// True if a sink of a view can't widen a column for its `new` version.
pub(super) fn is_outgrown(view: &str, new: &Definition, before: &Catalog) -> bool {
    let Some((old, new)) = before
        .get(view)
        .and_then(|it| it.schema.as_ref())
        .zip(new.schema.as_ref())
    else {
        return false;
    };
    let readers = before
        .readers(view)
        .into_iter()
        .filter_map(|it| before.get(it));
    let sinks = readers.filter(|it| it.kind() == ObjectKind::Sink);
    sinks
        .filter_map(|it| stored_sink(it, before).ok())
        .any(|sink| {
            let mut changed = old.changed_types(new);
            changed.any(|(column, wider)| !sink.can_widen(&column.column_type, wider))
        })
}

/// Notes the columns of a sink that become wider. Returns its refill, if its topic starts over.
pub(super) fn adapt(
    sink: &mut Definition,
    (before, after): (&Catalog, &Catalog),
    steps: &[Step],
) -> Result<Option<SinkRefill>, SqlError> {
    if sink.kind() != ObjectKind::Sink {
        return Ok(None);
    }
    let job = stored_sink(sink, after)?;
    let is_refilled = |old: &TopicSchema, new: &TopicSchema| {
        old.topic != new.topic || steps.iter().any(|it| it.renewed() == Some(&new.topic))
    };
    let fits =
        |(old, new): &(&TopicSchema, &TopicSchema)| is_refilled(old, new) || old.has_room_for(new);
    let Some((old, new)) = input(sink, before).zip(input(sink, after)).filter(fits) else {
        return Err(SqlError::new(
            "its table has another key or other column types",
        ));
    };
    for (column, wider) in old.changed_types(new) {
        let (name, narrow) = (&column.name, &column.column_type);
        if narrow.widens_to(wider) && job.can_widen(narrow, wider) {
            sink.sink_mut()
                .iter_mut()
                .for_each(|it| it.narrower.push((name.clone(), narrow.clone())));
        } else if !is_refilled(old, new) {
            let message = format!("its target can't change column {name} from {narrow} to {wider}");
            return Err(SqlError::new(message));
        }
    }
    let (true, Destination::Table { system, table, .. }) =
        (is_refilled(old, new), job.destination())
    else {
        return Ok(None);
    };
    if let Some(obstacle) = job.refill_obstacle(old) {
        return Err(SqlError::new(obstacle));
    }
    let replaces_all = job.replaces_all_after(old);
    let is_keyless = !old.is_table() && (old.closed.is_none() || job.lake().is_some());
    Ok(Some(SinkRefill {
        target: format!("{table} in {system}"),
        replaces_all,
        keyless_topic: (replaces_all && is_keyless).then(|| old.topic.clone()),
    }))
}
