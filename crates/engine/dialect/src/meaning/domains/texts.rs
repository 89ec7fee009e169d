//! The functions from one text to another that the rules of domains need. Each also maps the elements of an array.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use base64::prelude::{BASE64_STANDARD, Engine};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, ScalarValue, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{Expr, lit};
use mainstem_rows::limits::JSON_DEPTH_MAX;
use mainstem_rows::scalar::domain::{bytea, bytes};
use mainstem_rows::schema::{Domain, Weights};
use mainstem_rows::shape::element_type;
use mainstem_stdx::text::hex;
use mainstem_syntax::error::{SqlError, refusal};
use md5::{Digest, Md5};

use super::keys::{END, Key, folded};
use crate::meaning::kernel::Kernel;
use crate::meaning::quoted::text_of;
use crate::memory;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum TextMap {
    Key(Key),
    /// The value at the end of a key.
    Value,
    Canonical(Domain, Invalid),
    /// A `CHAR` with its spaces.
    Padded(u32),
    LowerCase,
    Folded(Weights),
    /// The bits as a number.
    BitsAsNumber,
    /// These take a BYTEA.
    Bytes(BytesAs),
}

/// What becomes of a text that is no value of its domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Invalid {
    Error,
    Null,
    /// It then equals no value.
    Unchanged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum BytesAs {
    Hex,
    Base64,
    Escape,
    Md5,
    Sha256,
}

/// The name tells different keys apart, because the layout of a view's state is known by the text of its plan.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Mapped {
    name: String,
    map: TextMap,
}

type Function<'a> = Box<dyn Fn(&str) -> Result<Option<String>> + 'a>;

impl TextMap {
    /// Applies it to a value. A wrong constant fails at once, and not for each row.
    pub(super) fn wrap(self, value: &mut Expr) -> Result<()> {
        *value = match text_of(value) {
            Some(text) => {
                let checked = match &self {
                    Self::Key(key) => key.check_constant(text),
                    _ => Ok(()),
                };
                let function = self.function()?;
                let mapped = checked.and_then(|()| function(text)).map_err(|error| {
                    let message = error.strip_backtrace();
                    refusal(SqlError::new(
                        message.trim_start_matches("Execution error: "),
                    ))
                });
                lit(ScalarValue::Utf8(mapped?))
            }
            None => self.call(std::mem::take(value), DataType::Utf8),
        };
        Ok(())
    }

    pub(super) fn call(self, value: Expr, result: DataType) -> Expr {
        let name = match &self {
            Self::Key(key) => {
                format!("key_{:.8}", hex(&Md5::digest(format!("{key:?}"))))
            }
            Self::Canonical(domain, _) => format!("as {domain}").to_lowercase(),
            other => format!("{other:?}").to_lowercase(),
        };
        Mapped { name, map: self }.call(vec![value], result)
    }

    fn function(&self) -> Result<Function<'_>> {
        Ok(match self {
            Self::Key(key) => {
                let key = key.function()?;
                Box::new(move |text| key(text).map(Some))
            }
            Self::Value => Box::new(|key| Ok(key.split_once(END).map(|it| it.1.to_owned()))),
            Self::Canonical(domain, invalid) => {
                Box::new(move |text| match (domain.canonical(text.into()), invalid) {
                    (Some(canonical), _) => Ok(Some(canonical.into_owned())),
                    (None, Invalid::Null) => Ok(None),
                    (None, Invalid::Unchanged) => Ok(Some(text.to_owned())),
                    (None, Invalid::Error) if *domain == Domain::Jsonb => exec_err!(
                        "'{text:.60}' isn't a valid JSONB of at most {JSON_DEPTH_MAX} levels"
                    ),
                    (None, Invalid::Error) => exec_err!("'{text:.60}' isn't a valid {domain}"),
                })
            }
            Self::Padded(length) => Box::new(move |text| {
                let missing = (*length as usize).saturating_sub(text.chars().count());
                memory::grow("the padding of a CHAR", missing)?;
                Ok(Some([text, &" ".repeat(missing)].concat()))
            }),
            Self::LowerCase => Box::new(|text| Ok(Some(text.to_lowercase()))),
            Self::Folded(weights) => Box::new(move |text| Ok(Some(folded(text, weights)))),
            Self::BitsAsNumber => Box::new(|text| match u64::from_str_radix(text, 2) {
                Ok(number) => Ok(Some(number.to_string())),
                Err(_) => exec_err!("a number has 1 to 64 bits"),
            }),
            Self::Bytes(form) => Box::new(move |text| {
                let invalid = || exec_datafusion_err!("'{text:.60}' isn't a valid BYTEA");
                Ok(Some(form.of(&bytes(text).ok_or_else(invalid)?)))
            }),
        })
    }
}

impl BytesAs {
    fn of(self, bytes: &[u8]) -> String {
        match self {
            Self::Hex => hex(bytes),
            // PostgreSQL ends a line after each 76 characters.
            Self::Base64 => String::from_iter(bytes.chunks(57).map(|line| {
                BASE64_STANDARD.encode(line) + if line.len() == 57 { "\n" } else { "" }
            })),
            Self::Escape => String::from_iter(bytes.iter().map(|byte| match byte {
                b'\\' => r"\\".to_owned(),
                0 | 0x80.. => format!("\\{byte:03o}"),
                _ => char::from(*byte).to_string(),
            })),
            Self::Md5 => hex(&Md5::digest(bytes)),
            Self::Sha256 => bytea(digest(&SHA256, bytes).as_ref()),
        }
    }
}

fn mapped(values: &ArrayRef, each: &Function<'_>) -> Result<ArrayRef> {
    if let Some(lists) = values.as_list_opt::<i32>() {
        let (_, offsets, elements, nulls) = lists.clone().into_parts();
        let field = Arc::new(Field::new_list_field(DataType::Utf8, true));
        let lists = ListArray::try_new(field, offsets, mapped(&elements, each)?, nulls)?;
        return Ok(Arc::new(lists));
    }
    let texts: StringArray = match values.as_binary_opt::<i32>() {
        Some(all) => all.iter().map(|it| it.map(bytea)).collect(),
        None => cast(values, &DataType::Utf8)?.as_string().clone(),
    };
    let texts = texts.iter().map(|text| text.map_or(Ok(None), each));
    Ok(Arc::new(texts.collect::<Result<StringArray>>()?))
}

impl Kernel for Mapped {
    fn name(&self) -> &str {
        &self.name
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        if element_type(result).is_some() != element_type(columns[0].data_type()).is_some() {
            return exec_err!("an array can't stand for a single value");
        }
        mapped(&columns[0], &self.map.function()?)
    }
}
