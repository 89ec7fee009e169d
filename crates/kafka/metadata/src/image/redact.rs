//! Removes the secrets from a metadata record before it's shown.

use bytes::Bytes;
use mainstem_protocol::Str;
use mainstem_protocol::messages::MetadataRecord;

use super::ConfigResource;
use crate::config::broker_config;

const HIDDEN: &str = "[hidden]";

pub fn redacted(mut record: MetadataRecord) -> MetadataRecord {
    match &mut record {
        MetadataRecord::UserScramCredential(fields) => {
            let hidden = Bytes::from_static(HIDDEN.as_bytes());
            fields.salt = hidden.clone();
            fields.stored_key = hidden.clone();
            fields.server_key = hidden;
        }
        // An unknown name may be a secret with a listener's prefix.
        MetadataRecord::Config(fields)
            if fields.resource_type == ConfigResource::BROKER
                && fields.value.is_some()
                && broker_config(&fields.name).is_none_or(|row| row.secret) =>
        {
            fields.value = Some(Str::from_static(HIDDEN));
        }
        _ => {}
    }
    record
}
