//! Parses Prometheus' text format, as a node writes it. Lines that can't be parsed are skipped.

use std::collections::BTreeMap;

/// Values by metric, then by the values of the labels. A node writes labels in a fixed order, so their names aren't stored.
#[derive(Debug, Default)]
pub(super) struct Page(BTreeMap<String, BTreeMap<Vec<String>, f64>>);

impl Page {
    pub(super) fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        for (name, labels, value) in lines.filter_map(sample) {
            page.0
                .entry(name.to_owned())
                .or_default()
                .insert(labels, value);
        }
        page
    }

    pub(super) fn value(&self, name: &str, labels: &[String]) -> Option<f64> {
        self.0.get(name)?.get(labels).copied()
    }

    /// The series of a metric, sorted by their labels.
    pub(super) fn series(&self, name: &str) -> impl Iterator<Item = (&[String], f64)> {
        let series = self.0.get(name).into_iter().flatten();
        series.map(|(labels, value)| (labels.as_slice(), *value))
    }
}

fn sample(line: &str) -> Option<(&str, Vec<String>, f64)> {
    let (series, value) = line.rsplit_once(' ')?;
    let value = value.parse().ok().filter(|value: &f64| value.is_finite())?;
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let (mut rest, mut values) = (labels.chars(), Vec::new());
    while rest.any(|character| character == '"') {
        values.push(unescape(&mut rest)?);
    }
    Some((name, values, value))
}

/// Reads up to the closing quote.
fn unescape(rest: &mut std::str::Chars<'_>) -> Option<String> {
    let mut value = String::new();
    loop {
        value.push(match rest.next()? {
            '"' => return Some(value),
            '\\' => match rest.next()? {
                'n' => '\n',
                other => other,
            },
            other => other,
        });
    }
}
