//! Client quotas (KIP-546): who is limited to what, and which quota applies to a client.
//!
//! Invariant: every entity has at least one value.

use std::collections::BTreeMap;
use std::fmt;

use imbl::OrdMap;
use mainstem_protocol::Str;
use mainstem_protocol::messages::{ClientQuotaRecord, client_quota_record};

/// What a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuotaKey {
    /// Bytes of Produce requests per second.
    Produce,
    /// Fetched bytes per second.
    Fetch,
    /// Time of the node's threads. 100 is one thread that is always busy.
    Request,
    /// Created and deleted partitions per second.
    Mutation,
    /// New connections of an address per second.
    Connection,
}

impl QuotaKey {
    pub const ALL: [Self; 5] = [
        Self::Produce,
        Self::Fetch,
        Self::Request,
        Self::Mutation,
        Self::Connection,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::Mutation => "controller_mutation_rate",
            Self::Connection => "connection_creation_rate",
        }
    }
}

/// The user, the client id or the address of an entity.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName {
    #[default]
    Absent,
    /// Applies to each name that has no quota of its own.
    Default,
    Named(Str),
}

/// Who a quota is for.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    pub user: EntityName,
    pub client_id: EntityName,
    pub ip: EntityName,
}

impl QuotaEntity {
    /// Reads pairs of a type and a name, where no name means the default. The error is the first unknown type.
    pub fn from_parts<'a>(
        parts: impl IntoIterator<Item = (&'a Str, Option<&'a Str>)>,
    ) -> Result<Self, Str> {
        let mut entity = Self::default();
        for (kind, name) in parts {
            let part = match kind.as_str() {
                "user" => &mut entity.user,
                "client-id" => &mut entity.client_id,
                "ip" => &mut entity.ip,
                _ => return Err(kind.detached()),
            };
            *part = name.map_or(EntityName::Default, |name| {
                EntityName::Named(name.detached())
            });
        }
        Ok(entity)
    }

    pub fn of_record(record: &ClientQuotaRecord) -> Result<Self, Str> {
        let parts = record.entity.iter();
        Self::from_parts(parts.map(|part| (&part.entity_type, part.entity_name.as_ref())))
    }

    /// The reverse of [`Self::from_parts`].
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&Str>)> {
        let all = [
            ("user", &self.user),
            ("client-id", &self.client_id),
            ("ip", &self.ip),
        ];
        all.into_iter().filter_map(|(kind, name)| match name {
            EntityName::Absent => None,
            EntityName::Default => Some((kind, None)),
            EntityName::Named(name) => Some((kind, Some(name))),
        })
    }

    /// The record that sets a value, or removes it.
    pub(crate) fn record(&self, key: &Str, value: Option<f64>) -> ClientQuotaRecord {
        let parts = self
            .parts()
            .map(|(kind, name)| client_quota_record::EntityData {
                entity_type: Str::from_static(kind),
                entity_name: name.cloned(),
            });
        ClientQuotaRecord {
            entity: parts.collect(),
            key: key.detached(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        }
    }
}

/// For example `user=alice, client-id=<default>`.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (kind, name)) in self.parts().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(
                out,
                "{comma}{kind}={}",
                name.map_or("<default>", Str::as_str)
            )?;
        }
        Ok(())
    }
}

/// The quota that applies to a client. Clients share it if they agree in the parts that its entity has. Example: with a quota for the default user,
/// all clients of `alice` share one, and those of `bob` another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AppliedQuota {
    pub value: f64,
    pub is_per_user: bool,
    pub is_per_client_id: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientQuotas(OrdMap<QuotaEntity, BTreeMap<Str, f64>>);

impl ClientQuotas {
    /// The entities with their values by key.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &BTreeMap<Str, f64>)> {
        self.0.iter()
    }

    pub fn value(&self, entity: &QuotaEntity, key: &str) -> Option<f64> {
        self.0.get(entity)?.get(key).copied()
    }

    /// The quotas of a client, in the order of `keys`. For each key, the most specific entity that has it counts.
    pub fn of_client<const N: usize>(
        &self,
        user: &Str,
        client_id: &Str,
        keys: [QuotaKey; N],
    ) -> [Option<AppliedQuota>; N] {
        let by_precedence = |name: &Str| {
            [
                EntityName::Named(name.clone()),
                EntityName::Default,
                EntityName::Absent,
            ]
        };
        let mut applied = [None; N];
        let mut entity = QuotaEntity::default();
        for user in by_precedence(user) {
            entity.user = user;
            for client_id in by_precedence(client_id) {
                entity.client_id = client_id;
                let Some(values) = self.0.get(&entity) else {
                    continue;
                };
                for (key, quota) in keys.iter().zip(&mut applied) {
                    let own = values.get(key.name()).map(|value| AppliedQuota {
                        value: *value,
                        is_per_user: entity.user != EntityName::Absent,
                        is_per_client_id: entity.client_id != EntityName::Absent,
                    });
                    *quota = quota.or(own);
                }
            }
        }
        applied
    }

    /// The error is an unknown type of entity.
    pub(super) fn apply(&mut self, record: &ClientQuotaRecord) -> Result<(), Str> {
        let entity = QuotaEntity::of_record(record)?;
        let mut values = self.0.remove(&entity).unwrap_or_default();
        match record.remove {
            true => values.remove(&record.key),
            false => values.insert(record.key.detached(), record.value),
        };
        if !values.is_empty() {
            self.0.insert(entity, values);
        }
        Ok(())
    }

    pub(super) fn records(&self) -> impl Iterator<Item = ClientQuotaRecord> {
        self.iter().flat_map(|(entity, values)| {
            let values = values.iter();
            values.map(|(key, value)| entity.record(key, Some(*value)))
        })
    }
}
