//! The cluster's metadata: the image, the records that change it, the controller's decisions, and every configuration property.
//!
//! Everything here is pure: no clock, no I/O, no randomness. Decisions get such inputs as arguments. See
//! `docs/adr/0004-metadata-image.md`.

pub mod config;
pub mod control;
mod image;
pub mod limits;
pub mod stream;

pub use image::{
    AUDIT_TOPIC, Acls, AppliedQuota, ApplyError, Broker, Changed, ClientQuotas, ConfigResource,
    Endpoint, EntityName, METADATA_TOPIC, MetadataImage, OffsetAndEpoch, PartitionState,
    QuotaEntity, QuotaKey, Topic, Users, credential_record, is_internal, read_acl, redacted,
};
