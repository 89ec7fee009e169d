//! Administration of quotas (KIP-546).

use std::collections::BTreeMap;

use mainstem_protocol::Str;
use mainstem_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use mainstem_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

use crate::admin::check;
use crate::{ClientError, Cluster};

/// Whom quotas apply to: `user`, `client-id` or `ip`, each with a name. `None` is the default for all names.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// One limit.
#[derive(Clone, Debug, PartialEq)]
pub struct Quota {
    /// Whom it applies to.
    pub entity: QuotaEntity,
    /// For example `producer_byte_rate`.
    pub key: String,
    /// The limit.
    pub value: f64,
}

impl Cluster {
    /// All quotas, in the order of entities and keys.
    pub async fn quotas(&self) -> Result<Vec<Quota>, ClientError> {
        let request = DescribeClientQuotasRequest::default();
        let response = self.ask_any(request).await?;
        check(
            "quotas",
            response.error_code,
            response.error_message.as_ref(),
        )?;
        let mut quotas = Vec::new();
        for entry in response.entries.into_iter().flatten() {
            let parts = entry.entity.into_iter();
            let entity: QuotaEntity = parts
                .map(|part| (part.entity_type.into(), part.entity_name.map(String::from)))
                .collect();
            quotas.extend(entry.values.into_iter().map(|limit| Quota {
                entity: entity.clone(),
                key: limit.key.into(),
                value: limit.value,
            }));
        }
        quotas.sort_by(|left, right| (&left.entity, &left.key).cmp(&(&right.entity, &right.key)));
        Ok(quotas)
    }

    /// Sets quotas of one entity. A key without a value is removed.
    pub async fn alter_quotas(
        &self,
        entity: &QuotaEntity,
        changes: &[(String, Option<f64>)],
    ) -> Result<(), ClientError> {
        self.send_quotas(entity, changes, false).await
    }

    /// Fails if [`Self::alter_quotas`] would. It changes nothing.
    pub async fn check_quotas(
        &self,
        entity: &QuotaEntity,
        changes: &[(String, Option<f64>)],
    ) -> Result<(), ClientError> {
        self.send_quotas(entity, changes, true).await
    }

    async fn send_quotas(
        &self,
        entity: &QuotaEntity,
        changes: &[(String, Option<f64>)],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let entity = entity.iter().map(|(kind, name)| EntityData {
            entity_type: Str::from(kind),
            entity_name: name.as_ref().map(Str::from),
        });
        let ops = changes.iter().map(|(key, value)| OpData {
            key: Str::from(key),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        });
        let entry = EntryData {
            entity: entity.collect(),
            ops: ops.collect(),
        };
        let request = AlterClientQuotasRequest {
            entries: vec![entry],
            validate_only,
        };
        let asked = self.ask_controller(request, |response| {
            response.entries.first().map_or(0, |one| one.error_code)
        });
        let (response, _) = asked.await?;
        let mut results = response.entries.iter();
        results.try_for_each(|one| check("quotas", one.error_code, one.error_message.as_ref()))
    }
}
