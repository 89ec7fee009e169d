//! The types of MySQL's columns.

/// Types of one kind read the same literals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An integer or a decimal.
    Exact {
        places: usize,
    },
    /// `FLOAT(7,2)` has places.
    Float {
        is_single: bool,
        places: Option<usize>,
    },
    Year,
    Bits,
    Date,
    Time {
        places: usize,
    },
    Timestamp {
        places: usize,
    },
    Char {
        length: usize,
    },
    Varchar {
        length: usize,
    },
    /// Also any type that is unknown here, such as MariaDB's `UUID`.
    Text {
        bytes: usize,
    },
    /// `ENUM` or `SET`.
    Choice,
    /// MySQL's binary JSON. MariaDB's is text.
    Json,
    /// Only `BINARY` has a fixed length.
    Bytes {
        length: Option<usize>,
    },
    Geometry,
}

impl Kind {
    /// Reads a type as `SHOW COLUMNS` prints it, such as `decimal(10,2) unsigned`.
    pub(crate) fn of(found: &str) -> Self {
        let mut parts = found.split(['(', ',', ')', ' ']);
        let name = parts.next().unwrap_or_default();
        let mut limits = parts.map(|part| part.parse::<usize>().ok());
        let (first, second) = (limits.next().flatten(), limits.next().flatten());
        let size = first.unwrap_or(0);
        match name {
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" => Self::Exact {
                places: second.unwrap_or(0),
            },
            "float" | "double" => Self::Float {
                is_single: name == "float",
                places: second,
            },
            "year" => Self::Year,
            "bit" => Self::Bits,
            "date" => Self::Date,
            "time" => Self::Time { places: size },
            "datetime" | "timestamp" => Self::Timestamp { places: size },
            "char" => Self::Char { length: size },
            "varchar" => Self::Varchar { length: size },
            "tinytext" => Self::Text { bytes: 0xff },
            "text" => Self::Text { bytes: 0xffff },
            "mediumtext" => Self::Text { bytes: 0xff_ffff },
            "enum" | "set" => Self::Choice,
            "json" => Self::Json,
            "binary" => Self::Bytes { length: first },
            "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => {
                Self::Bytes { length: None }
            }
            "geometry" | "point" | "linestring" | "polygon" | "multipoint" | "multilinestring"
            | "multipolygon" | "geometrycollection" | "geomcollection" => Self::Geometry,
            _ => Self::Text { bytes: usize::MAX },
        }
    }

    /// The type of PostgreSQL that rounds in the same way. So both databases share the rules on what fits a column.
    pub(crate) fn counterpart(self) -> String {
        let name = match self {
            Self::Exact { places } => return format!("numeric(65,{places})"),
            Self::Time { places } => return format!("time({places})"),
            Self::Timestamp { places } => return format!("timestamp({places})"),
            Self::Float {
                is_single: true, ..
            } => "real",
            Self::Float { .. } => "double precision",
            Self::Year => "numeric(4,0)",
            Self::Bits => "bit(64)",
            Self::Date => "date",
            Self::Char { .. } => "character",
            Self::Varchar { .. } | Self::Text { .. } | Self::Choice => "text",
            Self::Json => "jsonb",
            Self::Bytes { .. } | Self::Geometry => "bytea",
        };
        name.to_owned()
    }
}
