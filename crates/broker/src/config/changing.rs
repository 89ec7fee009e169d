//! Checks changes to a broker's properties while it runs: rules between properties, and steps for thread counts. The rules and the error messages are
//! those of Apache Kafka's `DynamicBrokerConfig`.

use std::collections::BTreeMap;

use mainstem_metadata::config::check_broker_together;
use mainstem_metadata::control::{BrokerConfigError, ThreadLimit};
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::Str;

use super::properties::definition;
use super::{Properties, dynamic_configs, effective};

/// Thread counts that may at most double or halve per change.
const THREADS: &[&str] = &[
    "num.network.threads",
    "num.io.threads",
    "num.recovery.threads.per.data.dir",
    "background.threads",
    "num.replica.fetchers",
    "log.cleaner.threads",
];

/// Listener properties that aren't about TLS or SASL.
const LISTENERS: &[&str] = &[
    "listener.security.protocol.map",
    "listeners",
    "principal.builder.class",
];

/// Checks the new values of one broker, or of all brokers. `given` has the properties that this node was started with. Returns those after the change.
pub(crate) fn check_change(
    given: &Properties,
    node_id: i32,
    image: &MetadataImage,
    resource: &ConfigResource,
    after: &BTreeMap<Str, Str>,
) -> Result<Properties, BrokerConfigError> {
    check_places(resource, after)?;
    let [own, all] = dynamic_configs(image, node_id);
    let layers = match resource.name.is_empty() {
        true => [Some(after), own.map(|own| &**own)],
        false => [all.map(|all| &**all), Some(after)],
    };
    let mut new = given.clone();
    for values in layers.into_iter().flatten() {
        new = new.overlaid(values);
    }
    check_broker_together(&|name| new.given(name))?;
    check_listeners(&new, after)?;
    check_threads(&effective(given, image, node_id), &new)?;
    Ok(new)
}

fn check_threads(current: &Properties, new: &Properties) -> Result<(), BrokerConfigError> {
    for &name in THREADS {
        let (current, count) = (current.number(name), new.number(name));
        let limit = match count {
            _ if count == current => continue,
            ..1 => ThreadLimit::One,
            _ if count < current / 2 => ThreadLimit::HalfOf(current),
            _ if count > current * 2 => ThreadLimit::DoubleOf(current),
            _ => continue,
        };
        return Err(BrokerConfigError::Threads { name, count, limit });
    }
    Ok(())
}

/// Rejects properties that can only be set for one listener or one broker.
fn check_places(
    resource: &ConfigResource,
    after: &BTreeMap<Str, Str>,
) -> Result<(), BrokerConfigError> {
    let is_store = |name: &str| {
        name == "ssl.key.password"
            || name.starts_with("ssl.keystore.")
            || name.starts_with("ssl.truststore.")
    };
    let is_own = |name: &str| {
        let name = definition(name).map_or(name, |row| row.name);
        name.starts_with("ssl.") || name.starts_with("sasl.") || LISTENERS.contains(&name)
    };
    let named = |is_wrong: &dyn Fn(&str) -> bool| -> Vec<String> {
        let names = after.keys().filter(|name| is_wrong(name));
        names.map(Str::to_string).collect()
    };
    let names = named(&is_store);
    if !names.is_empty() {
        return Err(BrokerConfigError::OnlyPerListener { names });
    }
    let names = named(&is_own);
    if resource.name.is_empty() && !names.is_empty() {
        return Err(BrokerConfigError::OnlyPerBroker { names });
    }
    Ok(())
}

/// Checks that every listener has a protocol, and that one of them is a controller listener.
fn check_listeners(new: &Properties, after: &BTreeMap<Str, Str>) -> Result<(), BrokerConfigError> {
    let Some(listeners) = after.get("listeners") else {
        return Ok(());
    };
    let words = |list: &'static str| new.text(list).unwrap_or_default().split(',').map(str::trim);
    let listeners: Vec<&str> = listeners.split(',').map(str::trim).collect();
    let name_of = |listener: &&str| listener.split("://").next().unwrap_or_default().to_owned();
    let names: Vec<String> = listeners.iter().map(name_of).collect();
    for name in &names {
        let mut protocols = words("listener.security.protocol.map");
        if !protocols.any(|pair| pair.split(':').next() == Some(name.as_str())) {
            return Err(BrokerConfigError::NoProtocol {
                listeners: listeners.into_iter().map(str::to_owned).collect(),
                name: name.clone(),
            });
        }
    }
    let mut of_controllers = words("controller.listener.names");
    match of_controllers.any(|name| names.iter().any(|there| there == name)) {
        true => Ok(()),
        false => Err(BrokerConfigError::NoControllerListener),
    }
}
