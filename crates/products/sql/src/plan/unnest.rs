//! UNNEST in a view. A row that is taken back is unnested again, so the stage stores nothing.

use datafusion::logical_expr::builder::unnest_with_options;
use datafusion::logical_expr::{LogicalPlan, Unnest};
use mainstem_dialect::nested::POSITION;
use mainstem_dialect::tree::Tree;
use mainstem_rows::shape::KEY;
use mainstem_syntax::error::SqlError;

use super::fragment::{Column, Fragment};
use super::missing_key::KeyPart;
use super::unsupported;
use super::walk::{Walker, failed};

impl Walker {
    /// Copies each row for its elements, or into the windows of HOP.
    pub(super) fn unnest(&mut self, unnest: &Unnest) -> Result<Fragment, SqlError> {
        let mut rows = self.walk(&unnest.input)?;
        let names = &unnest.exec_columns;
        if !unnest.struct_type_columns.is_empty() || unnest.list_type_columns.len() != names.len() {
            return Err(unsupported("this unnest in the SELECT list").hint("use CROSS JOIN UNNEST"));
        }
        let schema = rows.plan.schema().clone();
        let lists = Vec::from_iter(
            names
                .iter()
                .filter_map(|it| schema.maybe_index_of_column(it)),
        );
        // The columns that tell the copies of a row apart.
        let mut marks = lists.clone();
        if !lists.iter().all(|at| rows.columns[*at].windows.is_some()) {
            if rows.key.is_some() {
                rows = self.cut(rows)?;
            }
            marks.retain(|at| is_mark(schema.field(*at).name()));
            rows.unique
                .retain(|key| !key.iter().any(|at| lists.contains(at)));
            for at in lists {
                let is_null_free = marks.contains(&at) && !unnest.options.preserve_nulls;
                rows.columns[at] = Column {
                    is_null_free,
                    ..Column::default()
                };
            }
            match marks.first() {
                Some(mark) if !rows.missing.is_empty() => rows.missing.push(KeyPart::Kept(*mark)),
                _ => rows.missing.clear(),
            }
        }
        for key in std::mem::take(&mut rows.unique) {
            rows.unique
                .extend(marks.iter().map(|mark| [&key[..], &[*mark]].concat()));
        }
        rows.is_scan = false;
        rows.plan = unnest_with_options(rows.plan, names.clone(), unnest.options.clone())
            .map_err(failed)?;
        self.cut(rows)
    }
}

fn is_mark(column: &str) -> bool {
    [KEY, POSITION, mainstem_dialect::window::START].contains(&column)
}

/// The remedy for a result without a key, if nothing tells the elements of an array apart.
pub(super) fn key_hint(query: &LogicalPlan) -> Option<String> {
    let lacks_mark = query.any_node(|node| {
        Ok(matches!(node, LogicalPlan::Unnest(it) if !it.exec_columns.iter().any(|list| is_mark(&list.name))))
    });
    let hint = "number the elements: CROSS JOIN UNNEST(...) WITH ORDINALITY AS i (..., n); then select n and the key of the table";
    lacks_mark.ok()?.then(|| hint.to_owned())
}
