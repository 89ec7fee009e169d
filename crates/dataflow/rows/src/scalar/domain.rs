//! The one spelling in which a column stores each value of a [`Domain`]. It is PostgreSQL's.

use std::borrow::Cow;

use mainstem_stdx::text::hex;
use serde::de::IgnoredAny;

use super::jsonb::Jsonb;
use super::numeric::numeric;
use crate::schema::Domain;

impl Domain {
    /// Respells a text of a domain whose base is TEXT. `None` if it is no value of the type.
    pub fn canonical<'a>(&self, text: Cow<'a, str>) -> Option<Cow<'a, str>> {
        Some(match self {
            Self::Json => serde_json::from_str::<IgnoredAny>(&text)
                .is_ok()
                .then_some(text)?,
            Self::Jsonb => Jsonb::parse(&text)?.to_string().into(),
            Self::Uuid => uuid::Uuid::try_parse(&text).ok()?.to_string().into(),
            Self::Bytea => bytea(&bytes(&text)?).into(),
            Self::Bits => text
                .bytes()
                .all(|it| matches!(it, b'0' | b'1'))
                .then_some(text)?,
            Self::Numeric => numeric(&text)?.into(),
            Self::Char { .. } => match text {
                Cow::Borrowed(text) => text.trim_end_matches(' ').into(),
                Cow::Owned(text) => text.trim_end_matches(' ').to_owned().into(),
            },
            _ => text,
        })
    }
}

/// Example: `\x4142`.
pub fn bytea(bytes: &[u8]) -> String {
    format!("\\x{}", hex(bytes))
}

/// Reads both of PostgreSQL's forms: `\x4142`, and `AB` with escapes such as `\\` and `\101`.
pub fn bytes(text: &str) -> Option<Vec<u8>> {
    let number = |digits: &[u8], radix: u32| {
        let mut digits = digits.iter().map(|it| char::from(*it).to_digit(radix));
        u8::try_from(digits.try_fold(0, |all, next| Some(all * radix + next?))?).ok()
    };
    if let Some(digits) = text.strip_prefix("\\x") {
        let (pairs, []) = digits.as_bytes().as_chunks::<2>() else {
            return None;
        };
        return pairs.iter().map(|it| number(it, 16)).collect();
    }
    let (mut rest, mut all) = (text.as_bytes(), Vec::new());
    loop {
        let (byte, length) = match rest {
            [] => return Some(all),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', digits @ ..] => (number(digits.get(..3)?, 8)?, 4),
            [byte, ..] => (*byte, 1),
        };
        all.push(byte);
        rest = &rest[length..];
    }
}

/// The DOUBLE that stores the REAL which is nearest to a number.
pub fn real(number: f64) -> f64 {
    format!("{:e}", number as f32).parse().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::Domain::{Bits, Bytea, Json, Jsonb, Numeric, Uuid};

    #[test]
    fn each_value_has_one_spelling() {
        for (domain, text, wanted) in [
            (
                Jsonb,
                r#" {"bb":1e2,"c":[1.50,null],"bb":"\u00e9"}"#,
                Some(r#"{"c": [1.50, null], "bb": "é"}"#),
            ),
            (Jsonb, "{", None),
            (Jsonb, "1e999999999", None),
            (Json, r#"{"b":1,  "a":2}"#, Some(r#"{"b":1,  "a":2}"#)),
            (
                Uuid,
                "A0EEBC999C0B4EF8BB6D6BB9BD380A11",
                Some("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
            ),
            (Bytea, r"A\\\101", Some(r"\x415c41")),
            (Bytea, r"\xAB", Some(r"\xab")),
            (Bytea, r"\x4", None),
            (Bits, "012", None),
            (Numeric, "-0.00", Some("0.00")),
            (Numeric, "+007.50", Some("7.50")),
            (Numeric, "1.5e-3", Some("0.0015")),
            (Numeric, ".", None),
        ] {
            assert_eq!(domain.canonical(text.into()).as_deref(), wanted, "{text}");
        }
    }
}
