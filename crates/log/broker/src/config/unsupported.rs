//! Properties that aren't supported yet. If one protects data or decides where it is stored, the node refuses to start, because ignoring it would be
//! dangerous. The others are listed in a warning.

use mainstem_metadata::config::{PropertySupport, broker_doc};

use super::listeners::words;
use super::oidc::is_login_plugin;
use super::{BrokerProperties, PropertyError, STANDARD_AUTHORIZER, definition};

/// In a file for a single Apache Kafka node, the usual values of these properties describe what Mainstem does anyway.
const AS_IT_IS: &[&str] = &[
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "log.dirs",
    "process.roles",
    "sasl.mechanism.controller.protocol",
    "sasl.mechanism.inter.broker.protocol",
    "security.inter.broker.protocol",
];

/// The beginnings of the properties that a listener can have its own value for.
const PER_LISTENER: [&str; 4] = [
    "ssl.",
    "sasl.",
    "connections.max.reauth.ms",
    "connection.failed.authentication.delay.ms",
];
const PRINCIPAL_BUILDER: &str = "principal.builder.class";

/// Rejects properties that must not be ignored.
pub(super) fn refuse(properties: &BrokerProperties) -> Result<(), PropertyError> {
    let refuse = |name: &str, why: String| {
        Err(PropertyError::Unserved {
            name: name.to_owned(),
            value: properties.given(name).unwrap_or_default().to_owned(),
            why,
        })
    };
    if properties.given("record.validation").is_some() {
        let why = "this property was removed, because every record is validated".to_owned();
        return refuse("record.validation", why);
    }
    let words = |name| words(properties.given(name).unwrap_or_default());
    if words("authorizer.class.name").any(|class| class != STANDARD_AUTHORIZER) {
        let why = format!("Java plug-ins aren't supported; for ACLs, use {STANDARD_AUTHORIZER}");
        return refuse("authorizer.class.name", why);
    }
    for (name, value) in properties.all_given() {
        if definition(name)
            .is_some_and(|row| row.name == PRINCIPAL_BUILDER && row.default != Some(value))
        {
            let why = "Java plug-ins aren't supported, so principals would differ; use ssl.principal.mapping.rules";
            return refuse(name, why.to_owned());
        }
        if definition(name).is_some_and(|row| is_login_plugin(row.name, value)) {
            let why = "Java plug-ins aren't supported, so other users could log in; use mainstem user create";
            return refuse(name, why.to_owned());
        }
    }
    let own = properties.number("node.id").to_string();
    for voter in words("controller.quorum.voters") {
        let id = voter.split('@').next().unwrap_or_default();
        if id != own {
            let why = format!(
                "this is node {own}, and it can't join Apache Kafka's quorum; for a cluster, use --cluster"
            );
            return refuse("controller.quorum.voters", why);
        }
    }
    let roles = words("process.roles").count();
    if roles == 1 {
        let why =
            "a node must be broker and controller; separate roles aren't supported yet".to_owned();
        return refuse("process.roles", why);
    }
    for name in ["log.dirs", "log.dir"] {
        if words(name).count() > 1 {
            return refuse(name, "several directories aren't supported yet".to_owned());
        }
    }
    Ok(())
}

/// Lists properties that have no effect although they were changed from their default.
pub(super) fn without_effect(properties: &BrokerProperties) -> Option<String> {
    let idle = properties.all_given().filter(|(name, value)| {
        definition(name).is_some_and(|row| {
            let not_yet = broker_doc(row.name)
                .is_some_and(|doc| matches!(doc.served, PropertySupport::NotYet(_)));
            let is_prefix_ignored =
                row.name != *name && !PER_LISTENER.iter().any(|start| row.name.starts_with(start));
            (not_yet || is_prefix_ignored)
                && !AS_IT_IS.contains(name)
                && *value != row.default.unwrap_or_default()
        })
    });
    let names: Vec<&str> = idle.map(|(name, _)| name).collect();
    if names.is_empty() {
        return None;
    }
    let names = names.join(", ");
    Some(format!(
        "these properties have no effect yet: {names} (mainstem config docs NAME explains why)"
    ))
}
