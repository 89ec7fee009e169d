//! ClickHouse's types: those of a table's columns, and those for new ones.

use arrow_schema::DataType;

use super::client::quote;
use super::limits::DEPTH_MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Bool,
    Int {
        bytes: usize,
        is_signed: bool,
    },
    Float32,
    Float64,
    Decimal {
        digits: u8,
        scale: i8,
    },
    String,
    FixedString(usize),
    Uuid,
    Date,
    Date32,
    DateTime,
    /// With its digits after the second.
    DateTime64(u32),
    Enum {
        bytes: usize,
        values: Vec<(String, i16)>,
    },
    Ipv4,
    Ipv6,
    Nullable(Box<Self>),
    Array(Box<Self>),
    Map(Box<Self>, Box<Self>),
    /// The names are empty if its elements have none.
    Tuple(Vec<(String, Self)>),
}

impl Kind {
    /// `None` for a type that the sink can't write.
    pub(super) fn parse(text: &str) -> Option<Self> {
        Self::within(text, DEPTH_MAX)
    }

    fn within(text: &str, depth: usize) -> Option<Self> {
        let (name, arguments) = match text.trim().split_once('(') {
            Some((name, rest)) => (name, split(rest.strip_suffix(')')?)),
            None => (text.trim(), Vec::new()),
        };
        let inner = |text: &str| Self::within(text, depth.checked_sub(1)?);
        Some(match (name, &arguments[..]) {
            ("Bool", []) => Self::Bool,
            ("Float32", []) => Self::Float32,
            ("Float64", []) => Self::Float64,
            ("String", []) => Self::String,
            ("UUID", []) => Self::Uuid,
            ("Date", []) => Self::Date,
            ("Date32", []) => Self::Date32,
            ("IPv4", []) => Self::Ipv4,
            ("IPv6", []) => Self::Ipv6,
            ("DateTime", _) => Self::DateTime,
            ("DateTime64", [digits, ..]) => {
                Self::DateTime64(digits.parse().ok().filter(|it| *it <= 9)?)
            }
            ("FixedString", [bytes]) => Self::FixedString(bytes.parse().ok()?),
            ("Decimal", [digits, scale]) => Self::Decimal {
                digits: digits.parse().ok()?,
                scale: scale.parse().ok()?,
            },
            ("LowCardinality", [of]) | ("SimpleAggregateFunction", [_, of]) => inner(of)?,
            ("Nullable", [of]) => Self::Nullable(inner(of)?.into()),
            ("Array", [of]) => Self::Array(inner(of)?.into()),
            ("Map", [key, value]) => Self::Map(inner(key)?.into(), inner(value)?.into()),
            ("Enum8" | "Enum16", values) => {
                let value = |text: &&str| {
                    let (name, number) = text.rsplit_once(" = ")?;
                    Some((unquote(name)?.0, number.parse().ok()?))
                };
                Self::Enum {
                    bytes: if name == "Enum8" { 1 } else { 2 },
                    values: values.iter().map(value).collect::<Option<_>>()?,
                }
            }
            ("Tuple", elements) => {
                let element = |text: &&str| {
                    let plain = || text.split_once(' ').filter(|(name, _)| !name.contains('('));
                    let named =
                        unquote(text).or_else(|| plain().map(|(name, of)| (name.to_owned(), of)));
                    let (name, of) = named.unwrap_or((String::new(), text));
                    Some((name, inner(of)?))
                };
                Self::Tuple(elements.iter().map(element).collect::<Option<_>>()?)
            }
            (_, []) => {
                let bits: usize = name
                    .trim_start_matches('U')
                    .strip_prefix("Int")?
                    .parse()
                    .ok()?;
                Self::Int {
                    bytes: bits / 8,
                    is_signed: name.starts_with('I'),
                }
            }
            _ => return None,
        })
    }
}

/// The parts between commas that are outside of brackets and quotes.
pub(super) fn split(text: &str) -> Vec<&str> {
    let (mut depth, mut quote, mut is_escaped) = (0, None, false);
    let parts = text.split(|letter| {
        match (std::mem::take(&mut is_escaped), quote, letter) {
            (true, ..) => {}
            (_, Some(_), '\\') => is_escaped = true,
            (_, Some(open), _) if open == letter => quote = None,
            (_, None, '\'' | '`') => quote = Some(letter),
            (_, None, '(') => depth += 1,
            (_, None, ')') => depth -= 1,
            _ => {}
        }
        letter == ',' && depth == 0 && quote.is_none()
    });
    parts.map(str::trim).filter(|it| !it.is_empty()).collect()
}

/// Reads a quoted name or text. Returns it with the rest.
pub(super) fn unquote(text: &str) -> Option<(String, &str)> {
    let (mut letters, mut name) = (text.chars(), String::new());
    let quote = letters.next().filter(|it| matches!(it, '\'' | '`'))?;
    loop {
        name.push(match letters.next()? {
            '\\' => match letters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            },
            end if end == quote => return Some((name, letters.as_str())),
            other => other,
        });
    }
}

/// The type of a new column. A key has no NULL, and neither has an array, a map or a tuple.
pub(super) fn for_new_column(of: &DataType, is_key: bool) -> String {
    let part = |of: &DataType| for_new_column(of, false);
    let plain = match of {
        DataType::List(item) => return format!("Array({})", part(item.data_type())),
        DataType::Map(entry, _) => match entry.data_type() {
            DataType::Struct(both) if !both[0].data_type().is_nested() => {
                return format!(
                    "Map({}, {})",
                    for_new_column(both[0].data_type(), true),
                    part(both[1].data_type())
                );
            }
            _ => "String",
        },
        DataType::Struct(fields) => {
            let fields = fields
                .iter()
                .map(|it| format!("{} {}", quote(it.name()), part(it.data_type())));
            return format!("Tuple({})", Vec::from_iter(fields).join(", "));
        }
        DataType::Boolean => "Bool",
        DataType::Int32 => "Int32",
        DataType::Int64 => "Int64",
        DataType::Float32 => "Float32",
        DataType::Float64 => "Float64",
        DataType::Decimal128(digits, scale) => &format!("Decimal({digits}, {scale})"),
        DataType::Date32 => "Date32",
        DataType::Timestamp(..) => "DateTime64(6, 'UTC')",
        _ => "String",
    };
    if is_key {
        plain.to_owned()
    } else {
        format!("Nullable({plain})")
    }
}
