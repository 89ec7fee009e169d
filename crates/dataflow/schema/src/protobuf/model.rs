//! The messages and enums that a schema declares or uses. Types refer to each other by id, so they may be recursive.

use std::collections::BTreeMap;

use prost_reflect::{
    self as reflect, Cardinality, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor,
};

use super::ProtobufValue;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId(pub(super) usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnumId(pub(super) usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProtobufType {
    Double,
    Float,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Bool,
    String,
    Bytes,
    Enum(EnumId),
    Message(MessageId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// A plain proto3 field, or a member of a oneof.
    None,
    Optional,
    Required,
    Repeated,
}

/// What a message type stands for. A type has a special role only if it has the expected fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WellKnownType {
    Plain,
    /// A key and a value. A map is a repeated field of these.
    MapEntry,
    /// A nullable scalar such as `google.protobuf.StringValue`.
    Wrapper,
    /// `confluent.type.Decimal`
    Decimal,
    /// `google.type.Date`
    Date,
    /// `google.type.TimeOfDay`
    Time,
    /// `google.protobuf.Timestamp`
    Timestamp,
}

#[derive(Debug)]
pub struct ProtobufMessage {
    pub name: String,
    pub full_name: String,
    pub package: String,
    pub role: WellKnownType,
    /// Sorted by number.
    pub fields: Vec<Field>,
    pub oneofs: Vec<Oneof>,
    pub nested: Vec<MessageId>,
}

#[derive(Debug)]
pub struct Oneof {
    pub name: String,
    /// Indexes into [`ProtobufMessage::fields`].
    pub members: Vec<usize>,
}

#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub json_name: String,
    pub number: u32,
    pub kind: ProtobufType,
    pub label: Label,
    pub is_packed: bool,
    /// An index into [`ProtobufMessage::oneofs`].
    pub oneof: Option<usize>,
    /// The value of a field that isn't on the wire. It is [`ProtobufValue::Absent`] if the field tracks presence.
    pub implied: ProtobufValue<'static>,
    /// The `params` of the option `confluent.field_meta`, such as the scale of a decimal.
    pub params: BTreeMap<String, String>,
}

#[derive(Debug)]
pub struct Enum {
    pub name: String,
    pub full_name: String,
    pub symbols: Vec<(String, i64)>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub package: String,
    pub top_level: Vec<MessageId>,
    pub messages: Vec<ProtobufMessage>,
    pub enums: Vec<Enum>,
}

impl ProtobufType {
    /// The name of a scalar type in a `.proto` file, or else `enum` or `message`.
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Double => "double",
            Self::Float => "float",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Uint32 => "uint32",
            Self::Uint64 => "uint64",
            Self::Sint32 => "sint32",
            Self::Sint64 => "sint64",
            Self::Fixed32 => "fixed32",
            Self::Fixed64 => "fixed64",
            Self::Sfixed32 => "sfixed32",
            Self::Sfixed64 => "sfixed64",
            Self::Bool => "bool",
            Self::String => "string",
            Self::Bytes => "bytes",
            Self::Enum(_) => "enum",
            Self::Message(_) => "message",
        }
    }
}

impl ProtobufMessage {
    pub fn index_of(&self, number: u32) -> Option<usize> {
        // Most messages number their fields from 1 without gaps.
        let guess = (number as usize).wrapping_sub(1);
        match self.fields.get(guess) {
            Some(field) if field.number == number => Some(guess),
            _ => self
                .fields
                .binary_search_by_key(&number, |field| field.number)
                .ok(),
        }
    }
}

impl Enum {
    pub fn symbol(&self, number: i64) -> Option<&str> {
        Some(&self.symbols.iter().find(|symbol| symbol.1 == number)?.0)
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        Some(self.symbols.iter().find(|symbol| symbol.0 == name)?.1)
    }
}

impl Model {
    pub fn new(file: &FileDescriptor) -> Self {
        let mut builder = Builder::default();
        let top_level = file
            .messages()
            .map(|message| builder.message_id(message))
            .collect();
        let mut messages = Vec::new();
        while let Some(next) = builder.found.get(messages.len()).cloned() {
            messages.push(builder.message(&next));
        }
        Self {
            package: file.package_name().to_owned(),
            top_level,
            messages,
            enums: builder.enums,
        }
    }
}

/// Numbers the types as it finds them. It doesn't recurse, because a chain of types can be long.
#[derive(Default)]
struct Builder {
    ids: BTreeMap<String, usize>,
    found: Vec<MessageDescriptor>,
    enums: Vec<Enum>,
}

impl Builder {
    fn message_id(&mut self, message: MessageDescriptor) -> MessageId {
        MessageId(
            *self
                .ids
                .entry(message.full_name().to_owned())
                .or_insert_with(|| {
                    self.found.push(message);
                    self.found.len() - 1
                }),
        )
    }

    fn enum_id(&mut self, symbols: &EnumDescriptor) -> EnumId {
        EnumId(
            *self
                .ids
                .entry(symbols.full_name().to_owned())
                .or_insert_with(|| {
                    let declared = symbols.enum_descriptor_proto().value.iter();
                    self.enums.push(Enum {
                        name: symbols.name().to_owned(),
                        full_name: symbols.full_name().to_owned(),
                        symbols: declared
                            .map(|value| (value.name().to_owned(), value.number().into()))
                            .collect(),
                    });
                    self.enums.len() - 1
                }),
        )
    }

    fn message(&mut self, source: &MessageDescriptor) -> ProtobufMessage {
        let mut fields: Vec<_> = source.fields().map(|field| self.field(&field)).collect();
        fields.sort_by_key(|field| field.number);
        let mut message = ProtobufMessage {
            name: source.name().to_owned(),
            full_name: source.full_name().to_owned(),
            package: source.package_name().to_owned(),
            role: role(source, &fields),
            fields,
            oneofs: Vec::new(),
            nested: source
                .child_messages()
                .map(|nested| self.message_id(nested))
                .collect(),
        };
        for oneof in source.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            let members: Vec<_> = oneof
                .fields()
                .filter_map(|field| message.index_of(field.number()))
                .collect();
            for &member in &members {
                message.fields[member].oneof = Some(message.oneofs.len());
            }
            message.oneofs.push(Oneof {
                name: oneof.name().to_owned(),
                members,
            });
        }
        message
    }

    fn field(&mut self, field: &FieldDescriptor) -> Field {
        let kind = match field.kind() {
            Kind::Double => ProtobufType::Double,
            Kind::Float => ProtobufType::Float,
            Kind::Int32 => ProtobufType::Int32,
            Kind::Int64 => ProtobufType::Int64,
            Kind::Uint32 => ProtobufType::Uint32,
            Kind::Uint64 => ProtobufType::Uint64,
            Kind::Sint32 => ProtobufType::Sint32,
            Kind::Sint64 => ProtobufType::Sint64,
            Kind::Fixed32 => ProtobufType::Fixed32,
            Kind::Fixed64 => ProtobufType::Fixed64,
            Kind::Sfixed32 => ProtobufType::Sfixed32,
            Kind::Sfixed64 => ProtobufType::Sfixed64,
            Kind::Bool => ProtobufType::Bool,
            Kind::String => ProtobufType::String,
            Kind::Bytes => ProtobufType::Bytes,
            Kind::Enum(symbols) => ProtobufType::Enum(self.enum_id(&symbols)),
            Kind::Message(message) => ProtobufType::Message(self.message_id(message)),
        };
        let is_in_map = field.parent_message().is_map_entry();
        let is_optional = match field.containing_oneof() {
            Some(oneof) => oneof.is_synthetic(),
            None => field.parent_file().syntax() == reflect::Syntax::Proto2 && !is_in_map,
        };
        let label = match field.cardinality() {
            Cardinality::Repeated => Label::Repeated,
            Cardinality::Required => Label::Required,
            Cardinality::Optional if is_optional => Label::Optional,
            Cardinality::Optional => Label::None,
        };
        let implied = match label {
            Label::Repeated => ProtobufValue::List(Vec::new()),
            _ if field.supports_presence() && !is_in_map => ProtobufValue::Absent,
            _ => ProtobufValue::zero(kind),
        };
        Field {
            name: field.name().to_owned(),
            json_name: field.json_name().to_owned(),
            number: field.number(),
            kind,
            label,
            is_packed: field.is_packed(),
            oneof: None,
            implied,
            params: params(field).unwrap_or_default(),
        }
    }
}

fn role(message: &MessageDescriptor, fields: &[Field]) -> WellKnownType {
    use ProtobufType::{Bytes, Int32, Int64, Uint32};
    if message.is_map_entry() {
        return WellKnownType::MapEntry;
    }
    if fields.iter().any(|field| {
        matches!(
            field.implied,
            ProtobufValue::Absent | ProtobufValue::List(_)
        )
    }) {
        return WellKnownType::Plain;
    }
    let kinds: Vec<_> = fields.iter().map(|field| field.kind).collect();
    match (message.package_name(), message.name(), kinds.as_slice()) {
        ("confluent.type", "Decimal", [Bytes, Uint32, Int32]) => WellKnownType::Decimal,
        ("google.type", "Date", [Int32, Int32, Int32]) => WellKnownType::Date,
        ("google.type", "TimeOfDay", [Int32, Int32, Int32, Int32]) => WellKnownType::Time,
        ("google.protobuf", "Timestamp", [Int64, Int32]) => WellKnownType::Timestamp,
        ("google.protobuf", name, [_]) if name.ends_with("Value") => WellKnownType::Wrapper,
        _ => WellKnownType::Plain,
    }
}

fn params(field: &FieldDescriptor) -> Option<BTreeMap<String, String>> {
    let options = field.options();
    let (_, meta) = options
        .extensions()
        .find(|(option, _)| option.full_name() == "confluent.field_meta")?;
    let params = meta.as_message()?.get_field_by_name("params")?;
    let entries = params.as_map()?.iter();
    entries
        .map(|(key, value)| Some((key.as_str()?.to_owned(), value.as_str()?.to_owned())))
        .collect()
}
