//! Reads the definition of a column: its type, and the attributes that affect events.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::definition::{ColumnDef, Family, Index, Literal, PRIMARY};
use super::tokens::{Cursor, Token};
use super::{Flavor, Problem, Session};
use crate::mysql::values::decode_text;

const REAL_AS_FLOAT: u64 = 1;
const ORACLE: u64 = 1 << 9;
/// The most bits of precision that `FLOAT(p)` stores in four bytes.
const FLOAT_BITS: u32 = 24;

const BINARY: Option<&str> = Some("binary");
const NATIONAL: Option<&str> = Some("utf8");

/// The spellings of each type, and the character set that they imply. A spelling comes before those that are its prefix.
const TYPES: &[(&str, Family, Option<&str>)] = &[
    ("BOOLEAN|BOOL", Family::Boolean, None),
    ("TINYINT|INT1", Family::Integer(1), None),
    ("SMALLINT|INT2", Family::Integer(2), None),
    ("MEDIUMINT|MIDDLEINT|INT3", Family::Integer(3), None),
    ("INT|INTEGER|INT4", Family::Integer(4), None),
    ("BIGINT|INT8|SERIAL", Family::Integer(8), None),
    ("FLOAT|FLOAT4", Family::Float, None),
    ("DOUBLE PRECISION|DOUBLE|FLOAT8|REAL", Family::Double, None),
    ("DECIMAL|DEC|NUMERIC|FIXED|NUMBER", Family::Decimal, None),
    ("BIT", Family::Bit, None),
    ("YEAR|SQL_TSI_YEAR", Family::Year, None),
    ("DATE", Family::Date, None),
    ("TIME", Family::Time, None),
    ("DATETIME", Family::Datetime, None),
    ("TIMESTAMP", Family::Timestamp, None),
    (
        "VARCHAR|VARCHARACTER|VARCHAR2|CHAR VARYING|CHARACTER VARYING",
        Family::Varchar,
        None,
    ),
    (
        "NVARCHAR|NCHAR VARCHAR|NCHAR VARYING|NATIONAL VARCHAR|NATIONAL CHAR VARYING|NATIONAL CHARACTER VARYING",
        Family::Varchar,
        NATIONAL,
    ),
    ("VARBINARY|RAW", Family::Varchar, BINARY),
    ("CHAR|CHARACTER", Family::Char, None),
    (
        "NCHAR|NATIONAL CHAR|NATIONAL CHARACTER",
        Family::Char,
        NATIONAL,
    ),
    ("BINARY", Family::Char, BINARY),
    (
        "TINYBLOB|BLOB|MEDIUMBLOB|LONGBLOB|LONG VARBINARY",
        Family::Text,
        BINARY,
    ),
    (
        "TINYTEXT|TEXT|MEDIUMTEXT|LONGTEXT|LONG VARCHAR|LONG|CLOB",
        Family::Text,
        None,
    ),
    ("ENUM", Family::Enum, None),
    ("SET", Family::Set, None),
    ("JSON", Family::Json, None),
    ("POINT", Family::Point, None),
    (
        "GEOMETRY|LINESTRING|POLYGON|MULTIPOINT|MULTILINESTRING|MULTIPOLYGON|GEOMETRYCOLLECTION|GEOMCOLLECTION",
        Family::Geometry,
        None,
    ),
    ("VECTOR", Family::Vector, None),
    ("UUID", Family::Uuid, None),
    ("INET4", Family::Inet4, None),
    ("INET6", Family::Inet6, None),
];

/// A column as a statement declares it.
#[derive(Default)]
pub struct Declared<'a> {
    pub column: ColumnDef,
    pub place: Option<Place<'a>>,
    /// From `PRIMARY KEY` or `UNIQUE`.
    pub index: Option<Index>,
    pub is_versioned: bool,
    pub is_generated: bool,
    /// True for an expression, too.
    pub has_default: bool,
}

#[derive(Clone, Copy)]
pub enum Place<'a> {
    First,
    After(&'a str),
}

impl<'a> Declared<'a> {
    pub fn parse(
        mut tokens: Cursor<'a>,
        flavor: Flavor,
        session: &Session,
    ) -> Result<Self, Problem> {
        let mut declared = Self {
            column: typed_column(&mut tokens, flavor, session)?,
            ..Self::default()
        };
        if declared.column.type_name == "SERIAL" {
            declared.column.type_name = "BIGINT UNSIGNED".to_owned();
            declared.make_serial();
        }
        // The last clause of `ALTER TABLE` has no comma before the partitions, whose `KEY` is no attribute.
        while !tokens.is_empty() && !tokens.starts_with(&["PARTITION BY"]) {
            declared.attribute(&mut tokens, session)?;
        }
        Ok(declared)
    }

    fn attribute(&mut self, tokens: &mut Cursor<'a>, session: &Session) -> Result<(), Problem> {
        let column = &mut self.column;
        if tokens.eat("NOT NULL") {
            column.is_required = true;
        } else if tokens.eat("NULL") {
            column.is_required = false;
        } else if tokens.eat("DEFAULT") {
            self.has_default = !tokens.starts_with(&["NULL"]);
            column.set_default(literal(tokens), session);
        } else if tokens.eat("AS") {
            self.is_generated = true;
        } else if tokens.eat("AUTO_INCREMENT") {
            (column.is_automatic, column.is_required) = (true, true);
        } else if tokens.eat("ON UPDATE") {
            column.is_automatic = true;
        } else if tokens.eat("SERIAL DEFAULT VALUE") {
            self.make_serial();
        } else if tokens.eat_any(&["UNIQUE KEY", "UNIQUE"]) {
            self.add_index("");
        } else if tokens.eat_any(&["PRIMARY KEY", "KEY"]) {
            column.is_required = true;
            self.add_index(PRIMARY);
        } else if tokens.eat("WITH SYSTEM VERSIONING") {
            self.is_versioned = true;
        } else if tokens.eat("FIRST") {
            self.place = Some(Place::First);
        } else if tokens.eat("AFTER") {
            self.place = Some(Place::After(tokens.name()?));
        } else if tokens.eat("REFERENCES") {
            // Its `ON DELETE SET NULL` is no attribute. Only a place can follow.
            qualified_name(tokens)?;
            while !tokens.is_empty() && !tokens.starts_with(&["FIRST", "AFTER"]) {
                tokens.skip();
            }
        } else if tokens.eat("CONSTRAINT") || !tokens.charset(&mut column.charset)? {
            tokens.skip();
        }
        Ok(())
    }

    fn make_serial(&mut self) {
        (self.column.is_automatic, self.column.is_required) = (true, true);
        self.add_index("");
    }

    fn add_index(&mut self, name: &str) {
        if self.index.is_none() || name == PRIMARY {
            self.index = Some(Index {
                name: name.to_owned(),
                columns: vec![self.column.name.clone()],
                is_unique: true,
                is_partial: self.column.family == Family::Text,
            });
        }
    }
}

impl ColumnDef {
    /// The default of a `TIMESTAMP` is in the session's time zone. It is stored in UTC.
    pub(super) fn set_default(&mut self, literal: Option<Literal>, session: &Session) {
        self.default = match (self.family, &literal, session.time_zone) {
            (Family::Timestamp, Some(Literal::Text(text)), Some(zone)) => {
                in_utc(text, zone).or(literal)
            }
            _ => literal,
        };
    }
}

fn in_utc(text: &str, zone: &str) -> Option<Literal> {
    let zone = jiff::fmt::temporal::DateTimeParser::new()
        .parse_time_zone(zone)
        .ok()?;
    let instant = zone.to_timestamp(text.parse::<DateTime>().ok()?).ok()?;
    Some(Literal::Text(
        TimeZone::UTC
            .to_datetime(instant)
            .to_string()
            .replace('T', " "),
    ))
}

/// The last part of a name such as `shop.orders.id`.
pub fn qualified_name<'a>(tokens: &mut Cursor<'a>) -> Result<&'a str, Problem> {
    let mut name = tokens.name()?;
    while tokens.eat(".") {
        name = tokens.name()?;
    }
    Ok(name)
}

fn typed_column(
    tokens: &mut Cursor,
    flavor: Flavor,
    session: &Session,
) -> Result<ColumnDef, Problem> {
    let name = qualified_name(tokens)?.to_owned();
    let is_mariadb = flavor == Flavor::Mariadb;
    let is_oracle = !tokens.eat("mariadb_schema .") && is_mariadb && session.sql_mode & ORACLE != 0;
    let found = TYPES.iter().find_map(|&(spellings, family, charset)| {
        Some((
            spellings.split('|').find(|spelling| tokens.eat(spelling))?,
            family,
            charset,
        ))
    });
    let Some((spelling, family, mut charset)) = found else {
        return Err(Problem::UnknownType {
            column: name,
            name: tokens.name()?.to_owned(),
        });
    };
    let mut column = ColumnDef {
        name,
        family,
        type_name: spelling.to_owned(),
        ..ColumnDef::default()
    };
    let arguments = tokens.group().into_iter().flat_map(Cursor::items);
    if matches!(family, Family::Enum | Family::Set) {
        column.labels = arguments
            .map(label)
            .collect::<Option<_>>()
            .ok_or(Problem::Expected("labels in UTF-8"))?;
    } else {
        let mut numbers =
            arguments.filter_map(|mut number| number.name().ok()?.split('.').next()?.parse().ok());
        (column.length, column.scale) = (numbers.next(), numbers.next());
    }
    match family {
        Family::Float if column.scale.is_none() && column.length > Some(FLOAT_BITS) => {
            column.family = Family::Double;
        }
        Family::Double if spelling == "REAL" && session.sql_mode & REAL_AS_FLOAT != 0 => {
            column.family = Family::Float;
        }
        Family::Decimal if spelling == "NUMBER" && column.length.is_none() => {
            column.family = Family::Double;
        }
        Family::Decimal => {
            column.length = column.length.filter(|&digits| digits > 0).or(Some(10));
            column.scale.get_or_insert(0);
        }
        Family::Bit | Family::Char => column.length = column.length.or(Some(1)),
        Family::Date if is_oracle => column.family = Family::Datetime,
        Family::Timestamp => column.is_required = !session.has_explicit_timestamps,
        Family::Json if is_mariadb => (column.family, charset) = (Family::Text, Some("utf8mb4")),
        _ => {}
    }
    let modifiers = [
        "SIGNED", "UNSIGNED", "ZEROFILL", "BINARY", "BYTE", "ASCII", "UNICODE",
    ];
    while let Some(modifier) = modifiers.into_iter().find(|modifier| tokens.eat(modifier)) {
        match modifier {
            "ZEROFILL" => column.type_name = format!("{spelling} UNSIGNED ZEROFILL"),
            "BYTE" => charset = BINARY,
            "ASCII" => charset = Some("latin1"),
            "UNICODE" => charset = Some("ucs2"),
            _ if column.is_unsigned() => {}
            _ => column.type_name = format!("{spelling} {modifier}"),
        }
    }
    Ok(ColumnDef {
        charset: charset.map(str::to_owned),
        ..column
    })
}

fn label(mut tokens: Cursor) -> Option<String> {
    match literal(&mut tokens)? {
        Literal::Text(text) => Some(text.trim_end_matches(' ').to_owned()),
        Literal::Bytes(bytes) => String::from_utf8(bytes).ok(),
        _ => None,
    }
}

/// Takes the value after `DEFAULT`. `None` for null and for an expression.
pub fn literal(tokens: &mut Cursor) -> Option<Literal> {
    let mut charset = None;
    if let [Token::Word(word), rest @ ..] = tokens.0
        && word.starts_with('_')
    {
        (charset, tokens.0) = (Some(word[1..].to_lowercase()), rest);
    }
    tokens.eat_any(&["N", "DATE", "TIME", "TIMESTAMP", "+"]);
    if let Some(text) = tokens.text() {
        return Some(Literal::Text(text.into_owned()));
    }
    if tokens.group().is_some() {
        return None;
    }
    let sign = if tokens.eat("-") { "-" } else { "" };
    let word = tokens.name().ok()?.to_lowercase();
    let bytes = match word.as_str() {
        "true" => return Some(Literal::Number("1".to_owned())),
        "false" => return Some(Literal::Number("0".to_owned())),
        "current_timestamp" | "now" | "localtime" | "localtimestamp" => return Some(Literal::Now),
        "x" => from_digits(&tokens.text()?, 16)?,
        "b" => from_digits(&tokens.text()?, 2)?,
        _ if word.starts_with("0x") => from_digits(&word[2..], 16)?,
        _ if word.starts_with("0b") => from_digits(&word[2..], 2)?,
        _ => {
            return word
                .parse()
                .is_ok_and(f64::is_finite)
                .then(|| Literal::Number(format!("{sign}{word}")));
        }
    };
    let text = charset.and_then(|charset| decode_text(&charset, &bytes));
    Some(text.map_or(Literal::Bytes(bytes), Literal::Text))
}

fn from_digits(digits: &str, radix: u32) -> Option<Vec<u8>> {
    let groups = digits.as_bytes().rchunks(8 / radix.ilog2() as usize).rev();
    groups
        .map(|group| u8::from_str_radix(str::from_utf8(group).ok()?, radix).ok())
        .collect()
}
