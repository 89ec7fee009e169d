//! Finds the examples of a page, and compares what they print with what the page shows.
//!
//! A `sh` or `sql` block is an example. If the next block is `text`, it is the example's output. There, `...` stands for any text in a line, and
//! a line with nothing else for any lines. A block with `skip` after its language isn't run.
//!
//! A table of refused queries has examples, too: each query with its error and hint.

use std::ops::Range;

/// Where an example is pasted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    Sh,
    Sql,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Example {
    pub(super) language: Language,
    pub(super) text: String,
    /// `None` if the page doesn't show it.
    pub(super) output: Option<Output>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Output {
    pub(super) lines: Vec<String>,
    /// The lines of the page that `UPDATE=1` replaces.
    pub(super) place: Option<Range<usize>>,
}

const REFUSED: &str = "| refused | because | instead |";

/// Returns the examples of a page, and the number of skipped ones.
pub(super) fn examples(page: &str) -> (Vec<Example>, usize) {
    let (mut examples, mut skipped) = (Vec::<Example>::new(), 0);
    let lines: Vec<&str> = page.lines().collect();
    let fences = (0..lines.len()).filter(|at| lines[*at].starts_with("```"));
    let fences: Vec<usize> = fences.collect();
    // Whether a `text` block would show the output of the last example.
    let mut is_fresh = false;
    for fence in fences.chunks(2) {
        let [begin, end] = *fence else {
            panic!("a block has no end");
        };
        let body = begin + 1..end;
        let text: String = lines[body.clone()]
            .iter()
            .flat_map(|line| [line, "\n"])
            .collect();
        let example = |language| Example {
            language,
            text: text.clone(),
            output: None,
        };
        let opening = &lines[begin][3..];
        match opening {
            "sh" => examples.push(example(Language::Sh)),
            "sql" => examples.push(example(Language::Sql)),
            "text" if is_fresh => {
                let last = examples.last_mut().expect("a fresh example exists");
                last.output = Some(Output {
                    lines: text.lines().map(str::to_owned).collect(),
                    place: Some(body),
                });
            }
            _ if opening.ends_with(" skip") => skipped += 1,
            _ => panic!("line {}: mark this block as \"skip\"", begin + 1),
        }
        is_fresh = ["sh", "sql"].contains(&opening);
    }
    examples.extend(refusals(&lines));
    (examples, skipped)
}

/// The rows of the tables of refused queries. They need what the other examples of the page create.
fn refusals(lines: &[&str]) -> Vec<Example> {
    let tables = (0..lines.len()).filter(|at| lines[*at] == REFUSED);
    let rows = tables.flat_map(|at| lines[at + 2..].iter().take_while(|line| !line.is_empty()));
    let example = |row: &&str| {
        let cells: Vec<&str> = row.split(" | ").collect();
        let [query, error, hint] = cells[..] else {
            panic!("{row} needs three cells");
        };
        let query = query.trim_matches(['|', ' ', '`']);
        let (error, hint) = (format!("error: {error}"), hint.trim_end_matches(" |"));
        Example {
            language: Language::Sql,
            text: format!("EXPLAIN {query};\n"),
            output: Some(Output {
                lines: vec![error, "...".to_owned(), format!("  {hint}")],
                place: None,
            }),
        }
    };
    rows.map(example).collect()
}

/// Whether the page shows this output.
pub(super) fn matches(shown: &[String], printed: &[&str]) -> bool {
    let Some((line, shown)) = shown.split_first() else {
        return printed.is_empty();
    };
    if *line == "..." {
        return (0..=printed.len()).any(|at| matches(shown, &printed[at..]));
    }
    let printed = printed.split_first();
    printed.is_some_and(|(first, printed)| fits(line, first) && matches(shown, printed))
}

fn fits(pattern: &str, line: &str) -> bool {
    match pattern.split_once("...") {
        None => pattern == line,
        Some((before, after)) => line.strip_prefix(before).is_some_and(|rest| {
            let mut ends = rest.char_indices().map(|(at, _)| at).chain([rest.len()]);
            ends.any(|at| fits(after, &rest[at..]))
        }),
    }
}

/// The page with other outputs.
pub(super) fn with_outputs(page: &str, mut outputs: Vec<(Range<usize>, String)>) -> String {
    let mut lines: Vec<&str> = page.lines().collect();
    outputs.sort_by_key(|(place, _)| place.start);
    for (place, output) in outputs.iter().rev() {
        lines.splice(place.clone(), output.lines());
    }
    lines.join("\n") + "\n"
}

#[test]
fn an_example_is_a_block_with_its_output() {
    let page = "```sh\na\nb\n```\n\n```text\n1\n2\n```\n```sql\nc\n```\n```toml skip\nd\n```\n
| refused | because | instead |\n|---|---|---|\n| `SELECT 1` | it's bad | try 2 |\n";
    let (found, skipped) = examples(page);
    let output = |lines: &[&str], place| {
        let lines = lines.iter().copied().map(str::to_owned).collect();
        Some(Output { lines, place })
    };
    let example = |language, text: &str, output| Example {
        language,
        text: text.to_owned(),
        output,
    };
    let refusal = output(&["error: it's bad", "...", "  try 2"], None);
    let expected = [
        example(Language::Sh, "a\nb\n", output(&["1", "2"], Some(6..8))),
        example(Language::Sql, "c\n", None),
        example(Language::Sql, "EXPLAIN SELECT 1;\n", refusal),
    ];
    assert_eq!((&found[..], skipped), (&expected[..], 1));
    let updated = with_outputs(page, vec![(6..8, "3\n".to_owned())]);
    assert_eq!(updated, page.replace("1\n2\n", "3\n"));
}

#[test]
fn dots_stand_for_any_text() {
    let check = |shown: &str, printed: &str, expected: bool| {
        let lines: Vec<String> = shown.lines().map(str::to_owned).collect();
        let printed: Vec<&str> = printed.lines().collect();
        assert_eq!(matches(&lines, &printed), expected, "{shown}");
    };
    check("took ... ms", "took 5 ms", true);
    check("took ... ms", "took 5 s", false);
    check("a ... b ... c", "a 1 b b 2 c", true);
    check("a\n...\nd", "a\nb\nc\nd", true);
    check("a\n...\nd", "a\nd", true);
    check("a\n...\nd", "a\nb", false);
    check("a", "a\nb", false);
}
