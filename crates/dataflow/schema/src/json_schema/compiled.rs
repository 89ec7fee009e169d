//! Owns a validator of the `jsonschema` crate.
//!
//! Building and dropping a validator recurse along its `$ref`s, so a flat text can overflow the
//! stack. For a large schema, both run on a thread whose stack has room for every node.

use std::thread;

use jsonschema::Validator;

use crate::SchemaError;
use crate::limits::{JSON_INLINE_NODES_MAX, JSON_SCHEMA_NODES_MAX, json_schema_stack_bytes};

#[derive(Debug)]
pub(super) struct Compiled {
    validator: Option<Validator>,
    nodes: usize,
}

impl Compiled {
    pub(super) fn new(
        nodes: usize,
        build: impl FnOnce() -> Result<Validator, SchemaError> + Send,
    ) -> Result<Self, SchemaError> {
        if nodes > JSON_SCHEMA_NODES_MAX {
            return Err(SchemaError::invalid(format!(
                "the schema has more than {JSON_SCHEMA_NODES_MAX} subschemas. Split it"
            )));
        }
        let built = with_stack_for(nodes, build).ok_or_else(|| {
            SchemaError::invalid(
                "the thread that compiles the schema failed. Check the free memory",
            )
        })?;
        Ok(Self {
            validator: Some(built?),
            nodes,
        })
    }

    pub(super) fn validator(&self) -> &Validator {
        self.validator.as_ref().expect("only `drop` takes it")
    }
}

impl Drop for Compiled {
    fn drop(&mut self) {
        with_stack_for(self.nodes, || self.validator = None);
        // If no thread could start, a leak is better than an overflow.
        std::mem::forget(self.validator.take());
    }
}

fn with_stack_for<T: Send>(nodes: usize, work: impl FnOnce() -> T + Send) -> Option<T> {
    if nodes <= JSON_INLINE_NODES_MAX {
        return Some(work());
    }
    let builder = thread::Builder::new().stack_size(json_schema_stack_bytes(nodes));
    thread::scope(|scope| builder.spawn_scoped(scope, work).ok()?.join().ok())
}
