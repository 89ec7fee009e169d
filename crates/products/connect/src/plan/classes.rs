//! Finds plugins by the names that Kafka Connect accepts for a class.

use mainstem_plugin::{Connector, Direction, Part, Plugin, is_called};

/// The connectors that a worker has.
pub(crate) type Connectors = &'static [&'static Connector];

pub(crate) fn connector(connectors: Connectors, name: &str) -> Option<&'static Connector> {
    let name = name.trim();
    connectors
        .iter()
        .copied()
        .find(|connector| connector.alias == name || is_called(connector.class, name))
}

/// Finds a converter, transform or predicate, and the part that `$Key` or `$Value` selects.
pub(crate) fn plugin<T: ?Sized>(
    plugins: &'static [Plugin<T>],
    name: &str,
) -> Option<(&'static Plugin<T>, Option<Part>)> {
    let (name, part) = match name.split_once('$') {
        Some((name, "Key")) => (name, Some(Part::Key)),
        Some((name, "Value")) => (name, Some(Part::Value)),
        _ => (name, None),
    };
    let found = plugins
        .iter()
        .find(|plugin| is_called(plugin.class, name))?;
    (found.has_parts == part.is_some()).then_some((found, part))
}

/// The full names of all plugins in a table.
pub(crate) fn names<T: ?Sized>(plugins: &[Plugin<T>]) -> Vec<String> {
    let names = plugins.iter().flat_map(|plugin| {
        let parts: &[&str] = if plugin.has_parts {
            &["$Key", "$Value"]
        } else {
            &[""]
        };
        parts.iter().map(|part| [plugin.class, part].concat())
    });
    names.collect()
}

pub(crate) fn kind(connector: &Connector) -> &'static str {
    match connector.direction {
        Direction::Source(_) => "source",
        Direction::Sink(_) => "sink",
    }
}
