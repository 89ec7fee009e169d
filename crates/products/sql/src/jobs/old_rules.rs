//! Finds out whether the rules that a job has from an earlier release change its results.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use mainstem_dialect::meaning::Edition;
use mainstem_dialect::tree::Tree;

use super::view::View;
use crate::plan;

impl View {
    /// Why the view's results may be wrong, if its rules are the cause.
    pub(crate) fn doubt(&self) -> Option<String> {
        let cause = match self.edition {
            Edition::DataFusion => match plan::view(&self.query, &self.topics, &self.topic) {
                Ok((body, _)) if !body.is_corrected => return None,
                Ok(_) => "its results can differ from those of the same SELECT".to_owned(),
                Err(error) => error.message,
            },
            _ if self.lacks_digits() => {
                "its quotients have fewer digits than those of the same SELECT".to_owned()
            }
            _ => return None,
        };
        let remedy = match self.into {
            Some(_) => "drop it and create it again",
            None => "replace it with a statement that differs in at least one word",
        };
        Some(format!(
            "{} keeps the rules of the older version that created it, and {cause}; to correct that, {remedy}",
            self.name
        ))
    }

    /// True if it would have other DECIMAL columns as a new view.
    fn lacks_digits(&self) -> bool {
        if self.conventions.is_exact || self.flink.is_some() || self.edition == Edition::DataFusion
        {
            return false;
        }
        let mut exact = self.clone();
        exact.conventions.is_exact = true;
        exact
            .decimals()
            .is_some_and(|it| Some(it) != self.decimals())
    }

    /// The DECIMAL types in its stages and in its result.
    fn decimals(&self) -> Option<Vec<DataType>> {
        let (body, result) = self.plan().ok()?;
        let mut types = Vec::from_iter(result.columns.iter().map(|it| it.column_type.arrow()));
        for plan in body.pipeline.plans.iter().flatten() {
            let _ = plan.walk(|node| {
                types.extend(
                    node.schema()
                        .fields()
                        .iter()
                        .map(|it| it.data_type().clone()),
                );
                Ok(TreeNodeRecursion::Continue)
            });
        }
        types.retain(DataType::is_decimal);
        types.sort();
        types.dedup();
        Some(types)
    }
}
