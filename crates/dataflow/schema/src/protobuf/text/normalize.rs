//! Copies resolved type names into a syntax tree, and sorts the declarations whose order has no meaning.
//!
//! Messages keep their order, because payloads select them by index.

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};

pub fn file(file: &mut FileDescriptorProto, resolved: &FileDescriptorProto) {
    file.syntax.take_if(|syntax| syntax == "proto2");
    messages(&mut file.message_type, &resolved.message_type);
    enums(&mut file.enum_type);
    fields(&mut file.extension, &resolved.extension);
    for (service, resolved) in file.service.iter_mut().zip(&resolved.service) {
        for (method, resolved) in service.method.iter_mut().zip(&resolved.method) {
            method.input_type.clone_from(&resolved.input_type);
            method.output_type.clone_from(&resolved.output_type);
        }
    }
}

fn messages(written: &mut [DescriptorProto], resolved: &[DescriptorProto]) {
    for (message, resolved) in written.iter_mut().zip(resolved) {
        fields(&mut message.field, &resolved.field);
        fields(&mut message.extension, &resolved.extension);
        messages(&mut message.nested_type, &resolved.nested_type);
        enums(&mut message.enum_type);
        message.reserved_range.sort_by_key(|range| range.start);
        message.reserved_name.sort();
        message.extension_range.sort_by_key(|range| range.start);
        if super::declares_map_entry(message) {
            message.options.get_or_insert_default().map_entry = Some(true);
        }
    }
}

fn fields(written: &mut [FieldDescriptorProto], resolved: &[FieldDescriptorProto]) {
    for (field, resolved) in written.iter_mut().zip(resolved) {
        field.type_name.clone_from(&resolved.type_name);
        field.extendee.clone_from(&resolved.extendee);
    }
    written.sort_by_key(|field| (field.extendee.clone(), field.number));
}

fn enums(written: &mut [EnumDescriptorProto]) {
    for declaration in written {
        // proto3 requires zero first, even before negative numbers.
        declaration
            .value
            .sort_by_key(|value| (value.number() != 0, value.number, value.name.clone()));
        declaration.reserved_range.sort_by_key(|range| range.start);
        declaration.reserved_name.sort();
    }
}
