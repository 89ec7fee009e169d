//! Plans the deletion of a group.

use mainstem_access::{Operation, Resource};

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
    let committed = console.cluster().await?.committed(&name).await?;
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
        effects: vec!["The records stay. A consumer that returns starts at its auto.offset.reset, so it skips or repeats records.".to_owned()],
        steps: vec![Step::Expect(Premise::Group { name: name.clone(), committed }), Step::DeleteGroup(name)],
    })
}
