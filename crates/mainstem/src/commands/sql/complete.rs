//! Completes names in the shell. The editor's thread asks for them at each Tab, so they are never stale.

use std::collections::BTreeSet;

use mainstem_sql::identifier;
use rustyline::Context;
use tokio::sync::{mpsc, oneshot};

use super::runner::Runner;

const KEYWORDS: &str = "AND AS BETWEEN BY CAST CHANGES CREATE CROSS DELETE DESC DESCRIBE DISTINCT DROP EMIT EXPLAIN FROM GROUP HAVING INSERT \
    INTERVAL INTO JOBS JOIN KEY LEFT LIMIT MATERIALIZED NULL ORDER PAUSE PRIMARY REPLACE RESTART RESUME SELECT SHOW SINK SOURCE TABLE TABLES \
    TOPICS UNION UPDATE UNNEST VALUES VIEW WATERMARK WHERE WITH";
/// No column or keyword follows these words.
const BEFORE_TABLES: [&str; 8] = [
    "from", "join", "into", "describe", "\\d", "pause", "resume", "restart",
];

/// A line, the cursor's byte in it, and where the completions go.
pub(super) type Request = (String, usize, oneshot::Sender<Completions>);
/// The byte at which the word starts, and what can replace it.
type Completions = (usize, Vec<String>);

pub(super) struct Completer(pub(super) mpsc::Sender<Request>);

impl rustyline::completion::Completer for Completer {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<Completions> {
        let (reply, found) = oneshot::channel();
        // A request that fails drops its reply.
        drop(self.0.blocking_send((line.to_owned(), cursor, reply)));
        Ok(found.blocking_recv().unwrap_or((cursor, Vec::new())))
    }
}

impl rustyline::hint::Hinter for Completer {
    type Hint = String;
}

impl rustyline::highlight::Highlighter for Completer {}
impl rustyline::validate::Validator for Completer {}
impl rustyline::Helper for Completer {}

/// Offers tables, topics and jobs, the columns of those that the statement names, and keywords. `earlier` has its lines before this one.
pub(super) async fn completions(
    runner: &mut impl Runner,
    earlier: &str,
    (line, cursor): (&str, usize),
) -> Completions {
    let head = &line[..cursor];
    let last_word = head.trim_end_matches(|it: char| is_in_word(it) || "-.\"".contains(it));
    let previous = earlier
        .split_whitespace()
        .chain(last_word.split_whitespace())
        .next_back();
    let wants_table = previous.is_some_and(|word| BEFORE_TABLES.contains(&&*word.to_lowercase()));
    let start = match head.rfind('"') {
        Some(quote) if head.matches('"').count() % 2 == 1 => quote,
        _ if wants_table => last_word.len(),
        _ => head.trim_end_matches(is_in_word).len(),
    };
    let mut names = BTreeSet::new();
    for listing in ["SHOW TABLES", "SHOW TOPICS", "SHOW JOBS"] {
        names.extend(runner.names(listing).await);
    }
    let statement = format!("{earlier}{line}").to_lowercase();
    for table in names.clone() {
        let mut words = statement
            .split(|it| !is_in_word(it))
            .chain(statement.split('"'));
        if !wants_table && words.any(|word| word == table.to_lowercase()) {
            names.extend(
                runner
                    .names(&format!("DESCRIBE {}", identifier(&table)))
                    .await,
            );
        }
    }
    let typed = head[start..].trim_start_matches('"').to_lowercase();
    let fits = |name: &str| name.to_lowercase().starts_with(&typed);
    // Other users choose names, and the editor prints them as they are.
    names.retain(|name| fits(name) && mainstem_terminal::streams::printable(name) == *name);
    let mut found: Vec<String> = names.iter().map(|name| identifier(name)).collect();
    if found.is_empty() && !wants_table {
        found.extend(
            KEYWORDS
                .split(' ')
                .filter(|word| fits(word))
                .map(str::to_owned),
        );
    }
    (start, found)
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

#[cfg(test)]
mod tests {
    use super::super::runner::Question;
    use super::{Runner, completions};
    use crate::cli::Global;
    use crate::failure::Failure;

    struct Shop;

    impl Runner for Shop {
        async fn execute(&mut self, _: &Global, _: &str) -> Result<Option<Question>, Failure> {
            panic!("completion only lists");
        }

        async fn names(&mut self, statement: &str) -> Vec<String> {
            let names = match statement {
                "SHOW TABLES" => "orders,or\u{1b}[2J",
                "SHOW TOPICS" => "orders,my-events.v1",
                "DESCRIBE orders" => "origin,Größe cm",
                _ => "",
            };
            names.split_terminator(',').map(str::to_owned).collect()
        }
    }

    #[tokio::test]
    async fn a_word_is_completed_with_what_can_stand_there() {
        for (earlier, line, wanted) in [
            ("", "sel|", "SELECT"),
            ("", "SELECT * FROM OR|", "SELECT * FROM orders"),
            ("", "\\d my-e|", "\\d \"my-events.v1\""),
            ("", "SELECT o.ori| FROM orders o", "SELECT o.origin"),
            ("", "SELECT ori|", ""),
            (
                "SELECT 1 FROM orders\n",
                "WHERE \"Größe c|",
                "WHERE \"Größe cm\"",
            ),
        ] {
            let (cursor, line) = (line.find('|').unwrap(), line.replace('|', ""));
            let (start, found) = completions(&mut Shop, earlier, (&line, cursor)).await;
            let found = found.iter().map(|word| line[..start].to_owned() + word);
            assert_eq!(found.collect::<String>(), wanted, "{line}");
        }
    }
}
