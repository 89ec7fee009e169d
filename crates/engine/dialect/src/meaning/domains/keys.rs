//! Keys: texts whose bytes compare as the values of a domain do.
//!
//! Views store them. So the key of a value must never change, also not with a new version of ICU. A test has their fingerprint.

use datafusion::common::{Result, exec_datafusion_err};
use datafusion::logical_expr::Expr;
use icu_collator::options::{self, CollatorOptions};
use icu_collator::{Collator, CollatorBorrowed};
use icu_locale_core::Locale;
use icu_normalizer::DecomposingNormalizerBorrowed;
use mainstem_rows::scalar::jsonb::Jsonb;
use mainstem_rows::schema::{Collation, Domain, Strength, Weights};

use super::texts::TextMap;
use crate::builtin::parsed_json;

/// It is less than every character of a key, and the value may follow it.
pub(super) const END: char = '\u{1}';

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Equality,
    /// `<` and its relatives.
    Comparison,
    /// `ORDER BY`. Only MySQL's enums sort otherwise than they compare.
    Sort,
    /// `min`, `max` and their relatives, which must get the value back from the key.
    Extreme,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    order: Order,
    /// True if the value follows its weights, and so breaks ties.
    has_value: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Order {
    Text(Collation),
    LowerCase(Option<Collation>),
    Labels(Vec<String>),
    Numeric,
    Jsonb,
}

/// Replaces a value by its key. Returns false if it needs none.
pub(super) fn apply(value: &mut Expr, domain: Option<&Domain>, purpose: Purpose) -> Result<bool> {
    match domain.and_then(|it| Key::of(it, purpose)) {
        Some(key) => TextMap::Key(key).wrap(value).map(|()| true),
        None => Ok(false),
    }
}

impl Key {
    pub(super) fn of(domain: &Domain, purpose: Purpose) -> Option<Self> {
        let is_loose = domain.has_loose_equality();
        if purpose == Purpose::Equality && !is_loose {
            return None;
        }
        let collation = domain.collation().and_then(Collation::named);
        let collation = collation.filter(|it| !it.is_bytes());
        let order = match domain {
            Domain::Numeric => Order::Numeric,
            Domain::Jsonb => Order::Jsonb,
            Domain::Citext { .. } if purpose == Purpose::Equality => Order::LowerCase(None),
            Domain::Citext { .. } => Order::LowerCase(collation),
            Domain::Enum { labels, .. } if purpose == Purpose::Sort || collation.is_none() => {
                Order::Labels(labels.clone())
            }
            _ => Order::Text(collation?),
        };
        Some(Self {
            order,
            has_value: purpose == Purpose::Extreme || !is_loose,
        })
    }

    /// Fails for a constant that has no place in the order.
    pub(super) fn check_constant(&self, value: &str) -> Result<()> {
        match &self.order {
            Order::Labels(labels) if place(labels, value) == u32::MAX => {
                Err(exec_datafusion_err!("the enum has no label '{value:.60}'"))
            }
            _ => Ok(()),
        }
    }

    /// The function that computes the keys of a batch.
    pub(super) fn function(&self) -> Result<impl Fn(&str) -> Result<String>> {
        let collation = match &self.order {
            Order::Text(collation) | Order::LowerCase(Some(collation)) => Some(collation),
            _ => None,
        };
        let weigher = collation.map(Weigher::new).transpose()?;
        Ok(move |value: &str| {
            let mut bytes = Vec::new();
            match (&self.order, &weigher) {
                (Order::LowerCase(_), weigher) => {
                    let lower = value.to_lowercase();
                    weigher.iter().for_each(|it| it.write(&lower, &mut bytes));
                    bytes.push(0);
                    bytes.extend(lower.bytes());
                }
                (_, Some(weigher)) => weigher.write(value, &mut bytes),
                (Order::Labels(labels), _) => bytes.extend(place(labels, value).to_be_bytes()),
                (Order::Jsonb, _) => match parsed_json(value)? {
                    // PostgreSQL sorts it before all other values.
                    Jsonb::Array(elements) if elements.is_empty() => {}
                    json => write_json(&json, &mut bytes),
                },
                _ => write_number(value, &mut bytes),
            }
            // UTF-8 sorts as its code points do.
            let characters = bytes
                .into_iter()
                .map(|it| char::from_u32(u32::from(it) + 2));
            let mut key: String = characters.flatten().collect();
            if self.has_value {
                key.push(END);
                key.push_str(value);
            }
            Ok(key)
        })
    }
}

/// MySQL's invalid value is the empty text, and comes first. A label that `ALTER TYPE` has added since the plan was made comes last.
fn place(labels: &[String], value: &str) -> u32 {
    let found = (1..).zip(labels).find(|(_, label)| *label == value);
    found.map_or(if value.is_empty() { 0 } else { u32::MAX }, |it| it.0)
}

struct Weigher<'a> {
    collation: &'a Collation,
    unicode: Option<CollatorBorrowed<'static>>,
}

impl<'a> Weigher<'a> {
    fn new(collation: &'a Collation) -> Result<Self> {
        let Weights::Unicode { locale, strength } = &collation.weights else {
            let unicode = None;
            return Ok(Self { collation, unicode });
        };
        let mut options = CollatorOptions::default();
        options.strength = Some(match strength {
            Strength::Letter => options::Strength::Primary,
            Strength::Accent => options::Strength::Secondary,
            Strength::Case => options::Strength::Tertiary,
        });
        let parsed = Locale::try_from_str(locale).ok();
        let found = parsed.and_then(|it| Collator::try_new(it.into(), options).ok());
        let missing = || exec_datafusion_err!("there is no collation \"{locale:.40}\"");
        let unicode = Some(found.ok_or_else(missing)?);
        Ok(Self { collation, unicode })
    }

    fn write(&self, text: &str, out: &mut Vec<u8>) {
        let text = match self.collation.ignores_padding {
            true => text.trim_end_matches(' '),
            false => text,
        };
        match &self.unicode {
            Some(collator) => _ = collator.write_sort_key_to(text, out),
            None => out.extend(folded(text, &self.collation.weights).bytes()),
        }
    }
}

/// Each character as the one that stands for its weight, if each has only one. `LIKE` compares these.
pub(super) fn folded(text: &str, weights: &Weights) -> String {
    match weights {
        Weights::Bytes => text.to_owned(),
        Weights::Swedish => text.chars().map(swedish).collect(),
        Weights::General => {
            let plane = |it: char| if it > '\u{FFFF}' { '\u{FFFD}' } else { it };
            text.chars().map(plane).map(plain_capital).collect()
        }
        Weights::Unicode { .. } => text.chars().map(plain_capital).collect(),
    }
}

fn plain_capital(character: char) -> char {
    let base = match character {
        '\0'..='\x7F' => return character.to_ascii_uppercase(),
        'ß' => 'S',
        'й' | 'Й' => character,
        // Only the letters of Latin, Greek and Cyrillic lose their marks.
        '\u{C0}'..='\u{2AF}' | '\u{386}'..='\u{4FF}' | '\u{1E00}'..='\u{1FFC}' => {
            let normalizer = DecomposingNormalizerBorrowed::new_nfd();
            let mut parts = normalizer.normalize_iter([character].into_iter());
            let base = parts.next().filter(|it| it.is_alphabetic());
            base.unwrap_or(character)
        }
        _ => character,
    };
    let mut capitals = base.to_uppercase();
    match (capitals.next(), capitals.next()) {
        (Some(capital), None) => capital,
        _ => base,
    }
}

fn swedish(character: char) -> char {
    match character {
        'Å' | 'å' => '[',
        'Ä' | 'ä' | 'Æ' | 'æ' => '\\',
        'Ö' | 'ö' => ']',
        'Ü' | 'ü' => 'Y',
        'Ð' | 'ð' => 'D',
        'ß' | 'ÿ' | 'µ' | '\u{100}'.. => character,
        _ => plain_capital(character),
    }
}

/// The kind of a number, the place of its point, and its digits. Those of a negative number are inverted.
fn write_number(text: &str, out: &mut Vec<u8>) {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let all = [whole, fraction].concat();
    let digits = all.trim_start_matches('0');
    let is_negative = text.starts_with('-');
    out.push(match text {
        "-Infinity" => 0,
        "Infinity" => 4,
        "NaN" => 5,
        _ if digits.is_empty() => 2,
        _ if is_negative => 1,
        _ => 3,
    });
    if digits.starts_with(|first: char| first.is_ascii_digit()) {
        let point = (1 << 31) + digits.len() as u32 - fraction.len() as u32;
        let digits = digits.trim_end_matches('0').bytes();
        let bytes = point.to_be_bytes().into_iter().chain(digits).chain([0]);
        out.extend(bytes.map(|it| if is_negative { !it } else { it }));
    }
}

/// Null comes first, and then texts, numbers, truth values, arrays and objects. Of two containers, the one with more parts is greater.
fn write_json(json: &Jsonb, out: &mut Vec<u8>) {
    let text = |text: &str, out: &mut Vec<u8>| out.extend(text.bytes().map(|it| it + 1).chain([0]));
    match json {
        Jsonb::Null => out.push(0),
        Jsonb::Text(value) => {
            out.push(1);
            text(value, out);
        }
        Jsonb::Number(digits) => {
            out.push(2);
            write_number(digits, out);
        }
        Jsonb::Boolean(truth) => out.extend([3, u8::from(*truth)]),
        Jsonb::Array(elements) => {
            out.push(4);
            out.extend((elements.len() as u32).to_be_bytes());
            elements.iter().for_each(|it| write_json(it, out));
        }
        Jsonb::Object(fields) => {
            out.push(5);
            out.extend((fields.len() as u32).to_be_bytes());
            for (key, value) in fields {
                text(key.name(), out);
                write_json(value, out);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use md5::{Digest, Md5};

    use super::*;

    #[test]
    fn the_keys_that_views_have_stored_stay_the_same() {
        let mut hash = Md5::new();
        for name in ["und", "sv", "de-u-co-phonebk", "utf8mb4_general_ci"] {
            let key = Key::of(&Domain::Collated(name.into()), Purpose::Sort).unwrap();
            let key = key.function().unwrap();
            for character in ('\0'..='\u{2FFF}').chain(('\u{3000}'..='\u{1FFFF}').step_by(37)) {
                hash.update(key(&character.to_string()).unwrap());
            }
        }
        assert_eq!(
            mainstem_stdx::text::hex(&hash.finalize()),
            "047ba386ba1dd428a2095cd1cdaf1bd5",
            "views that sort or group by a collation need a migration"
        );
    }
}
