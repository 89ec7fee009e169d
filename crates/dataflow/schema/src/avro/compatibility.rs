//! Decides whether one schema can read the data of another, by the rules of Java's
//! `SchemaCompatibility`.

use std::collections::{BTreeMap, BTreeSet};

use super::{AvroKind, Enum, Fixed, Named, Record, Schema, TypeId, split_name};
use crate::comparison::{Memo, Reasons, at, reason};

struct Checker<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    memo: Memo<(TypeId, TypeId)>,
}

pub(super) fn check(reader: &Schema, writer: &Schema) -> Reasons {
    let mut checker = Checker {
        reader,
        writer,
        memo: Memo::new(),
    };
    let reasons = checker.compare(reader.root, writer.root);
    checker.memo.finish("", reasons)
}

impl Checker<'_> {
    fn compare(&mut self, reader: TypeId, writer: TypeId) -> Reasons {
        if let Some(reasons) = self.memo.enter((reader, writer)) {
            return reasons;
        }
        let (reader_kind, writer_kind) = (&self.reader[reader].kind, &self.writer[writer].kind);
        let mut reasons = Reasons::new();
        match (reader_kind, writer_kind) {
            (_, AvroKind::Union(branches)) => {
                for (index, &branch) in branches.iter().enumerate() {
                    reasons.extend(at(index, self.compare(reader, branch)));
                }
            }
            (AvroKind::Union(branches), _) => reasons = self.any_branch(branches, writer),
            (&AvroKind::Array(reader), &AvroKind::Array(writer)) => {
                reasons = at("items", self.compare(reader, writer));
            }
            (&AvroKind::Map(reader), &AvroKind::Map(writer)) => {
                reasons = at("values", self.compare(reader, writer));
            }
            (AvroKind::Record(reader), AvroKind::Record(writer)) => {
                reasons = self.records(reader, writer);
            }
            (AvroKind::Enum(reader), AvroKind::Enum(writer)) => reasons = enums(reader, writer),
            (AvroKind::Fixed(reader), AvroKind::Fixed(writer)) => reasons = fixed(reader, writer),
            _ => reasons = primitives(reader_kind, writer_kind),
        }
        self.memo.leave((reader, writer), reasons)
    }

    fn any_branch(&mut self, branches: &[TypeId], writer: TypeId) -> Reasons {
        if !self.memo.spend(branches.len()) {
            return Reasons::new();
        }
        let written = &self.writer[writer].kind;
        let mut fix = "Add it to the union".to_owned();
        for &branch in branches {
            let read = &self.reader[branch].kind;
            if let (Some(reader), Some(writer)) = (read.named(), written.named())
                && !names_match(reader, writer)
            {
                continue;
            }
            match self.compare(branch, writer).into_iter().next() {
                None => return Reasons::new(),
                Some(cause) if read.name() == written.name() => fix = cause.description,
                Some(_) => {}
            }
        }
        reason(
            "MISSING_UNION_BRANCH",
            format!(
                "No branch of the union in the reader can read {}. {fix}",
                written.name()
            ),
        )
    }

    fn records(&mut self, reader: &Record, writer: &Record) -> Reasons {
        let mut reasons = names(&reader.named, &writer.named);
        let written: BTreeMap<_, _> = writer
            .fields
            .iter()
            .map(|field| (&field.name, field.type_id))
            .collect();
        for (index, field) in reader.fields.iter().enumerate() {
            let name = &field.name;
            let aliases = field.aliases.iter().filter(|&alias| alias != name);
            let mut matches = aliases.chain([name]).filter_map(|name| written.get(name));
            let found = match (matches.next(), matches.next()) {
                (Some(&written), None) => in_field(name, self.compare(field.type_id, written)),
                (Some(_), Some(_)) => reason(
                    "NAME_MISMATCH",
                    format!(
                        "The field '{name}' matches several fields of the writer. Remove an alias"
                    ),
                ),
                (None, _) if field.default.is_some() => continue,
                (None, _) => reason(
                    "READER_FIELD_MISSING_DEFAULT_VALUE",
                    format!(
                        "The field '{name}' has no default in the reader and is missing in the writer. Give it a default, or keep it in both schemas"
                    ),
                ),
            };
            reasons.extend(at(format_args!("fields/{index}"), found));
        }
        reasons
    }
}

/// Paths only have the index of a field, so the description gets the innermost field's name.
fn in_field(name: &str, mut reasons: Reasons) -> Reasons {
    for reason in reasons
        .iter_mut()
        .filter(|reason| !reason.path.contains("/fields/"))
    {
        reason
            .description
            .insert_str(0, &format!("The field '{name}' changed. "));
    }
    at("type", reasons)
}

fn primitives(reader: &AvroKind, writer: &AvroKind) -> Reasons {
    match (reader, writer) {
        (AvroKind::Long, AvroKind::Int)
        | (AvroKind::Float | AvroKind::Double, AvroKind::Int | AvroKind::Long | AvroKind::Float)
        | (AvroKind::Bytes, AvroKind::String)
        | (AvroKind::String, AvroKind::Bytes) => Reasons::new(),
        _ if reader.keyword() == writer.keyword() => Reasons::new(),
        _ => reason(
            "TYPE_MISMATCH",
            format!(
                "The reader type {} cannot read the writer type {}. Keep the type, or use a union of both",
                reader.keyword(),
                writer.keyword()
            ),
        ),
    }
}

fn enums(reader: &Enum, writer: &Enum) -> Reasons {
    let mut reasons = names(&reader.named, &writer.named);
    let known: BTreeSet<_> = reader.symbols.iter().collect();
    let missing: Vec<_> = writer
        .symbols
        .iter()
        .filter(|symbol| !known.contains(symbol))
        .map(String::as_str)
        .collect();
    if !missing.is_empty() && reader.default.is_none() {
        let text = format!(
            "The reader lacks the symbols [{}]. Add them, or give the enum a default",
            missing.join(", ")
        );
        reasons.extend(at("symbols", reason("MISSING_ENUM_SYMBOLS", text)));
    }
    reasons
}

fn fixed(reader: &Fixed, writer: &Fixed) -> Reasons {
    let mut reasons = names(&reader.named, &writer.named);
    if reader.size != writer.size {
        let text = format!(
            "The size is {} in the reader and {} in the writer. Keep the size",
            reader.size, writer.size
        );
        reasons.extend(at("size", reason("FIXED_SIZE_MISMATCH", text)));
    }
    reasons
}

fn names(reader: &Named, writer: &Named) -> Reasons {
    if names_match(reader, writer) {
        return Reasons::new();
    }
    let text = format!(
        "The name is '{}' in the reader and '{}' in the writer. Keep the name, or add an alias to the reader",
        reader.full_name, writer.full_name
    );
    at("name", reason("NAME_MISMATCH", text))
}

/// The namespace counts for aliases only.
fn names_match(reader: &Named, writer: &Named) -> bool {
    split_name(&reader.full_name).1 == split_name(&writer.full_name).1
        || reader.aliases.contains(&writer.full_name)
}
