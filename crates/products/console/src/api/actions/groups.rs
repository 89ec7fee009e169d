//! Plans the deletion of a group.

use mainstem_access::{Operation, Resource};
use mainstem_client::GroupKind;

use super::step::{Premise, Step};
use super::{Plan, counted};
use crate::api::groups::{find, owner};
use crate::console::UserConsole;
use crate::http::ApiError;

pub(super) async fn delete(console: &UserConsole, name: String) -> Result<Plan, ApiError> {
    console
        .rights()
        .require(Operation::Delete, Resource::group(&name))?;
    console.refresh().await;
    let snapshot = console.snapshot().await?;
    let group = find(&snapshot, &name)?;
    if let Some(owner) = owner(&snapshot, &name) {
        let kind = owner.kind.name();
        let what = format!("The group belongs to the {kind} {}.", owner.name);
        return Err(ApiError::conflict(what).remedy(format!("Remove the {kind} first.")));
    }
    if !group.members.is_empty() {
        let what = format!("The group has {}.", counted(group.members.len(), "member"));
        return Err(ApiError::conflict(what).remedy("Stop its consumers, then try again."));
    }
    let kind = GroupKind::named(&group.kind);
    let committed = console.cluster().await?.group_offsets(&name, kind).await?;
    let start = match kind {
        GroupKind::Share => "the group's share.auto.offset.reset",
        _ => "its auto.offset.reset",
    };
    let losses = group.topics.iter().map(|read| {
        let unread = read
            .lag
            .records
            .map(|records| format!(", with {}", counted(records, "unread record")));
        format!(
            "Its offsets in {} of {}{}.",
            counted(read.partitions.len(), "partition"),
            read.topic,
            unread.unwrap_or_default()
        )
    });
    Ok(Plan {
        losses: losses.collect(),
        effects: vec![format!(
            "The records stay. A consumer that returns starts at {start}, so it skips or repeats records."
        )],
        steps: vec![
            Step::Expect(Premise::Group {
                name: name.clone(),
                kind,
                committed,
            }),
            Step::DeleteGroup(name),
        ],
    })
}
