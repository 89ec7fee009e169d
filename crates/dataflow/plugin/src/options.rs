//! Tables of options, and configurations that were checked against them.
//!
//! Invariant: every value of a [`Config`] has the type of its option, so reading it can't fail.

use std::collections::BTreeMap;

use crate::error::InvalidOption;

/// Options as the user wrote them.
pub type Properties = BTreeMap<String, String>;

/// The values that an option accepts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum OptionType {
    Boolean,
    /// From the first number to the second, inclusive.
    Int(i64, i64),
    Double,
    String,
    /// Never shown in a log, a status or a validation.
    Password,
    /// Separated by commas.
    List,
    /// One of these words, in any case.
    Choice(&'static [&'static str]),
}

/// A row in a table of options.
#[derive(Clone, Copy, Debug)]
pub struct OptionDef {
    /// A name that ends with `.*` stands for all options with this prefix.
    pub name: &'static str,
    pub kind: OptionType,
    pub is_required: bool,
    /// See [`Self::exclusive`].
    pub is_exclusive: bool,
    pub default: Option<&'static str>,
    pub doc: &'static str,
}

impl OptionDef {
    pub const fn new(
        name: &'static str,
        kind: OptionType,
        default: &'static str,
        doc: &'static str,
    ) -> Self {
        Self {
            default: Some(default),
            ..Self::optional(name, kind, doc)
        }
    }

    pub const fn optional(name: &'static str, kind: OptionType, doc: &'static str) -> Self {
        Self {
            name,
            kind,
            is_required: false,
            is_exclusive: false,
            default: None,
            doc,
        }
    }

    pub const fn required(name: &'static str, kind: OptionType, doc: &'static str) -> Self {
        Self {
            is_required: true,
            ..Self::optional(name, kind, doc)
        }
    }

    /// Marks the options that together name something that only one connector may use, such as host, port and replication slot.
    #[must_use]
    pub const fn exclusive(self) -> Self {
        Self {
            is_exclusive: true,
            ..self
        }
    }

    /// True if this row defines the option.
    pub fn covers(&self, name: &str) -> bool {
        match self.name.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => self.name == name,
        }
    }

    /// Returns the value in its usual spelling, or what was expected. Spaces around it don't count, as in Kafka.
    fn normalize<'a>(&self, value: &'a str) -> Result<&'a str, String> {
        let value = value.trim();
        let choose = |words: &'static [&'static str]| {
            let found = words.iter().find(|word| word.eq_ignore_ascii_case(value));
            found
                .copied()
                .ok_or_else(|| format!("one of {}", words.join(", ")))
        };
        match self.kind {
            OptionType::Boolean => choose(&["true", "false"]),
            OptionType::Choice(words) => choose(words),
            OptionType::Int(min, max) => match value.parse() {
                Ok(number) if (min..=max).contains(&number) => Ok(value),
                _ if max == i64::MAX => Err(format!("a whole number of at least {min}")),
                _ => Err(format!("a whole number from {min} to {max}")),
            },
            OptionType::Double if !value.parse().is_ok_and(f64::is_finite) => {
                Err("a number".to_owned())
            }
            _ => Ok(value),
        }
    }
}

/// Valid options, with defaults filled in. It may hold secrets, so it isn't `Debug`.
#[derive(Clone)]
pub struct Config {
    table: &'static [OptionDef],
    values: Properties,
    /// Whether a connection to a database on another machine verifies its certificate, unless an option says otherwise.
    pub verifies_tls: bool,
}

impl Config {
    /// Checks the options of a table. Others are kept as they are.
    pub fn parse(
        table: &'static [OptionDef],
        properties: &Properties,
    ) -> Result<Self, Vec<InvalidOption>> {
        let (mut values, mut problems) = (properties.clone(), Vec::new());
        for option in table {
            let name = option.name;
            match properties.get(name).map(String::as_str).or(option.default) {
                Some(value) => match option.normalize(value) {
                    Ok(value) => drop(values.insert(name.to_owned(), value.to_owned())),
                    Err(expected) => problems.push(InvalidOption::new(
                        name,
                        format!(
                            "Invalid value {value} for configuration {name}: expected {expected}"
                        ),
                    )),
                },
                None if option.is_required => problems.push(InvalidOption::new(
                    name,
                    format!(
                        "Missing required configuration \"{name}\" which has no default value."
                    ),
                )),
                None => {}
            }
        }
        match problems.is_empty() {
            true => Ok(Self {
                table,
                values,
                verifies_tls: true,
            }),
            false => Err(problems),
        }
    }

    /// Like [`Self::parse`], for options in a list.
    pub fn of(
        table: &'static [OptionDef],
        pairs: &[(&str, &str)],
    ) -> Result<Self, Vec<InvalidOption>> {
        let owned = pairs
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        Self::parse(table, &owned.collect())
    }

    /// `None` if the option is neither set nor has a default.
    pub fn get(&self, name: &str) -> Option<&str> {
        debug_assert!(
            self.table.iter().any(|option| option.covers(name)),
            "{name} isn't in the table"
        );
        self.values.get(name).map(String::as_str)
    }

    /// Empty if the option has no value.
    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    pub fn boolean(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// Zero if the option has no value. `T` must hold the whole range of the option.
    pub fn number<T: std::str::FromStr + Default>(&self, name: &str) -> T {
        self.text(name).parse().unwrap_or_default()
    }

    pub fn list(&self, name: &str) -> Vec<&str> {
        let items = self.text(name).split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).collect()
    }

    /// All options whose names start with `prefix`, without it.
    pub fn with_prefix(&self, prefix: &str) -> Properties {
        let values = self.values.iter();
        values
            .filter_map(|(name, value)| {
                Some((name.strip_prefix(prefix)?.to_owned(), value.clone()))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &[OptionDef] = &[
        OptionDef::required("url", OptionType::String, ""),
        OptionDef::new(
            "mode",
            OptionType::Choice(&["insert", "upsert"]),
            "insert",
            "",
        ),
        OptionDef::new("size", OptionType::Int(1, 9), "3", ""),
    ];

    #[test]
    fn values_are_normalized_and_defaults_filled_in() {
        let config = Config::of(TABLE, &[("url", "a, b,"), ("mode", " UPSERT ")]).unwrap();
        assert_eq!(
            (
                config.list("url"),
                config.text("mode"),
                config.number("size")
            ),
            (vec!["a", "b"], "upsert", 3)
        );
    }

    #[test]
    fn every_problem_is_reported() {
        let problems = Config::of(TABLE, &[("mode", "x"), ("size", "10")])
            .err()
            .unwrap();
        let options: Vec<&str> = problems
            .iter()
            .map(|problem| problem.option.as_str())
            .collect();
        assert_eq!(options, ["url", "mode", "size"]);
    }
}
