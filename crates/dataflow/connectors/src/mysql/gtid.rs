//! Global transaction ids. They name a position on every server of a replication group, so the connector can follow a failover.

use std::collections::BTreeMap;
use std::fmt;

use uuid::Uuid;

use super::error::Loss;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gtid {
    Mysql {
        origin: Origin,
        number: u64,
    },
    Mariadb {
        domain: u32,
        server: u32,
        number: u64,
    },
}

/// The server that first committed a transaction, and a tag that is usually empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    pub server: Uuid,
    pub tag: String,
}

/// The transactions before a position. A server fills only one of the two maps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GtidSet {
    /// MySQL: the last number of each range, by its first. Ranges never touch.
    ranges: BTreeMap<Origin, BTreeMap<u64, u64>>,
    /// MariaDB: the server and the number of the last transaction of each domain.
    domains: BTreeMap<u32, (u32, u64)>,
}

impl GtidSet {
    /// Reads `uuid:1-5:7:tag:1,uuid:3` or `0-1-100,2-1-7`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut set = Self::default();
        for item in text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
        {
            let Some((server, parts)) = item.split_once(':') else {
                let (domain, rest) = item.split_once('-')?;
                let (server, number) = rest.split_once('-')?;
                let last = (server.parse().ok()?, number.parse().ok()?);
                set.domains.insert(domain.parse().ok()?, last);
                continue;
            };
            let mut origin = Origin {
                server: server.parse().ok()?,
                tag: String::new(),
            };
            for part in parts.split(':') {
                if part.starts_with(|first: char| first.is_ascii_digit()) {
                    let (first, last) = part.split_once('-').unwrap_or((part, part));
                    let range = (first.parse().ok()?, last.parse().ok()?);
                    (1 <= range.0 && range.0 <= range.1 && range.1 < u64::MAX).then_some(())?;
                    set.insert(&origin, range);
                } else if !part.is_empty()
                    && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
                {
                    origin.tag = part.to_owned();
                } else {
                    return None;
                }
            }
        }
        Some(set)
    }

    pub fn add(&mut self, gtid: &Gtid) {
        match gtid {
            Gtid::Mysql { origin, number } => self.insert(origin, (*number, *number)),
            Gtid::Mariadb {
                domain,
                server,
                number,
            } => {
                self.domains.insert(*domain, (*server, *number));
            }
        }
    }

    /// True if this position is at or after the other. MariaDB's numbers are comparable only if one server wrote both.
    pub fn covers(&self, other: &Self) -> bool {
        let has_range = |origin, first, last| {
            let before = self
                .ranges
                .get(origin)
                .and_then(|ours| ours.range(..=first).next_back());
            before.is_some_and(|(_, end)| *end >= last)
        };
        let has_ranges = other.ranges.iter().all(|(origin, ranges)| {
            ranges
                .iter()
                .all(|(first, last)| has_range(origin, *first, *last))
        });
        has_ranges
            && other.domains.iter().all(|(domain, theirs)| {
                let ours = self.domains.get(domain);
                ours.is_some_and(|ours| ours.0 == theirs.0 && ours.1 >= theirs.1)
            })
    }

    /// What a server lacks of these transactions. It has `known`, and `identity` is its id or UUID.
    ///
    /// A replica may still get those of other servers. If it lacks its own, it was reset, and new ones would only repeat their numbers.
    pub fn loss(&self, known: &[Self], identity: &str) -> Option<Loss> {
        let source = |item: &str| {
            let parts = item.split_once(':').or(item.rsplit_once('-'));
            parts.map(|(source, _)| source.to_owned())
        };
        let is_known = |item: &String| {
            Self::parse(item).is_some_and(|needed| known.iter().any(|set| set.covers(&needed)))
        };
        let lacking = self.items().filter(|item| !is_known(item));
        let sources = Vec::from_iter(lacking.filter_map(|item| source(&item)));
        let is_own = |name: &String| {
            name == identity || name.split_once('-').is_some_and(|(_, id)| id == identity)
        };
        if sources.iter().any(is_own) {
            return Some(Loss::Behind);
        }
        let all = known.iter().flat_map(Self::items);
        let progress = all.filter(|item| source(item).is_some_and(|it| sources.contains(&it)));
        (!sources.is_empty()).then(|| Loss::Lagging(Vec::from_iter(progress).join(",")))
    }

    /// One text for each origin or domain.
    pub fn items(&self) -> impl Iterator<Item = String> {
        let origins = self.ranges.iter().map(|(origin, ranges)| {
            let ranges = ranges
                .iter()
                .map(|(first, last)| format!(":{first}-{last}"));
            format!("{origin}{}", String::from_iter(ranges))
        });
        let domains = self.domains.iter();
        origins.chain(domains.map(|(&domain, &(server, number))| {
            Gtid::Mariadb {
                domain,
                server,
                number,
            }
            .to_string()
        }))
    }

    fn insert(&mut self, origin: &Origin, (mut first, mut last): (u64, u64)) {
        let ranges = self.ranges.entry(origin.clone()).or_default();
        while let Some((&from, &to)) = ranges.range(..=last.saturating_add(1)).next_back()
            && to.saturating_add(1) >= first
        {
            ranges.remove(&from);
            (first, last) = (first.min(from), last.max(to));
        }
        ranges.insert(first, last);
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        match self.tag.as_str() {
            "" => self.server.fmt(out),
            tag => write!(out, "{}:{tag}", self.server),
        }
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Mysql { origin, number } => write!(out, "{origin}:{number}"),
            Self::Mariadb {
                domain,
                server,
                number,
            } => write!(out, "{domain}-{server}-{number}"),
        }
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(&Vec::from_iter(self.items()).join(","))
    }
}
