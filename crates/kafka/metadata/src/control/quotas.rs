//! AlterClientQuotas (key 49). Errors have Apache Kafka's messages.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::messages::alter_client_quotas_request::{EntryData, OpData};
use mainstem_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, MetadataRecord,
    alter_client_quotas_response,
};
use mainstem_protocol::{ErrorCode, Str};

use super::Decision;
use super::errors::fields;
use crate::limits::RECORDS_PER_REQUEST_MAX;
use crate::{EntityName, MetadataImage, QuotaEntity, QuotaKey};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum QuotaError {
    #[error("Ignoring duplicate entity ClientQuotaEntity(entries={{{0}}})")]
    Repeated(String),
    #[error("Invalid empty client quota entity")]
    NoEntity,
    #[error("Unhandled client quota entity type: {0}")]
    EntityType(Str),
    #[error("Empty {0} not supported")]
    EmptyName(&'static str),
    #[error(
        "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"
    )]
    IpWithOthers,
    #[error("{0} is not a valid IP or resolvable host.")]
    Address(Str),
    #[error("Invalid configuration key {0}")]
    Key(Str),
    #[error("Quota {0} must be a finite number")]
    NotFinite(&'static str),
    #[error("Quota {0} must be greater than 0")]
    NotPositive(&'static str),
    #[error("Proposed value for {key} is too large for {kind}.")]
    TooLarge {
        key: &'static str,
        kind: &'static str,
    },
    #[error("{0} cannot be a fractional value.")]
    Fraction(&'static str),
    #[error("Unable to perform excessively large batch operation.")]
    TooManyRecords,
}

impl QuotaError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::TooManyRecords => ErrorCode::PolicyViolation,
            _ => ErrorCode::InvalidRequest,
        }
    }
}

/// An entity as a request gives it: names by type.
type Parts<'a> = BTreeMap<&'a Str, Option<&'a Str>>;

/// Sets and removes quotas. Each entity succeeds or fails as a whole.
///
/// An entity that is listed twice gets one error, but its first entry takes effect, as in Apache Kafka.
pub fn alter_client_quotas(
    image: &MetadataImage,
    request: &AlterClientQuotasRequest,
) -> Decision<AlterClientQuotasResponse> {
    let mut records = Vec::new();
    let mut results: BTreeMap<Parts<'_>, Result<(), QuotaError>> = BTreeMap::new();
    for entry in &request.entries {
        let parts = entry.entity.iter();
        let parts: Parts<'_> = parts
            .map(|part| (&part.entity_type, part.entity_name.as_ref()))
            .collect();
        let mut keys = BTreeSet::new();
        let repeats_key = !entry.ops.iter().all(|op| keys.insert(&op.key));
        let result = match repeats_key || results.contains_key(&parts) {
            true => Err(repeated(&parts)),
            false => plan(image, &parts, entry).map(|planned| records.extend(planned)),
        };
        results.insert(parts, result);
    }
    if records.len() > RECORDS_PER_REQUEST_MAX {
        records.clear();
        results
            .values_mut()
            .for_each(|result| *result = Err(QuotaError::TooManyRecords));
    }
    if request.validate_only {
        records.clear();
    }
    let entries = results.iter().map(|(parts, result)| outcome(parts, result));
    let response = AlterClientQuotasResponse {
        entries: entries.collect(),
        ..AlterClientQuotasResponse::default()
    };
    Decision { records, response }
}

fn repeated(parts: &Parts<'_>) -> QuotaError {
    let parts = parts
        .iter()
        .map(|(kind, name)| format!("{kind}={}", name.map_or("null", Str::as_str)));
    QuotaError::Repeated(parts.collect::<Vec<_>>().join(", "))
}

fn outcome(
    parts: &Parts<'_>,
    result: &Result<(), QuotaError>,
) -> alter_client_quotas_response::EntryData {
    let (error_code, error_message) = match result {
        Ok(()) => (0, None),
        Err(error) => fields(error.code(), error),
    };
    let entity = parts
        .iter()
        .map(|(kind, name)| alter_client_quotas_response::EntityData {
            entity_type: kind.detached(),
            entity_name: name.map(Str::detached),
        });
    alter_client_quotas_response::EntryData {
        error_code,
        error_message,
        entity: entity.collect(),
    }
}

fn plan(
    image: &MetadataImage,
    parts: &Parts<'_>,
    entry: &EntryData,
) -> Result<Vec<MetadataRecord>, QuotaError> {
    let entity = QuotaEntity::from_parts(parts.clone()).map_err(QuotaError::EntityType)?;
    check_entity(&entity)?;
    let mut records = Vec::new();
    for op in &entry.ops {
        let value = (!op.remove).then_some(op.value);
        if value.is_some() {
            check_value(&entity, op)?;
        }
        if image.quotas().value(&entity, &op.key) != value {
            records.push(entity.record(&op.key, value).into());
        }
    }
    Ok(records)
}

fn check_entity(entity: &QuotaEntity) -> Result<(), QuotaError> {
    let mut parts = entity.parts();
    if let Some((kind, _)) = parts.find(|(_, name)| name.is_some_and(|name| name.is_empty())) {
        return Err(QuotaError::EmptyName(kind));
    }
    match (&entity.ip, entity.parts().count()) {
        (_, 0) => Err(QuotaError::NoEntity),
        (EntityName::Absent, _) => Ok(()),
        (_, 2..) => Err(QuotaError::IpWithOthers),
        (EntityName::Named(name), _) if name.parse::<IpAddr>().is_err() => {
            Err(QuotaError::Address(name.clone()))
        }
        _ => Ok(()),
    }
}

fn check_value(entity: &QuotaEntity, op: &OpData) -> Result<(), QuotaError> {
    let is_address = entity.ip != EntityName::Absent;
    let mut keys = QuotaKey::ALL.into_iter();
    let known =
        keys.find(|key| op.key == key.name() && (*key == QuotaKey::Connection) == is_address);
    let known = known.ok_or_else(|| QuotaError::Key(op.key.clone()))?;
    let (key, value) = (known.name(), op.value);
    if !value.is_finite() {
        return Err(QuotaError::NotFinite(key));
    }
    if value <= 0.0 {
        return Err(QuotaError::NotPositive(key));
    }
    let (kind, max) = match known {
        QuotaKey::Request | QuotaKey::Mutation => return Ok(()),
        QuotaKey::Produce | QuotaKey::Fetch => ("a LONG", i64::MAX as f64),
        QuotaKey::Connection => ("an INT", f64::from(i32::MAX)),
    };
    if value > max {
        return Err(QuotaError::TooLarge { key, kind });
    }
    match value.fract() > 1e-6 {
        true => Err(QuotaError::Fraction(key)),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests;
