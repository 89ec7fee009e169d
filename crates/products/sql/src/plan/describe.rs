//! What `EXPLAIN` shows: the stages of a view, what each one stores, and what its result promises.

use mainstem_views::planned::Explained;

use super::build::key_columns;
use super::fragment::Fragment;
use super::walk::{Relation, Spec, Walker};

const CORRECTED: &str = "equals the batch query over all records read so far, because each change computes its keys again";

pub(super) fn describe(walker: &Walker) -> Vec<Explained> {
    let topics = walker.relations.len() - walker.stages.len();
    let (sources, results) = walker.relations.split_at(topics);
    let stages = walker.stages.iter().zip(results);
    let stages = stages.map(|(stage, result)| match stage {
        Spec::Plan(fragment) => planned(fragment, result, &walker.relations),
        Spec::Top(top) => top.explain(result, &walker.relations),
        Spec::RowKeys { relation, .. } => super::key::explain(&walker.relations[*relation], result),
        Spec::Threshold(stage) => stage.explain(result, &walker.relations),
        Spec::Distinct(input) => super::distinct::explain(input, result, &walker.relations),
        Spec::Running(stage) => stage.explain(result, &walker.relations),
        Spec::Retained(join) => join.explain(result, &walker.relations),
        Spec::Moving(stage) => stage.explain(result, &walker.relations),
        Spec::IntervalJoin(join) => join.explain(result, &walker.relations),
        Spec::Prepared(stage) => stage.explain(&result.name, walker),
        Spec::PerWindow(stage) => stage.explain(result, &walker.relations),
        Spec::Aggregate {
            relation, groups, calls, settling,
        } => {
            let read = &walker.relations[*relation];
            let calls: Vec<String> = calls.iter().map(|call| call.show(&read.schema)).collect();
            Explained {
                name: result.name.clone(),
                plan: format!("Aggregate: {}\n  {}", calls.join(", "), read.name),
                key: names(read, groups),
                state: "partial results of each group".to_owned() + settling.map_or("", |_| "; by state.ttl: the values of rows that can still change"),
                guarantee: "equals the batch query over all records read so far, because partial results take removed rows back exactly".to_owned(),
            }
        }
        Spec::Dedupe {
            relation, columns, key, time,
        } => Explained {
            name: result.name.clone(),
            plan: format!("First row of each key\n  {}", walker.relations[*relation].name),
            key: names(&walker.relations[*relation], &columns[..*key]),
            state: format!(
                "every key, or with dedupe.within those of that period of {} time",
                if time.is_some() { "event" } else { "record" }
            ),
            guarantee: "copies have no effect while their key is stored".to_owned(),
        },
    });
    sources.iter().map(source).chain(stages).collect()
}

pub(super) fn names(relation: &Relation, columns: &[usize]) -> Vec<String> {
    let names = columns
        .iter()
        .map(|at| relation.schema.field(*at).name().clone());
    names.collect()
}

fn source(relation: &Relation) -> Explained {
    let key = relation.identity.as_ref().map(|key| names(relation, key));
    let (plan, state, guarantee) = match key {
        Some(_) => (
            "TABLE",
            "the latest row of each key",
            "the last record of a key counts, so copies have no effect",
        ),
        None if mainstem_dialect::window::versions::is_schema(&relation.schema) => (
            "Versions of TABLE",
            "nothing",
            "the last record of a key and time counts, so copies have no effect",
        ),
        None => (
            "SOURCE",
            "nothing",
            "each record is processed once, in one transaction with its results",
        ),
    };
    Explained {
        name: relation.name.clone(),
        plan: plan.to_owned(),
        key: key.unwrap_or_default(),
        state: state.to_owned(),
        guarantee: guarantee.to_owned(),
    }
}

fn planned(fragment: &Fragment, result: &Relation, relations: &[Relation]) -> Explained {
    let is_lookup = fragment
        .inputs
        .iter()
        .any(|input| !relations[input.relation].growth.is_bounded);
    let key = fragment.inputs.first().and_then(|input| {
        let columns = key_columns(fragment, 0, input)?;
        Some(names(&relations[input.relation], &columns))
    });
    let (state, guarantee) = match (&key, is_lookup) {
        (None, _) => ("nothing", "each row is computed alone"),
        (Some(_), true) if fragment.inputs.iter().any(|it| it.awaited.is_some()) => (
            "the rows of its tables, and the events without a row while their source keeps them",
            "each event is joined once, as soon as the table has its key; later changes of a table correct nothing",
        ),
        (Some(_), true) => (
            "the rows of its tables",
            "each row uses the tables as they are when it's processed; later changes of a table correct nothing",
        ),
        (Some(_), false) => ("the rows of its inputs", CORRECTED),
    };
    Explained {
        name: result.name.clone(),
        plan: fragment.plan.display_indent().to_string(),
        key: key.unwrap_or_default(),
        state: state.to_owned(),
        guarantee: guarantee.to_owned(),
    }
}
