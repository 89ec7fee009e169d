//! Finds every change that Confluent's registry treats as incompatible.
//!
//! Messages match by name and fields by number. Enums never matter, because they are numbers on the wire.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Schema;
use super::model::{Field, Label, MessageId, ProtobufMessage, ProtobufType, WellKnownType};
use crate::Incompatibility;
use crate::limits::REASONS_MAX;

struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    /// Pairs of a reader's and a writer's message. A queue, because a chain of types can be long.
    pending: VecDeque<(MessageId, MessageId)>,
    found: Vec<Incompatibility>,
}

pub(super) fn compare(reader: &Schema, writer: &Schema) -> Vec<Incompatibility> {
    let mut comparison = Comparison {
        reader,
        writer,
        pending: VecDeque::new(),
        found: Vec::new(),
    };
    let (new, old) = (&reader.model, &writer.model);
    if new.package != old.package {
        let reason = format!(
            "The package is \"{}\" in the reader and \"{}\" in the writer. Keep the package",
            new.package, old.package
        );
        comparison.report("PACKAGE_CHANGED", "#/", reason);
    }
    comparison.declarations(&new.top_level, &old.top_level);
    let mut compared = BTreeSet::new();
    while let Some((new, old)) = comparison.pending.pop_front() {
        if compared.insert((new, old)) {
            let (new, old) = (&reader[new], &writer[old]);
            comparison.oneofs(new, old);
            comparison.fields(new, old);
            comparison.declarations(&new.nested, &old.nested);
        }
    }
    comparison.found
}

impl Comparison<'_> {
    fn declarations(&mut self, new: &[MessageId], old: &[MessageId]) {
        let (reader, writer) = (self.reader, self.writer);
        let by_name: BTreeMap<_, _> = new.iter().map(|&id| (&reader[id].name, id)).collect();
        for &id in old
            .iter()
            .filter(|&&id| writer[id].role != WellKnownType::MapEntry)
        {
            let message = &writer[id];
            if let Some(&counterpart) = by_name.get(&message.name) {
                self.pending.push_back((counterpart, id));
            } else {
                let reason = format!(
                    "The reader lacks the message {}. Keep it in both schemas",
                    message.name
                );
                self.report("MESSAGE_REMOVED", &path(message), reason);
            }
        }
    }

    fn oneofs(&mut self, new: &ProtobufMessage, old: &ProtobufMessage) {
        for oneof in &new.oneofs {
            let before = oneof
                .members
                .iter()
                .filter_map(|&member| counterpart(old, &new.fields[member]));
            let plain = before.clone().filter(|field| field.oneof.is_none()).count();
            let oneofs: BTreeSet<_> = before.filter_map(|field| field.oneof).collect();
            let rule = match plain {
                2.. => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
                _ if plain + oneofs.len() > 1 => "FIELD_MOVED_TO_EXISTING_ONEOF",
                _ => continue,
            };
            let reason = format!(
                "The oneof {} has fields that the writer can set together. Give them new numbers",
                oneof.name
            );
            self.report(rule, &format!("{}/{}", path(new), oneof.name), reason);
        }
        let names: BTreeSet<_> = new.oneofs.iter().map(|oneof| &oneof.name).collect();
        for oneof in &old.oneofs {
            let members = oneof.members.iter().map(|&member| &old.fields[member]);
            let removed: Vec<_> = members
                .filter(|field| counterpart(new, field).is_none())
                .collect();
            if removed.len() == oneof.members.len() && !names.contains(&oneof.name) {
                continue;
            }
            for field in removed {
                let reason = format!(
                    "The reader lacks the field {} of the oneof {}. Keep it in both schemas",
                    field.name, oneof.name
                );
                self.report("ONEOF_FIELD_REMOVED", &field_path(old, field), reason);
            }
        }
    }

    fn fields(&mut self, new: &ProtobufMessage, old: &ProtobufMessage) {
        for (rule, side, message, other) in [
            ("REQUIRED_FIELD_REMOVED", "writer", old, new),
            ("REQUIRED_FIELD_ADDED", "reader", new, old),
        ] {
            for field in &message.fields {
                if field.label == Label::Required && counterpart(other, field).is_none() {
                    let reason = format!(
                        "Only the {side} has the required field {}. Add or remove only optional fields",
                        field.name
                    );
                    self.report(rule, &field_path(message, field), reason);
                }
            }
        }
        for field in &new.fields {
            if let Some(before) = counterpart(old, field)
                && let Some(rule) = self.broken_rule(field, before)
            {
                let (is, was) = (describe(self.reader, field), describe(self.writer, before));
                let reason = format!(
                    "The field {} is {is} in the reader and {was} in the writer. Give it a new number",
                    field.name
                );
                self.report(rule, &field_path(new, field), reason);
            }
        }
    }

    fn broken_rule(&mut self, new: &Field, old: &Field) -> Option<&'static str> {
        match (new.kind, old.kind) {
            (ProtobufType::Message(new_id), ProtobufType::Message(old_id)) => {
                let (new, old) = (&self.reader[new_id], &self.writer[old_id]);
                let is_map = new.role == WellKnownType::MapEntry;
                if is_map != (old.role == WellKnownType::MapEntry) {
                    return Some("FIELD_KIND_CHANGED");
                }
                if !is_map && local_name(new) != local_name(old) {
                    return Some("FIELD_NAMED_TYPE_CHANGED");
                }
                self.pending.push_back((new_id, old_id));
                None
            }
            (ProtobufType::Message(_), _) | (_, ProtobufType::Message(_)) => {
                Some("FIELD_KIND_CHANGED")
            }
            _ if family(new.kind) != family(old.kind) => Some("FIELD_SCALAR_KIND_CHANGED"),
            (ProtobufType::String | ProtobufType::Bytes, _) => None,
            // Confluent compares only labels that are written out.
            _ if new.label == Label::None || old.label == Label::None => None,
            _ => (new.label != old.label).then_some("FIELD_NUMERIC_LABEL_CHANGED"),
        }
    }

    fn report(&mut self, rule: &'static str, path: &str, reason: String) {
        if self.found.len() < REASONS_MAX {
            self.found.push(Incompatibility::new(rule, path, reason));
        }
    }
}

/// Types of one family have the same encoding.
fn family(kind: ProtobufType) -> ProtobufType {
    match kind {
        ProtobufType::Int32
        | ProtobufType::Uint32
        | ProtobufType::Uint64
        | ProtobufType::Bool
        | ProtobufType::Enum(_) => ProtobufType::Int64,
        ProtobufType::Sint32 => ProtobufType::Sint64,
        ProtobufType::Sfixed32 => ProtobufType::Fixed32,
        ProtobufType::Sfixed64 => ProtobufType::Fixed64,
        ProtobufType::String => ProtobufType::Bytes,
        other => other,
    }
}

fn counterpart<'a>(message: &'a ProtobufMessage, field: &Field) -> Option<&'a Field> {
    message.fields.get(message.index_of(field.number)?)
}

fn describe(schema: &Schema, field: &Field) -> String {
    let name = match field.kind {
        ProtobufType::Message(id) if schema[id].role == WellKnownType::MapEntry => {
            return "a map".to_owned();
        }
        kind => schema.type_name(kind),
    };
    match field.label {
        Label::None => name.to_owned(),
        Label::Optional => format!("optional {name}"),
        Label::Required => format!("required {name}"),
        Label::Repeated => format!("repeated {name}"),
    }
}

fn local_name(message: &ProtobufMessage) -> &str {
    message.full_name[message.package.len()..].trim_start_matches('.')
}

fn path(message: &ProtobufMessage) -> String {
    format!("#/{}", local_name(message).replace('.', "/"))
}

fn field_path(message: &ProtobufMessage, field: &Field) -> String {
    match field.oneof {
        Some(oneof) => format!(
            "{}/{}/{}",
            path(message),
            message.oneofs[oneof].name,
            field.number
        ),
        None => format!("{}/{}", path(message), field.number),
    }
}
