//! Replaces `${name}` in YAML and SQL. `${env:NAME}` and `${file:/path}` stay, because the worker resolves them.

use crate::diagnostic::{Place, suggest};
use crate::limits::FILE_BYTES;
use crate::model::Vars;
use crate::yaml::reader::Reader;
use crate::yaml::tree::{Node, Value};

/// Connectors and transforms replace these themselves.
const CONNECT_PLACEHOLDERS: [&str; 4] = ["key", "topic", "timestamp", "routedByValue"];

pub(super) struct Expander {
    vars: Vars,
    inserted_bytes: usize,
}

impl Expander {
    /// `given` overrides the defaults under `vars`.
    pub(super) fn new(reader: &mut Reader, root: &Node, given: &Vars) -> Self {
        let mut vars = Vars::new();
        let declared = reader.entries(root.get("vars"));
        for node in declared {
            let name = &node.key;
            reader.check_name(node, name);
            let value = match (given.get(name), &node.value) {
                (Some(value), _) => Some(value.clone()),
                (None, Value::Null) => reader.refuse(
                    node,
                    format!("variable {name:?} has no value"),
                    format!("pass --var {name}=VALUE"),
                ),
                (None, _) => reader.text(node),
            };
            let value = value.unwrap_or_else(|| name.clone());
            if value.contains('\n') {
                reader.report(
                    &node.place(),
                    format!("variable {name:?} has a line break"),
                    "write it on one line",
                );
            }
            vars.insert(name.clone(), value.replace('\n', " "));
        }
        for name in given.keys().filter(|name| !vars.contains_key(*name)) {
            let remedy = suggest(
                name,
                vars.keys().map(String::as_str),
                "declare it under \"vars\"",
            );
            reader.report(
                &root.get("vars").unwrap_or(root).place(),
                format!("--var sets the unknown variable {name:?}"),
                remedy,
            );
        }
        Self {
            vars,
            inserted_bytes: 0,
        }
    }

    /// Expands all keys and values below a node.
    pub(super) fn tree(&mut self, reader: &mut Reader, node: &mut Node) {
        let place = node.place();
        node.key = self.text(reader, &place, &node.key);
        match &mut node.value {
            Value::Null => {}
            Value::Text(text) => *text = self.text(reader, &place, text),
            Value::List(nodes) | Value::Map(nodes) => {
                nodes.iter_mut().for_each(|node| self.tree(reader, node));
            }
        }
    }

    pub(super) fn text(&mut self, reader: &mut Reader, place: &Place, text: &str) -> String {
        let (mut expanded, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once("${")
            && let Some((name, after)) = after.split_once('}')
        {
            let escaped = before.strip_suffix('$');
            expanded.push_str(escaped.unwrap_or(before));
            let is_variable = escaped.is_none() && !name.contains(':');
            match is_variable
                .then(|| self.value(reader, place, name))
                .flatten()
            {
                Some(value) => expanded.push_str(value),
                None => expanded.extend(["${", name, "}"]),
            }
            rest = after;
        }
        expanded + rest
    }

    fn value(&mut self, reader: &mut Reader, place: &Place, name: &str) -> Option<&str> {
        let Some(value) = self.vars.get(name) else {
            if !CONNECT_PLACEHOLDERS.contains(&name) {
                let otherwise = format!(
                    "declare it under \"vars\"; or write ${{env:{name}}} for a secret, or $${{{name}}} to keep the text"
                );
                let remedy = suggest(name, self.vars.keys().map(String::as_str), &otherwise);
                reader.report(place, format!("there is no variable {name:?}"), remedy);
            }
            return None;
        };
        let had_room = self.inserted_bytes <= FILE_BYTES;
        self.inserted_bytes = self.inserted_bytes.saturating_add(value.len());
        let has_room = self.inserted_bytes <= FILE_BYTES;
        if had_room && !has_room {
            reader.report(
                place,
                "the variables expand to too much text",
                "shorten their values",
            );
        }
        has_room.then_some(value)
    }
}
