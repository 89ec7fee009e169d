//! What can be wrong with a schema, with a pair of schemas, and with a payload.

use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The text isn't JSON or Protobuf's language.
    #[error("syntax error: {reason}")]
    Syntax { reason: String },
    /// The text is well formed, but breaks a rule of its format.
    #[error("{reason}")]
    Invalid { reason: String },
    #[error("\"{name}\" isn't defined. Define it, or add a reference to the schema that does")]
    Unresolved { name: String },
    #[error("the schema has more than {limit} levels. Flatten it")]
    TooDeep { limit: usize },
    #[error("the referenced schema \"{name}\" is invalid: {cause}")]
    Import { name: String, cause: Box<Self> },
}

impl SchemaError {
    pub(crate) fn invalid(reason: impl Into<String>) -> Self {
        Self::Invalid {
            reason: reason.into(),
        }
    }

    pub(crate) fn in_import(self, name: &str) -> Self {
        Self::Import {
            name: name.to_owned(),
            cause: Box::new(self),
        }
    }
}

/// One reason why a reader can't read a writer's data. It prints in Confluent's format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incompatibility {
    /// Confluent's name for the rule, such as `TYPE_MISMATCH`.
    pub error_type: &'static str,
    /// The place in the schema, such as `/fields/0/type`.
    pub path: String,
    /// The cause and the fix.
    pub description: String,
}

impl Incompatibility {
    pub fn new(
        error_type: &'static str,
        path: impl Into<String>,
        description: impl Into<String>,
    ) -> Self {
        Self {
            error_type,
            path: path.into(),
            description: description.into(),
        }
    }
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            error_type,
            path,
            description,
        } = self;
        write!(
            f,
            "{{errorType:'{error_type}', description:'{description}', path:'{path}'}}"
        )
    }
}

/// A value that doesn't match its schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// A path such as `items[2].price`. Empty for the whole value.
    pub field: String,
    pub rule: String,
}

impl Violation {
    pub fn new(rule: impl Into<String>) -> Self {
        Self {
            field: String::new(),
            rule: rule.into(),
        }
    }

    /// Prepends a field to the path. Paths grow as the error returns, so valid data costs nothing.
    #[cold]
    pub fn in_field(mut self, name: &str) -> Self {
        if !self.field.is_empty() && !self.field.starts_with('[') {
            self.field.insert(0, '.');
        }
        self.field.insert_str(0, name);
        self
    }

    /// Prepends an array index to the path.
    #[cold]
    pub fn in_item(self, index: usize) -> Self {
        self.in_field(&format!("[{index}]"))
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.field.is_empty() {
            write!(f, "field {}: ", self.field)?;
        }
        f.write_str(&self.rule)
    }
}

impl std::error::Error for Violation {}
