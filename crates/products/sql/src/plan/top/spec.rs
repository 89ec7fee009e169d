//! A planned [`Top`] stage: its stores, and what `EXPLAIN` shows.

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::logical_expr::SortExpr;
use mainstem_views::planned::Explained;
use mainstem_views::stage::{Ranking, Ranks, Stage, Ties, Top};

use crate::plan::walk::Relation;

pub(in crate::plan) struct TopSpec {
    pub(in crate::plan) ranking: Ranking,
    /// The groups and the order, with the query's names.
    pub(super) key: Vec<String>,
    pub(super) order: Vec<SortExpr>,
}

impl TopSpec {
    pub(in crate::plan) fn build(
        &self,
        schema: SchemaRef,
        reserve: impl FnMut(String) -> u16,
    ) -> Stage {
        let Ranking {
            groups,
            order,
            columns,
            ranks,
            ..
        } = &self.ranking;
        let order = Vec::from_iter(
            order
                .iter()
                .map(|(at, it)| (at, it.descending, it.nulls_first)),
        );
        let types = Vec::from_iter(schema.fields().iter().map(|it| it.data_type().to_string()));
        let layouts = [
            format!(
                "top {} to {} of {groups:?} by {order:?}, {:?}",
                ranks.first, ranks.last, ranks.ties
            ),
            format!("rest of {columns:?}: {}", types.join(", ")),
        ];
        Stage::Top(Top {
            ranking: self.ranking.clone(),
            stores: layouts.map(reserve),
            schema,
        })
    }

    pub(in crate::plan) fn explain(&self, result: &Relation, relations: &[Relation]) -> Explained {
        let Ranks {
            first, last, ties, ..
        } = self.ranking.ranks;
        let order = Vec::from_iter(self.order.iter().map(ToString::to_string)).join(", ");
        let ties = match ties {
            Ties::ByValue => "the other columns decide a tie",
            Ties::Sparse | Ties::Dense => "tied rows share a rank",
            Ties::Oldest => "the earlier record wins a tie",
            Ties::Newest => "the later record wins a tie",
        };
        Explained {
            name: result.name.clone(),
            plan: format!(
                "Top: ranks {first} to {last} by {order}\n  {}",
                relations[self.ranking.relation].name
            ),
            key: self.key.clone(),
            state: match self.ranking.is_append_only {
                true => format!("the rows of each key up to rank {last}"),
                false => "the rows of its input, in order".to_owned(),
            },
            guarantee: format!("equals the batch query over all records read so far; {ties}"),
        }
    }
}
