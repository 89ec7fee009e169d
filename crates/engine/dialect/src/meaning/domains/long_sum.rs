//! The partial result of `sum` and `avg` of BIGNUMERICs, for queries and views. It can take a number back exactly.

use std::collections::BTreeMap;

use bigdecimal::BigDecimal;
use datafusion::logical_expr::Operator;
use serde::{Deserialize, Serialize};

use super::numbers::of_numbers;

/// The state of a view has its JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LongSum {
    #[serde(with = "digits")]
    finite: BigDecimal,
    /// How many finite numbers have each scale. The sum has the greatest.
    scales: BTreeMap<i64, i64>,
    /// How often it has NaN and each infinity.
    others: BTreeMap<String, i64>,
}

impl LongSum {
    /// `number` is in the spelling of its domain. A negative `times` takes it back.
    pub fn add(&mut self, number: &str, times: i64) {
        match number.parse::<BigDecimal>() {
            Ok(finite) => {
                count(&mut self.scales, finite.fractional_digit_count(), times);
                self.finite += finite * BigDecimal::from(times);
            }
            Err(_) => count(&mut self.others, number.to_owned(), times),
        }
    }

    pub fn merge(&mut self, other: Self) {
        self.finite += other.finite;
        for (scale, times) in other.scales {
            count(&mut self.scales, scale, times);
        }
        for (number, times) in other.others {
            count(&mut self.others, number, times);
        }
    }

    /// NULL without numbers.
    pub fn result(&self, is_average: bool) -> Result<Option<String>, &'static str> {
        let sum = match (
            Vec::from_iter(self.others.keys()).as_slice(),
            self.scales.last_key_value(),
        ) {
            ([], None) => return Ok(None),
            ([], Some((scale, _))) => self.finite.with_scale(*scale).to_plain_string(),
            ([only], _) => return Ok(Some((*only).clone())),
            _ => return Ok(Some("NaN".to_owned())),
        };
        let count = self.scales.values().sum::<i64>().to_string();
        match is_average {
            true => of_numbers(&sum, Operator::Divide, &count)
                .map(Some)
                .or(Err("the sum has too many digits for an average")),
            false => Ok(Some(sum)),
        }
    }

    pub fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }

    pub fn from_json(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}

fn count<K: Ord + Clone>(counts: &mut BTreeMap<K, i64>, key: K, times: i64) {
    let count = counts.entry(key.clone()).or_default();
    *count += times;
    if *count == 0 {
        counts.remove(&key);
    }
}

/// Equal sums have equal texts, whatever they have had before.
mod digits {
    use bigdecimal::BigDecimal;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(number: &BigDecimal, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&number.normalized().to_plain_string())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<BigDecimal, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::LongSum;

    #[test]
    fn a_number_that_is_taken_back_leaves_no_trace() {
        let mut sum = LongSum::default();
        sum.add("1.5", 2);
        let before = sum.to_json();
        for (number, meanwhile) in [
            ("0.001", "3.001"),
            ("-Infinity", "-Infinity"),
            ("NaN", "NaN"),
        ] {
            sum.add(number, 1);
            sum = LongSum::from_json(sum.to_json().as_bytes()).unwrap();
            assert_eq!(sum.result(false).unwrap().unwrap(), meanwhile);
            sum.add(number, -1);
            assert_eq!(sum.to_json(), before);
        }
        assert_eq!(sum.result(false).unwrap().unwrap(), "3.0");
        assert_eq!(sum.result(true).unwrap().unwrap(), "1.5000000000000000");
    }
}
