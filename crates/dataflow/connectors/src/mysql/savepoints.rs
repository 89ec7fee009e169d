//! Finds the savepoint that a `ROLLBACK TO` names.
//!
//! The server logs each name as it was typed, in the quotes of the session. It compares them without case and accents, by a table that we lack.

/// The savepoints of a transaction, each with the number of steps before it.
#[derive(Default)]
pub struct Savepoints(Vec<(Vec<char>, usize)>);

pub struct Found {
    pub steps: usize,
    /// False if the server may have chosen another savepoint.
    pub is_certain: bool,
}

impl Savepoints {
    pub fn add(&mut self, name: &[u8], steps: usize) {
        self.0.push((letters(name), steps));
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn find(&self, name: &[u8]) -> Found {
        let name = letters(name);
        let may_match =
            |(one, other): (&char, &char)| one == other || !one.is_ascii() || !other.is_ascii();
        let mut candidates = self.0.iter().rev().filter(|(other, _)| {
            other.len() == name.len() && other.iter().zip(&name).all(may_match)
        });
        let newest = candidates.clone().next();
        let chosen = candidates.find(|(other, _)| *other == name).or(newest);
        Found {
            // A savepoint before the first change isn't logged.
            steps: chosen.map_or(0, |(_, steps)| *steps),
            is_certain: newest.is_none_or(|(other, _)| *other == name),
        }
    }
}

/// One lower-case letter for each of the name, without its quotes.
fn letters(name: &[u8]) -> Vec<char> {
    let name = String::from_utf8_lossy(name);
    let unquoted = ["`", "\""].into_iter().find_map(|quote| {
        let inner = name.strip_prefix(quote)?.strip_suffix(quote)?;
        Some(inner.replace(&quote.repeat(2), quote))
    });
    let name = unquoted.as_deref().unwrap_or(&name).chars();
    name.filter_map(|letter| letter.to_lowercase().next())
        .collect()
}
