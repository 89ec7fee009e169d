//! DescribeClientQuotas (key 48): the quotas whose entities match a filter (KIP-546).

use std::collections::{BTreeMap, BTreeSet};

use mainstem_metadata::QuotaEntity;
use mainstem_protocol::messages::describe_client_quotas_request::ComponentData;
use mainstem_protocol::messages::describe_client_quotas_response::{
    EntityData, EntryData, ValueData,
};
use mainstem_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one entity of the response, besides its names.
const ENTRY_BYTES: usize = 512;
/// The match type for any name, including the default.
const ANY_NAME: i8 = 2;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeClientQuotasRequest,
) -> Staged<DescribeClientQuotasResponse> {
    if let Err(error) = check(&request.components) {
        return Staged::Ready(DescribeClientQuotasResponse {
            error_code: error.code().code(),
            error_message: Some(Str::from(error.to_string())),
            entries: None,
            ..DescribeClientQuotasResponse::default()
        });
    }
    Staged::pending(async move {
        let image = cx.node.metadata.load_full();
        let found: Vec<_> = image
            .quotas()
            .iter()
            .filter(|(entity, _)| matches(&request, entity))
            .collect();
        let mut entries = Vec::new();
        for (entity, values) in found {
            let names: usize = entity
                .parts()
                .filter_map(|(_, name)| Some(name?.len()))
                .sum();
            if !cx.budget.take(ENTRY_BYTES + names).await {
                break;
            }
            entries.push(entry(entity, values));
        }
        DescribeClientQuotasResponse {
            entries: Some(entries),
            ..DescribeClientQuotasResponse::default()
        }
    })
}

/// A strict filter must name every part of the entity.
fn matches(filter: &DescribeClientQuotasRequest, entity: &QuotaEntity) -> bool {
    let has = |component: &ComponentData| {
        entity.parts().any(|(kind, name)| {
            component.entity_type == kind
                && (component.match_type == ANY_NAME || component.match_.as_ref() == name)
        })
    };
    filter.components.iter().all(has)
        && (!filter.strict || entity.parts().count() == filter.components.len())
}

fn entry(entity: &QuotaEntity, values: &BTreeMap<Str, f64>) -> EntryData {
    let entity = entity.parts().map(|(kind, name)| EntityData {
        entity_type: Str::from_static(kind),
        entity_name: name.cloned(),
    });
    let values = values.iter().map(|(key, value)| ValueData {
        key: key.clone(),
        value: *value,
    });
    EntryData {
        entity: entity.collect(),
        values: values.collect(),
    }
}

/// Why a filter is invalid, with Apache Kafka's messages.
#[derive(Debug, thiserror::Error)]
enum FilterError {
    #[error("Invalid empty entity type.")]
    NoEntityType,
    #[error("Entity type {entity_type} cannot appear more than once in the filter.")]
    RepeatedEntityType { entity_type: Str },
    #[error("Unsupported entity type {entity_type}")]
    EntityType { entity_type: Str },
    #[error("Request specified MATCH_TYPE_EXACT, but set match string to null.")]
    NoMatch,
    #[error("Request specified MATCH_TYPE_{match_type}, but also specified a match string.")]
    NeedlessMatch { match_type: &'static str },
    #[error("Unknown match type {match_type}")]
    MatchType { match_type: i8 },
    #[error(
        "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component."
    )]
    IpWithOthers,
}

impl FilterError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::EntityType { .. } => ErrorCode::UnsupportedVersion,
            Self::NoEntityType
            | Self::RepeatedEntityType { .. }
            | Self::NoMatch
            | Self::NeedlessMatch { .. }
            | Self::MatchType { .. }
            | Self::IpWithOthers => ErrorCode::InvalidRequest,
        }
    }
}

fn check(components: &[ComponentData]) -> Result<(), FilterError> {
    let mut types = BTreeSet::new();
    for component in components {
        let entity_type = component.entity_type.clone();
        if entity_type.is_empty() {
            return Err(FilterError::NoEntityType);
        }
        if types.contains(entity_type.as_str()) {
            return Err(FilterError::RepeatedEntityType { entity_type });
        }
        if !matches!(entity_type.as_str(), "user" | "client-id" | "ip") {
            return Err(FilterError::EntityType { entity_type });
        }
        let needless = |match_type| Err(FilterError::NeedlessMatch { match_type });
        match (component.match_type, component.match_.is_some()) {
            (0, false) => return Err(FilterError::NoMatch),
            (1, true) => return needless("DEFAULT"),
            (2, true) => return needless("SPECIFIED"),
            (0..=2, _) => {}
            (match_type, _) => return Err(FilterError::MatchType { match_type }),
        }
        types.insert(component.entity_type.as_str());
    }
    match types.len() > 1 && types.contains("ip") {
        true => Err(FilterError::IpWithOthers),
        false => Ok(()),
    }
}
