//! Plans `UNION ALL`.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::{LogicalPlan, Union, lit};
use mainstem_syntax::error::SqlError;

use super::fragment::{Column, Fragment, Growth, Share};
use super::time::{EventTime, align_tickets, with_ticket};
use super::walk::{Walker, failed};
use super::windows::shared_windows;

impl Walker {
    pub(super) fn union(
        &mut self,
        plan: &LogicalPlan,
        union: &Union,
    ) -> Result<Fragment, SqlError> {
        let mut parts = Vec::new();
        for input in &union.inputs {
            let input = self.walk(input)?;
            parts.push(if input.key.is_some() {
                self.cut(input)?
            } else {
                input
            });
        }
        let width = plan.schema().fields().len();
        let has_tickets = parts.iter().any(|part| part.ticket().is_some());
        if has_tickets {
            parts = parts
                .into_iter()
                .map(|part| self.stamped(part))
                .collect::<Result<_, _>>()?;
        }
        let trail = parts
            .iter()
            .try_fold(0, |all, part| Some(part.expiry_trail()?.max(all)));
        let parts = align_fillers(
            align_tickets(parts, width)?,
            width + usize::from(has_tickets),
        )?;
        let unique = shared_identity(&parts);
        let total: usize = parts.iter().map(|part| part.inputs.len()).sum();
        let mut columns = vec![Vec::new(); width + usize::from(has_tickets)];
        for part in &parts {
            for (sources, column) in columns.iter_mut().zip(&part.columns) {
                sources.extend(column.source().cloned().unwrap_or_default());
            }
        }
        let columns = columns.into_iter().enumerate().map(|(at, origin)| Column {
            origin: (origin.len() == total).then_some((origin, Share::Whole)),
            is_null_free: parts.iter().all(|part| part.columns[at].is_null_free),
            time: EventTime::of_union(&parts, at),
            is_ticket: at == width,
            stamp_trail: trail.filter(|_| at == width),
            windows: shared_windows(&parts, at),
            ..Column::default()
        });
        let columns = columns.collect();
        let growth = Growth {
            is_bounded: parts.iter().all(|part| part.growth.is_bounded),
            is_append_only: parts.iter().all(|part| part.growth.is_append_only),
        };
        let plan = LogicalPlan::Union(Union {
            inputs: union.inputs.clone(),
            schema: with_ticket(plan.schema(), has_tickets)?.into(),
        });
        let plans = parts.iter().map(|part| part.plan.clone()).collect();
        let plan = plan.with_new_exprs(Vec::new(), plans).map_err(failed)?;
        let mut union = Fragment {
            plan,
            key: None,
            columns,
            unique: Vec::new(),
            missing: Vec::new(),
            ambiguous: Vec::new(),
            growth,
            is_scan: false,
            is_tie_sensitive: parts.iter().any(|part| part.is_tie_sensitive),
            inputs: parts.into_iter().flat_map(|part| part.inputs).collect(),
        };
        if let Some(unique) = unique {
            union.add_unique(unique);
        }
        // Inside a larger plan, DataFusion would read the parts in tasks of their own.
        self.cut(union)
    }
}

/// For `count(*)`, each scan has a column that the union lacks. If their types differ, a constant takes their place.
fn align_fillers(parts: Vec<Fragment>, width: usize) -> Result<Vec<Fragment>, SqlError> {
    let types = |part: &Fragment| {
        Vec::from_iter(
            part.plan
                .schema()
                .fields()
                .iter()
                .map(|it| it.data_type().clone()),
        )
    };
    if width > 0 || parts.iter().all(|it| types(it) == types(&parts[0])) {
        return Ok(parts);
    }
    parts
        .into_iter()
        .map(|it| it.select(vec![lit(true)]))
        .collect()
}

/// The columns that identify a row of a union: those that do so in each part, and a constant that differs between the parts.
fn shared_identity(parts: &[Fragment]) -> Option<Vec<usize>> {
    let (first, others) = parts.split_first()?;
    let tells_parts_apart = |at: &usize| {
        let values = parts.iter().map(|part| part.columns[*at].constant.as_ref());
        let Some(values) = values.collect::<Option<Vec<&ScalarValue>>>() else {
            return false;
        };
        (1..values.len()).all(|at| !values[..at].contains(&values[at]))
    };
    let constant = (0..first.columns.len()).find(tells_parts_apart)?;
    let unique = first.unique.iter();
    let mut unique = unique.filter(|unique| others.iter().all(|part| part.is_unique_by(unique)));
    let mut found = unique.next()?.clone();
    found.push(constant);
    Some(found)
}
