//! Reads the rules in an Avro schema, which Confluent's generator calls `arg.properties`.

use std::ops::{Range, Sub};

use mainstem_schema::avro::binary::write_length;
use mainstem_schema::avro::{AvroKind, AvroType, Logical, Schema, TimeUnit, TypeId};
use serde_json::Value as Json;

use super::limits::{EVENT_BYTES_MAX, RULE_BYTES_MAX};
use super::pattern::{self, PatternError};
use super::recipe::{Encoding, Numbers, Recipe};

const INTS: Range<i128> = -(1 << 31)..1 << 31;
const LONGS: Range<i128> = -(1 << 63)..1 << 63;
const TEXT_RULES: &[&str] = &[
    "options",
    "iteration",
    "regex",
    "length",
    "prefix",
    "suffix",
];
const UUID: &str = "[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}";

#[derive(Debug, thiserror::Error)]
pub enum RuleError {
    #[error("field {0}: {1}")]
    In(String, Box<RuleError>),
    #[error("\"{0}\" must be {1}")]
    Expected(&'static str, &'static str),
    #[error("the rule \"{0}\" isn't supported here")]
    Unsupported(String),
    #[error("\"regex\": {0}")]
    Pattern(#[from] PatternError),
    #[error(
        "an event could have more than {EVENT_BYTES_MAX} bytes; lower \"length\" or the repetitions"
    )]
    LargeEvent,
    #[error("the rules expand to more than {RULE_BYTES_MAX} bytes; use named types less often")]
    LargeRules,
}

type Result<T = Recipe> = std::result::Result<T, RuleError>;

struct Reader<'a> {
    schema: &'a Schema,
    bytes: usize,
}

/// The schema must have a form in Connect, which bounds its depth and excludes recursion.
pub fn read(schema: &Schema) -> Result {
    let recipe = Reader { schema, bytes: 0 }.any(schema.root())?;
    (recipe.cost() <= EVENT_BYTES_MAX)
        .then_some(recipe)
        .ok_or(RuleError::LargeEvent)
}

impl Reader<'_> {
    fn any(&mut self, id: TypeId) -> Result {
        let this = &self.schema[id];
        let rules = this.properties.get("arg.properties").unwrap_or(&Json::Null);
        self.bytes += rules.to_string().len();
        if self.bytes > RULE_BYTES_MAX {
            return Err(RuleError::LargeRules);
        }
        match &this.kind {
            AvroKind::String => text(rules, this.logical),
            _ if rules.get("options").is_some() => {
                only(rules, &["options"])?;
                options(rules, |option| self.schema.encode_default(id, option))
            }
            AvroKind::Record(record) => {
                only(rules, &[])?;
                let fields = record.fields.iter().map(|it| {
                    self.any(it.type_id)
                        .map_err(|cause| RuleError::In(it.name.clone(), cause.into()))
                });
                fields.collect::<Result<_>>().map(Recipe::All)
            }
            AvroKind::Union(branches) if branches.is_empty() => {
                Err(RuleError::Expected("type", "a union with a branch"))
            }
            AvroKind::Union(branches) => {
                let branches = branches.iter().enumerate().map(|(at, branch)| {
                    let mut index = Vec::new();
                    write_length(at, &mut index);
                    Ok(Recipe::All(vec![
                        Recipe::Literal(index),
                        self.any(*branch)?,
                    ]))
                });
                branches.collect::<Result<_>>().map(Recipe::OneOf)
            }
            AvroKind::Array(items) => only(rules, &["length"])
                .and(Ok(Recipe::Block(length(rules)?, self.any(*items)?.into()))),
            AvroKind::Map(values) => {
                only(rules, &["length", "keys"])?;
                let entry = Recipe::All(vec![text(&rules["keys"], None)?, self.any(*values)?]);
                Ok(Recipe::Block(length(rules)?, entry.into()))
            }
            _ => scalar(this, rules),
        }
    }
}

fn scalar(this: &AvroType, rules: &Json) -> Result {
    let bytes = |counts| {
        Recipe::Repeat(
            counts,
            Recipe::Whole(Numbers::Between(0..256), Encoding::Fixed(1)).into(),
        )
    };
    let reals = |max: f64| numbers(rules, -max..max, 0.0..1.0, Json::as_f64);
    let (known, recipe): (&[&str], _) = match (&this.kind, this.logical) {
        (kind, Some(Logical::Decimal { precision, scale })) => {
            only(rules, &["range"])?;
            let end = 10_i128.pow(precision.min(38));
            let unscaled =
                |json: &Json| Some((json.as_f64()? * 10_f64.powf(scale.into())).round() as i128);
            let encoding = if let AvroKind::Fixed(fixed) = kind {
                Encoding::Fixed(fixed.size)
            } else {
                Encoding::Decimal
            };
            return Ok(Recipe::Whole(
                numbers(rules, 1 - end..end, 0..end, unscaled)?,
                encoding,
            ));
        }
        (AvroKind::Int | AvroKind::Long, logical) => {
            let all = if matches!(this.kind, AvroKind::Int) {
                INTS
            } else {
                LONGS
            };
            let usual = logical.and_then(times).unwrap_or(all.clone());
            (
                &["range", "iteration"],
                Recipe::Whole(numbers(rules, all, usual, whole)?, Encoding::Long),
            )
        }
        (AvroKind::Float, _) => (
            &["range", "iteration"],
            Recipe::Float(reals(f32::MAX.into())?),
        ),
        (AvroKind::Double, _) => (&["range", "iteration"], Recipe::Double(reals(f64::MAX)?)),
        (AvroKind::Boolean, _) => return boolean(rules),
        (AvroKind::Bytes, _) => (&["length"], Recipe::Sized(bytes(length(rules)?).into())),
        (AvroKind::Fixed(fixed), _) => (&[], bytes(fixed.size as i128..fixed.size as i128 + 1)),
        (AvroKind::Enum(it), _) if it.symbols.is_empty() => {
            return Err(RuleError::Expected("symbols", "a list with a name"));
        }
        (AvroKind::Enum(it), _) => (
            &[],
            Recipe::Whole(
                Numbers::Between(0..it.symbols.len() as i128),
                Encoding::Long,
            ),
        ),
        _ => (&[], Recipe::Literal(Vec::new())),
    };
    only(rules, known).map(|()| recipe)
}

fn boolean(rules: &Json) -> Result {
    let (known, recipe) = match rules["iteration"]["start"].as_bool() {
        Some(first) => (
            &["iteration"],
            Recipe::Whole(
                Numbers::Counting {
                    start: 0,
                    lead: first.into(),
                    step: 1,
                    period: 2,
                },
                Encoding::Fixed(1),
            ),
        ),
        None => {
            let odds = rules
                .get("odds")
                .map_or(Some(0.5), Json::as_f64)
                .filter(|odds| (0.0..=1.0).contains(odds));
            (
                &["odds"],
                Recipe::Odds(odds.ok_or(RuleError::Expected("odds", "from 0 to 1"))?),
            )
        }
    };
    only(rules, known).map(|()| recipe)
}

/// Without a rule, a time is one that every sink can store.
fn times(logical: Logical) -> Option<Range<i128>> {
    const DAYS: i128 = 24_000;
    let day = |unit| match unit {
        TimeUnit::Millis => 86_400_000,
        TimeUnit::Micros => 86_400_000_000,
        TimeUnit::Nanos => 86_400_000_000_000,
    };
    match logical {
        Logical::Date => Some(0..DAYS),
        Logical::Time(unit) => Some(0..day(unit)),
        Logical::Timestamp(unit) | Logical::LocalTimestamp(unit) => Some(0..DAYS * day(unit)),
        Logical::Decimal { .. } | Logical::Uuid => None,
    }
}

fn text(rules: &Json, logical: Option<Logical>) -> Result {
    only(rules, TEXT_RULES)?;
    let string = |name| {
        rules
            .get(name)
            .map_or(Some(""), Json::as_str)
            .ok_or(RuleError::Expected(name, "a string"))
    };
    let given = TEXT_RULES[..4]
        .iter()
        .copied()
        .filter(|name| rules.get(name).is_some());
    let middle = match Vec::from_iter(given)[..] {
        ["options"] => options(rules, |option| Some(option.as_str()?.into()))?,
        ["iteration"] => Recipe::Whole(numbers(rules, LONGS, LONGS, whole)?, Encoding::Digits),
        ["regex"] => pattern::read(string("regex")?)?,
        [_, second, ..] => return Err(RuleError::Unsupported(second.to_owned())),
        [] if logical == Some(Logical::Uuid) => pattern::read(UUID)?,
        #[allow(clippy::single_range_in_vec_init, reason = "it is a list of ranges")]
        _ => Recipe::Repeat(length(rules)?, Recipe::Character(vec!['a'..='z']).into()),
    };
    let parts = vec![
        Recipe::Literal(string("prefix")?.into()),
        middle,
        Recipe::Literal(string("suffix")?.into()),
    ];
    Ok(Recipe::Sized(Recipe::All(parts).into()))
}

fn options(rules: &Json, encode: impl Fn(&Json) -> Option<Vec<u8>>) -> Result {
    let options = rules["options"]
        .as_array()
        .filter(|options| !options.is_empty());
    let choices = options.and_then(|options| {
        options
            .iter()
            .map(|option| encode(option).map(Recipe::Literal))
            .collect()
    });
    choices.map(Recipe::OneOf).ok_or(RuleError::Expected(
        "options",
        "a list of values of this type",
    ))
}

fn length(rules: &Json) -> Result<Range<i128>> {
    let range = match &rules["length"] {
        Json::Null => Some(8..16),
        ends @ Json::Object(_) => ends
            .get("min")
            .map_or(Some(0), whole)
            .and_then(|min| Some(min..ends.get("max").map_or(Some(min + 16), whole)?)),
        exact => whole(exact).map(|count| count..count + 1),
    };
    range
        .filter(|range| (0..range.end).contains(&range.start))
        .ok_or(RuleError::Expected(
            "length",
            "a count, or a \"min\" below a \"max\"",
        ))
}

/// `all` is what the type can hold, and `usual` applies without a rule.
fn numbers<T>(
    rules: &Json,
    all: Range<T>,
    usual: Range<T>,
    parse: impl Fn(&Json) -> Option<T>,
) -> Result<Numbers<T>>
where
    T: Copy + PartialOrd + Sub<Output = T> + From<i8>,
{
    let get = |rule: &Json, name: &str, default: T| {
        let given = rule.as_object()?.get(name).map_or(Some(default), &parse);
        given.filter(|number| (all.start..=all.end).contains(number))
    };
    let range = |rule| {
        Some(get(rule, "min", all.start)?..get(rule, "max", all.end)?)
            .filter(|range| !range.is_empty())
    };
    let counting = |rule: &Json| {
        let (zero, start) = (
            T::from(0),
            parse(&rule["start"]).filter(|start| all.contains(start))?,
        );
        let step = get(
            rule,
            "step",
            T::from(if get(rule, "restart", all.end)? < start {
                -1
            } else {
                1
            }),
        )?;
        let period = get(
            rule,
            "restart",
            if step < zero { all.start } else { all.end },
        )? - start;
        let lead = get(rule, "initial", start)? - start;
        let is_valid = (step > zero && zero <= lead && lead < period)
            || (step < zero && period < lead && lead <= zero);
        is_valid.then_some(Numbers::Counting {
            start,
            lead,
            step,
            period,
        })
    };
    match (rules.get("iteration"), rules.get("range")) {
        (Some(_), Some(_)) => Err(RuleError::Unsupported("range".to_owned())),
        (Some(rule), _) => counting(rule).ok_or(RuleError::Expected(
            "iteration",
            "a \"start\" from which \"step\" leads over \"initial\" to \"restart\"",
        )),
        (_, Some(rule)) => range(rule).map(Numbers::Between).ok_or(RuleError::Expected(
            "range",
            "a \"min\" below a \"max\", both of this type",
        )),
        (None, None) => Ok(Numbers::Between(usual)),
    }
}

fn whole(json: &Json) -> Option<i128> {
    json.as_i64().map(i128::from)
}

fn only(rules: &Json, known: &[&str]) -> Result<()> {
    match rules {
        Json::Null => Ok(()),
        Json::Object(rules) => rules
            .keys()
            .find(|name| !known.contains(&name.as_str()))
            .map_or(Ok(()), |name| Err(RuleError::Unsupported(name.clone()))),
        _ => Err(RuleError::Expected("arg.properties", "an object")),
    }
}
