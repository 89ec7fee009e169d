//! Collects figures and prints medians, spreads and ratios as a Markdown table.

use std::collections::BTreeMap;

/// The figures of all contenders. Rows are in the order they were first noted.
#[derive(Debug)]
pub struct Report {
    /// Only the last `rounds` figures count.
    rounds: usize,
    rows: Vec<Row>,
}

#[derive(Debug)]
struct Row {
    what: String,
    unit: String,
    more_is_better: bool,
    figures: BTreeMap<&'static str, Vec<Figure>>,
}

#[derive(Debug, Clone, Copy)]
struct Figure {
    value: f64,
    /// For CPU time: the part spent in user space, not in the kernel.
    user: Option<f64>,
}

/// Lowest value, median and highest value.
fn spread(values: &[f64]) -> Option<(f64, f64, f64)> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let (first, last) = (*sorted.first()?, *sorted.last()?);
    let middle = sorted.len() / 2;
    let median = if sorted.len() % 2 == 1 {
        *sorted.get(middle)?
    } else {
        f64::midpoint(*sorted.get(middle - 1)?, *sorted.get(middle)?)
    };
    Some((first, median, last))
}

/// Formats with three significant digits, so that small and large figures fit in one table.
fn plain(value: f64) -> String {
    match value {
        value if value >= 100.0 => format!("{value:.0}"),
        value if value >= 10.0 => format!("{value:.1}"),
        value => format!("{value:.2}"),
    }
}

impl Row {
    fn spread(&self, contender: &str) -> Option<(f64, f64, f64)> {
        let figures = self.figures.get(contender)?;
        spread(
            &figures
                .iter()
                .map(|figure| figure.value)
                .collect::<Vec<_>>(),
        )
    }

    fn cell(&self, contender: &str) -> Option<String> {
        let (low, median, high) = self.spread(contender)?;
        let figures = self.figures.get(contender)?;
        let user: Vec<f64> = figures.iter().filter_map(|figure| figure.user).collect();
        let parts = spread(&user).map_or(String::new(), |(_, user, _)| {
            format!(" ({} + {})", plain(user), plain((median - user).max(0.0)))
        });
        Some(format!(
            "{}{parts} [{}–{}]",
            plain(median),
            plain(low),
            plain(high)
        ))
    }
}

impl Report {
    /// A report that uses only the last `rounds` figures of each contender.
    pub fn new(rounds: usize) -> Self {
        Self {
            rounds: rounds.max(1),
            rows: Vec::new(),
        }
    }

    /// Adds a figure for which less is better. `row` is what was measured, and its unit.
    pub fn note(&mut self, row: (&str, &str), contender: &'static str, value: f64) {
        self.put(row, contender, Figure { value, user: None }, false);
    }

    /// Adds a figure for which more is better.
    pub fn note_rate(&mut self, row: (&str, &str), contender: &'static str, value: f64) {
        self.put(row, contender, Figure { value, user: None }, true);
    }

    /// Adds CPU time.
    pub fn note_cpu(
        &mut self,
        row: (&str, &str),
        contender: &'static str,
        (user, system): (f64, f64),
    ) {
        let figure = Figure {
            value: user + system,
            user: Some(user),
        };
        self.put(row, contender, figure, false);
    }

    fn put(
        &mut self,
        (what, unit): (&str, &str),
        contender: &'static str,
        figure: Figure,
        more_is_better: bool,
    ) {
        let mut rows = self.rows.iter();
        let at = rows.position(|row| row.what == what && row.unit == unit);
        let at = at.unwrap_or_else(|| {
            self.rows.push(Row {
                what: what.to_owned(),
                unit: unit.to_owned(),
                more_is_better,
                figures: BTreeMap::new(),
            });
            self.rows.len() - 1
        });
        if let Some(row) = self.rows.get_mut(at) {
            let figures = row.figures.entry(contender).or_default();
            if figures.len() == self.rounds {
                figures.remove(0);
            }
            figures.push(figure);
        }
    }

    /// True if the last three figures of each contender differ by less than a tenth. Looks only at the first row with this name.
    pub fn is_steady(&self, what: &str) -> bool {
        let row = self.rows.iter().find(|row| row.what == what);
        row.is_some_and(|row| {
            row.figures.values().all(|figures| {
                let last = figures.iter().rev().take(3).map(|figure| figure.value);
                let (low, high) = last.fold((f64::MAX, 0.0_f64), |(low, high), value| {
                    (low.min(value), high.max(value))
                });
                high < low * 1.1
            })
        })
    }

    /// True if the last three figures of each contender are at most a twentieth better than the three before. Looks at the same row.
    pub fn is_flat(&self, what: &str) -> bool {
        let row = self.rows.iter().find(|row| row.what == what);
        row.is_some_and(|row| {
            row.figures.values().all(|figures| {
                let values = Vec::from_iter(figures.iter().map(|it| it.value));
                let mut medians = values.rchunks_exact(3).filter_map(spread).map(|it| it.1);
                medians
                    .next()
                    .zip(medians.next())
                    .is_some_and(|(last, before)| match row.more_is_better {
                        true => last <= before * 1.05,
                        false => last >= before * 0.95,
                    })
            })
        })
    }

    /// The geometric mean of a contender's medians in this unit.
    pub fn geometric_mean(&self, unit: &str, contender: &str) -> f64 {
        let rows = self.rows.iter().filter(|row| row.unit == unit);
        let logarithms: Vec<f64> = rows
            .filter_map(|row| Some(row.spread(contender)?.1.ln()))
            .collect();
        (logarithms.iter().sum::<f64>() / logarithms.len() as f64).exp()
    }

    /// A table with only the median of each contender.
    pub fn medians(&self, contenders: &[&'static str]) -> String {
        let (names, columns) = (contenders.join(" | "), "--:|".repeat(contenders.len()));
        let mut table = format!("| what | {names} |\n|---|{columns}\n");
        for row in &self.rows {
            let cell = |contender: &&str| {
                row.spread(contender)
                    .map_or("–".to_owned(), |(_, median, _)| plain(median))
            };
            let cells: Vec<String> = contenders.iter().map(cell).collect();
            table.push_str(&format!(
                "| {}, {} | {} |\n",
                row.what,
                row.unit,
                cells.join(" | ")
            ));
        }
        table
    }

    /// The table: median [lowest–highest] of each contender, and how many times better each is than the last one.
    pub fn table(&self, contenders: &[&'static str]) -> String {
        let Some((reference, ours)) = contenders.split_last() else {
            return String::new();
        };
        let mut table = String::from("| what |");
        for contender in contenders {
            table.push_str(&format!(" {contender} |"));
        }
        for contender in ours {
            table.push_str(&format!(" {contender} is better, times |"));
        }
        table.push_str("\n|---|");
        table.push_str(&"--:|".repeat(contenders.len() + ours.len()));
        table.push('\n');
        for row in &self.rows {
            let (what, unit) = (&row.what, &row.unit);
            table.push_str(&format!("| {what}, {unit} |"));
            for contender in contenders {
                let cell = row.cell(contender).unwrap_or("–".to_owned());
                table.push_str(&format!(" {cell} |"));
            }
            for contender in ours {
                let ratio = match (row.spread(reference), row.spread(contender)) {
                    (Some((_, theirs, _)), Some((_, ours, _))) if ours > 0.0 && theirs > 0.0 => {
                        plain(match row.more_is_better {
                            true => ours / theirs,
                            false => theirs / ours,
                        })
                    }
                    _ => "–".to_owned(),
                };
                table.push_str(&format!(" {ratio} |"));
            }
            table.push('\n');
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::Report;

    #[test]
    fn a_row_has_medians_spreads_and_ratios() {
        let mut report = Report::new(3);
        // The first figure doesn't count.
        for value in [9.0, 2.0, 1.0, 4.0] {
            report.note_cpu(("in", "CPU-s"), "ours", (value / 4.0, value * 0.75));
            report.note(("in", "CPU-s"), "theirs", value * 30.0);
            report.note_rate(("in", "MB/s"), "ours", value * 4.0);
            report.note_rate(("in", "MB/s"), "theirs", value);
        }
        report.note(("idle", "MiB"), "theirs", 7.0);
        let expected = "| what | ours | theirs | ours is better, times |\n|---|--:|--:|--:|\n\
                        | in, CPU-s | 2.00 (0.50 + 1.50) [1.00–4.00] | 60.0 [30.0–120] | 30.0 |\n\
                        | in, MB/s | 8.00 [4.00–16.0] | 2.00 [1.00–4.00] | 4.00 |\n\
                        | idle, MiB | – | 7.00 [7.00–7.00] | – |\n";
        assert_eq!(report.table(&["ours", "theirs"]), expected);
        let expected = "| what | ours |\n|---|--:|\n| in, CPU-s | 2.00 |\n| in, MB/s | 8.00 |\n| idle, MiB | – |\n";
        assert_eq!(report.medians(&["ours"]), expected);
        report.note_rate(("out", "MB/s"), "ours", 2.0);
        assert!((report.geometric_mean("MB/s", "ours") - 4.0).abs() < 1e-9);
    }

    #[test]
    fn a_row_is_steady_if_the_last_three_figures_agree() {
        let mut report = Report::new(5);
        for (value, is_steady) in [(8.0, true), (3.0, false), (2.9, false), (2.8, true)] {
            report.note(("in", "CPU-s"), "ours", 1.0);
            report.note(("in", "CPU-s"), "theirs", value);
            // Only the first row counts.
            report.note_rate(("in", "MB/s"), "theirs", value * value);
            assert_eq!(report.is_steady("in"), is_steady, "{value}");
        }
        assert!(!report.is_steady("out"));
    }

    #[test]
    fn a_row_is_flat_once_it_stops_improving() {
        let mut report = Report::new(6);
        // Neighbours differ by less than a tenth, long before the end.
        let costs = [3.0, 2.8, 2.6, 2.4, 2.2, 2.0, 2.0, 2.1, 2.0, 2.0];
        let flat = costs.map(|cost| {
            report.note(("in", "CPU-s"), "theirs", cost);
            report.is_flat("in")
        });
        assert_eq!(flat.iter().position(|it| *it), Some(9));
    }
}
