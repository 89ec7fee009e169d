//! Whoever makes a contract divert records must keep the rights to move them by hand.
//!
//! Invariant: only the node writes [`DIVERT_AUTHOR`]. A client can't set it, because it isn't a known property, and can't remove it either.

use std::collections::BTreeSet;

use mainstem_access::{Caller, Operation, Resource};
use mainstem_metadata::ConfigResource;
use mainstem_metadata::config::{DIVERT_AUTHOR, DIVERT_TOPIC, VIOLATION};
use mainstem_protocol::Str;
use mainstem_protocol::messages::{ConfigRecord, MetadataRecord};

use crate::guard::authorization::Authorizer;

/// Makes the caller the author for each topic whose diverting the records change.
pub(crate) fn record_author(records: &mut Vec<MetadataRecord>, caller: &Caller) {
    let mut changed = BTreeSet::new();
    records.retain(|record| match record {
        MetadataRecord::Config(config) if config.resource_type == ConfigResource::TOPIC => {
            if [DIVERT_TOPIC, VIOLATION].contains(&config.name.as_str()) {
                changed.insert(config.resource_name.clone());
            }
            config.name != DIVERT_AUTHOR
        }
        _ => true,
    });
    records.extend(changed.into_iter().map(|resource_name| {
        MetadataRecord::from(ConfigRecord {
            resource_type: ConfigResource::TOPIC,
            resource_name,
            name: Str::from_static(DIVERT_AUTHOR),
            value: Some(Str::from(caller.to_string())),
        })
    }));
}

pub(crate) fn author_may_move(authorizer: &Authorizer, author: &str, from: &str, to: &str) -> bool {
    Caller::parse(author).is_some_and(|author| {
        authorizer.allows(&author, Operation::Read, Resource::topic(from))
            && authorizer.allows(&author, Operation::Write, Resource::topic(to))
    })
}
