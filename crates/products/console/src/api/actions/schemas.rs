//! Plans the deletion of a subject or one of its versions. It is a soft delete, so stored records stay readable.

use mainstem_access::{Operation, Resource};

use super::step::{Premise, Step};
use super::{Plan, counted};
use crate::api::schemas::{referrers, topic_of};
use crate::console::UserConsole;
use crate::http::ApiError;
use crate::limits::REFERRERS_MAX;

pub(super) async fn delete(
    console: &UserConsole,
    subject: String,
    version: Option<i32>,
) -> Result<Plan, ApiError> {
    // For other names, only the registry can tell whose rights apply.
    if let Some(topic) = topic_of(&subject).filter(|topic| !topic.contains(':')) {
        console
            .rights()
            .require(Operation::Delete, Resource::topic(topic))?;
    }
    let registry = console.registry()?;
    let versions = registry.versions(&subject).await?;
    let (gone, kept): (Vec<i32>, Vec<i32>) = versions
        .iter()
        .partition(|it| version.is_none_or(|one| one == **it));
    if gone.is_empty() {
        return Err(ApiError::not_found(format!(
            "The subject {subject} has no such version."
        )));
    }
    // The registry itself checks the older versions, when the plan is applied.
    for version in gone.iter().rev().take(REFERRERS_MAX) {
        let importers = Vec::from_iter(referrers(&registry, &subject, *version).await?);
        if !importers.is_empty() {
            let what = format!("Version {version} is imported by {}.", importers.join(", "));
            return Err(ApiError::conflict(what).remedy("Delete those schemas first."));
        }
    }
    let what = version.map_or_else(
        || counted(gone.len(), "version"),
        |it| format!("Version {it}"),
    );
    let mut plan = Plan::default();
    plan.losses.push(format!(
        "{what} of {subject}. Producers that look up a deleted schema fail."
    ));
    plan.effects
        .push("Stored records stay readable, because their schema ids still work.".to_owned());
    match kept.last() {
        Some(latest) => plan
            .effects
            .push(format!("The latest version is then {latest}.")),
        None => plan.losses.push(
            "The subject's next schema needn't be compatible with the stored records.".to_owned(),
        ),
    }
    let snapshot = console.snapshot().await?;
    if let Some(topic) = topic_of(&subject).and_then(|name| snapshot.topic(name))
        && let Some(config) = &topic.config
        && config
            .changed
            .get("mainstem.contract")
            .is_some_and(|level| level != "none")
    {
        plan.losses.push(format!(
            "The topic {} has a contract, which may then refuse or divert new records.",
            topic.name
        ));
    }
    plan.steps = vec![
        Step::Expect(Premise::Subject {
            name: subject.clone(),
            versions,
        }),
        Step::DeleteSchema(subject, version),
    ];
    Ok(plan)
}
