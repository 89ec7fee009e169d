//! Prints declarations. Each kind of member forms a section, and an empty line separates sections.

use std::collections::BTreeMap;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    ServiceDescriptorProto, UninterpretedOption,
};

use super::{is_implicit_map_entry, options, quote};

const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

/// The option statements of any declaration. Each kind has its own struct for them.
macro_rules! options_of {
    ($declaration:expr) => {
        $declaration
            .options
            .as_ref()
            .map_or(&[][..], |options| &options.uninterpreted_option)
    };
}

/// The implicit map entries of a message, by each name that a field can use for them.
type MapEntries<'a> = BTreeMap<String, &'a [FieldDescriptorProto]>;

struct Printer {
    is_proto3: bool,
    is_normalized: bool,
}

pub fn file(file: &FileDescriptorProto, is_normalized: bool) -> String {
    let printer = Printer {
        is_proto3: file.syntax() == "proto3",
        is_normalized,
    };
    let (mut text, mut scope) = (String::new(), String::new());
    if !file.syntax().is_empty() {
        text += &format!("syntax = \"{}\";\n", file.syntax());
    }
    if !file.package().is_empty() {
        text += &format!("package {};\n", file.package());
        scope = format!(".{}", file.package());
    }
    let sections = [
        printer.imports(file),
        printer.statements(options_of!(file)),
        printer.types(&scope, &file.message_type, &file.enum_type),
        printer.extends(&file.extension),
        file.service
            .iter()
            .map(|service| printer.service(service))
            .collect(),
    ];
    let sections = sections.iter().filter(|section| !section.is_empty());
    text.extend(sections.flat_map(|section| ["\n", section]));
    text
}

impl Printer {
    fn imports(&self, file: &FileDescriptorProto) -> String {
        let imports = (0..).zip(&file.dependency).map(|(index, path)| {
            let is_public = file.public_dependency.contains(&index);
            (if is_public { "import public" } else { "import" }, path)
        });
        let mut imports: Vec<_> = imports.collect();
        imports.sort_by_key(|&(keyword, path)| (keyword, self.is_normalized.then_some(path)));
        imports
            .iter()
            .map(|(keyword, path)| format!("{keyword} {};\n", quote(path.as_bytes())))
            .collect()
    }

    fn types(
        &self,
        scope: &str,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
    ) -> String {
        let declared = messages
            .iter()
            .filter(|message| !is_implicit_map_entry(message));
        let enums = enums
            .iter()
            .map(|declaration| self.enumeration(declaration));
        declared
            .map(|message| self.message(scope, message))
            .chain(enums)
            .collect()
    }

    fn message(&self, scope: &str, message: &DescriptorProto) -> String {
        let scope = format!("{scope}.{}", message.name());
        let mut maps = MapEntries::new();
        for entry in message
            .nested_type
            .iter()
            .filter(|nested| is_implicit_map_entry(nested))
        {
            maps.insert(entry.name().to_owned(), &entry.field);
            maps.insert(format!("{scope}.{}", entry.name()), &entry.field);
        }
        let fields = message
            .field
            .iter()
            .filter(|field| oneof_of(field).is_none());
        let field_range = |start, end: i32| range(start, end.saturating_sub(1), FIELD_NUMBER_MAX);
        let ranges = message
            .reserved_range
            .iter()
            .map(|range| field_range(range.start(), range.end()));
        let extensions = message.extension_range.iter().map(|range| {
            let options = self.brackets(options_of!(range), Vec::new());
            format!(
                "extensions {}{options};\n",
                field_range(range.start(), range.end())
            )
        });
        let sections = [
            reserved(ranges, &message.reserved_name),
            self.statements(options_of!(message)),
            fields.map(|field| self.field(field, &maps)).collect(),
            self.oneofs(message),
            extensions.collect(),
            self.extends(&message.extension),
            self.types(&scope, &message.nested_type, &message.enum_type),
        ];
        block("message", message.name(), &sections)
    }

    /// The oneofs in the order of their first fields.
    fn oneofs(&self, message: &DescriptorProto) -> String {
        let mut members = vec![String::new(); message.oneof_decl.len()];
        let mut order = Vec::new();
        for field in &message.field {
            if let Some(index) = oneof_of(field)
                && let Some(text) = members.get_mut(index)
            {
                order.extend(text.is_empty().then_some(index));
                *text += &self.field(field, &MapEntries::new());
            }
        }
        let oneofs = order.into_iter().map(|index| {
            let oneof = &message.oneof_decl[index];
            block(
                "oneof",
                oneof.name(),
                &[self.statements(options_of!(oneof)), members[index].clone()],
            )
        });
        oneofs.collect()
    }

    fn field(&self, field: &FieldDescriptorProto, maps: &MapEntries) -> String {
        let is_optional =
            field.proto3_optional() || (!self.is_proto3 && field.oneof_index.is_none());
        let kind = match (maps.get(field.type_name()), field.label()) {
            (Some([key, value]), _) => format!("map<{}, {}>", type_name(key), type_name(value)),
            (_, Label::Repeated) => format!("repeated {}", type_name(field)),
            (_, Label::Required) => format!("required {}", type_name(field)),
            (_, Label::Optional) if is_optional => format!("optional {}", type_name(field)),
            (_, Label::Optional) => type_name(field),
        };
        let default = field
            .default_value
            .iter()
            .map(|value| match field.r#type() {
                Type::String => format!("default = {}", quote(value.as_bytes())),
                // A descriptor holds the default of a bytes field with its escapes.
                Type::Bytes => format!("default = \"{value}\""),
                _ => format!("default = {value}"),
            });
        let json_name = field
            .json_name
            .iter()
            .map(|name| format!("json_name = {}", quote(name.as_bytes())));
        let options = self.brackets(options_of!(field), default.chain(json_name).collect());
        format!("{kind} {} = {}{options};\n", field.name(), field.number())
    }

    fn enumeration(&self, declaration: &EnumDescriptorProto) -> String {
        let ranges = declaration
            .reserved_range
            .iter()
            .map(|numbers| range(numbers.start(), numbers.end(), i32::MAX));
        let mut body = reserved(ranges, &declaration.reserved_name);
        body += &self.statements(options_of!(declaration));
        for value in &declaration.value {
            let options = self.brackets(options_of!(value), Vec::new());
            body += &format!("{} = {}{options};\n", value.name(), value.number());
        }
        block("enum", declaration.name(), &[body])
    }

    fn extends(&self, fields: &[FieldDescriptorProto]) -> String {
        let blocks = fields
            .chunk_by(|left, right| left.extendee == right.extendee)
            .map(|fields| {
                let body = fields
                    .iter()
                    .map(|field| self.field(field, &MapEntries::new()));
                block("extend", fields[0].extendee(), &[body.collect()])
            });
        blocks.collect()
    }

    fn service(&self, service: &ServiceDescriptorProto) -> String {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        let methods = service.method.iter().map(|method| {
            let input = [stream(method.client_streaming()), method.input_type()].concat();
            let output = [stream(method.server_streaming()), method.output_type()].concat();
            let mut body = self.statements(options_of!(method));
            if !body.is_empty() {
                body = format!(" {{\n{}}}", options::indent(&body));
            }
            format!(
                "rpc {} ({input}) returns ({output}){body};\n",
                method.name()
            )
        });
        block(
            "service",
            service.name(),
            &[self.statements(options_of!(service)), methods.collect()],
        )
    }

    fn statements(&self, options: &[UninterpretedOption]) -> String {
        let assignments = self.assignments(options, Vec::new());
        assignments
            .iter()
            .flat_map(|assignment| ["option ", assignment, ";\n"])
            .collect()
    }

    fn brackets(&self, options: &[UninterpretedOption], more: Vec<String>) -> String {
        match self.assignments(options, more).as_slice() {
            [] => String::new(),
            [only] => format!(" [{only}]"),
            several => format!(" {}", options::list(several)),
        }
    }

    fn assignments(&self, options: &[UninterpretedOption], more: Vec<String>) -> Vec<String> {
        let assignments = options.iter().map(|option| {
            format!(
                "{} = {}",
                options::name(option),
                options::value(option, self.is_normalized)
            )
        });
        let mut assignments: Vec<_> = assignments.chain(more).collect();
        if self.is_normalized {
            assignments.sort_by_cached_key(|text| {
                text.trim_start_matches('(')
                    .split(' ')
                    .next()
                    .map(str::to_owned)
            });
        }
        assignments
    }
}

fn block(keyword: &str, name: &str, sections: &[String]) -> String {
    let sections = sections.iter().filter(|section| !section.is_empty());
    let body: String = sections
        .map(|section| format!("\n{}", options::indent(section)))
        .collect();
    format!("{keyword} {name} {{{body}}}\n")
}

/// Ignores the oneof that the compiler generates for a proto3 `optional`.
fn oneof_of(field: &FieldDescriptorProto) -> Option<usize> {
    usize::try_from(field.oneof_index?)
        .ok()
        .filter(|_| !field.proto3_optional())
}

fn type_name(field: &FieldDescriptorProto) -> String {
    if field.type_name().is_empty() || field.r#type() == Type::Group {
        return field
            .r#type()
            .as_str_name()
            .trim_start_matches("TYPE_")
            .to_lowercase();
    }
    field.type_name().to_owned()
}

fn reserved(ranges: impl Iterator<Item = String>, names: &[String]) -> String {
    let names = names.iter().map(|name| quote(name.as_bytes()));
    ranges
        .chain(names)
        .map(|item| format!("reserved {item};\n"))
        .collect()
}

fn range(first: i32, last: i32, max: i32) -> String {
    match last {
        _ if last == first => first.to_string(),
        _ if last >= max => format!("{first} to max"),
        _ => format!("{first} to {last}"),
    }
}
