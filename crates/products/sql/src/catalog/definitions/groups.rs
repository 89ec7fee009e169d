//! Which views commit together: those with one owner and one `commit.group` that share an input or read each other. Pure.
//!
//! A group is named after its oldest input, so it keeps its id while views come and go. The next version of a view joins the group that it
//! will have after the switch. An `INSERT` commits alone, because others may write its target too.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_jobs::{ExpectedState, Roster};
use mainstem_protocol::{Str, VIEW_GROUP_PREFIX};
use mainstem_syntax::statement::ObjectKind;

use super::next::{Next, Phase};
use super::{Catalog, Definition};

/// The groups of a catalog.
#[derive(Debug, Default)]
pub(crate) struct Grouping {
    /// The id of each job's group.
    pub(crate) ids: BTreeMap<String, Str>,
    /// By the id of the group.
    pub(crate) rosters: BTreeMap<Str, Roster>,
}

/// A job that runs in a group.
struct Member<'a> {
    job: &'a str,
    view: &'a Definition,
    scope: Scope<'a>,
    /// The topic that it writes. For a next version, that isn't the view's own.
    rows: &'a str,
    expected: ExpectedState,
}

impl<'a> Member<'a> {
    fn of(job: &'a str, view: &'a Definition) -> Option<Self> {
        Some(Self {
            job,
            view,
            scope: view.scope(),
            rows: &view.schema.as_ref().filter(|_| view.is_grouped())?.topic,
            expected: ExpectedState::Runs,
        })
    }

    fn of_next(next: &'a Next) -> Option<Self> {
        let built = next
            .built
            .as_ref()
            .filter(|_| next.phase < Phase::Switching)?;
        let view = Self::of(&built.job, &next.definition)?;
        Some(Self {
            // Its job works for the author, if the view has no owner.
            scope: (view.scope.0.or(next.author.as_deref()), view.scope.1),
            rows: &built.rows,
            expected: match (next.ends_together, next.is_drained) {
                (true, _) => ExpectedState::Ends(next.root.1),
                (false, true) => ExpectedState::Stopped,
                (false, false) => ExpectedState::Runs,
            },
            ..view
        })
    }

    /// The view's own topic.
    fn topic(&self) -> &'a str {
        self.view.schema.as_ref().map_or(self.rows, |it| &it.topic)
    }
}

impl Definition {
    pub(crate) fn scope(&self) -> Scope<'_> {
        (
            self.owner.as_deref(),
            self.view().and_then(|it| it.commit_group.as_deref()),
        )
    }

    /// True for a view that runs in a group.
    pub(crate) fn is_grouped(&self) -> bool {
        self.view().is_some_and(|it| !it.is_on_flink)
    }
}

/// The owner of a view, and its `commit.group`. Views that differ in these never share a group.
pub(crate) type Scope<'a> = (Option<&'a str>, Option<&'a str>);

/// A topic as the views of one scope use it.
type Used<'a> = (Scope<'a>, &'a str);

impl Catalog {
    pub(crate) fn grouping(&self) -> Grouping {
        let mut grouping = Grouping::default();
        let mut ages = BTreeMap::new();
        for (_, definition) in self.in_order() {
            if let Some(rows) = &definition.schema {
                ages.entry(&*rows.topic)
                    .or_insert((definition.is_job(), definition.number));
            }
        }
        // Each topic points to an older one of its group.
        let mut older = BTreeMap::<Used<'_>, Used<'_>>::new();
        let members = self.definitions.iter().flat_map(|(name, view)| {
            let next = view.next.as_deref().and_then(Member::of_next);
            Member::of(name, view).into_iter().chain(next)
        });
        let members = Vec::from_iter(members);
        for member in &members {
            for input in member.view.reads.iter().filter_map(|it| self.topic_of(it)) {
                let mut roots =
                    [input, member.topic()].map(|it| oldest(&older, (member.scope, it)));
                roots.sort_by_key(|(_, topic)| (ages.get(topic), *topic));
                if roots[0] != roots[1] {
                    older.insert(roots[1], roots[0]);
                }
            }
        }
        for member in members {
            let id = id(oldest(&older, (member.scope, member.topic())));
            grouping.ids.insert(member.job.to_owned(), id.clone());
            let roster = grouping.rosters.entry(id).or_default();
            roster.insert(member.rows.into(), member.expected);
        }
        grouping
    }

    /// Why a view over these names, or one that it reads, may combine rows from different moments.
    pub(crate) fn inconsistencies(&self, reads: &[String], scope: Scope<'_>) -> BTreeSet<String> {
        let origins = self.origins(reads.iter().cloned());
        let jobs = origins
            .iter()
            .filter_map(|name| Some((name, self.get(name).filter(|it| it.is_job())?)));
        let mut causes = self.mixtures(reads, scope);
        for (name, job) in jobs {
            match job.is_on_flink() {
                true => drop(causes.insert(format!("{name} runs on Flink"))),
                false => causes.extend(self.mixtures(&job.reads, job.scope())),
            }
        }
        causes
    }

    /// The jobs before these inputs that don't commit with their reader. A single input is read at its commit points, whoever writes it.
    fn mixtures(&self, reads: &[String], scope: Scope<'_>) -> BTreeSet<String> {
        let reads = reads.iter().filter(|_| reads.len() > 1).cloned();
        let cause = |name: String| {
            let job = self
                .get(&name)
                .filter(|it| it.is_job() && !it.is_on_flink())?;
            Some(match job.scope() {
                _ if job.kind() == ObjectKind::Insert => {
                    format!("{name} is an INSERT, which commits alone")
                }
                (owner, _) if owner != scope.0 => format!("{name} has another owner"),
                (_, group) if group != scope.1 => format!("{name} has another commit.group"),
                _ => return None,
            })
        };
        self.origins(reads).into_iter().filter_map(cause).collect()
    }
}

fn oldest<'a>(older: &BTreeMap<Used<'a>, Used<'a>>, topic: Used<'a>) -> Used<'a> {
    let chain = std::iter::successors(Some(topic), |it| older.get(it).copied());
    chain.last().unwrap_or(topic)
}

/// No job has such an id, because no topic has a colon. The owner is escaped, because stored formats separate their fields by spaces.
fn id(((owner, group), topic): Used<'_>) -> Str {
    let group = group.map(|it| format!("/{it}")).unwrap_or_default();
    let owner =
        owner.map(|it| format!(":{}", it.escape_default().to_string().replace(' ', "\\x20")));
    Str::from(format!(
        "{VIEW_GROUP_PREFIX}{topic}{group}{}",
        owner.unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use mainstem_rows::schema::TopicSchema;

    use super::*;
    use crate::catalog::definitions::{Details, TopicDetails, ViewDetails};

    /// Each line has a name, a kind or an owner, and the inputs.
    fn catalog(lines: &str) -> Catalog {
        let mut catalog = Catalog::default();
        for line in lines.split(';') {
            let words = Vec::from_iter(line.split_whitespace().map(str::to_owned));
            let definition = Definition {
                schema: Some(TopicSchema {
                    topic: words[0].clone(),
                    ..TopicSchema::of_json(Vec::new())
                }),
                reads: words[2..].to_vec(),
                owner: Some(words[1].clone()).filter(|it| it.starts_with("User")),
                ..Definition::new(match &*words[1] {
                    "source" => Details::Source(TopicDetails::default()),
                    other => Details::View(ViewDetails {
                        commit_group: (other == "heavy").then(|| other.to_owned()),
                        is_on_flink: other == "flink",
                        ..ViewDetails::default()
                    }),
                })
            };
            catalog.push(words[0].clone(), definition);
        }
        catalog
    }

    const VIEWS: &str = "z source; y source; x source; a - z; b - y; c - a b; d - x; e User:ann z; f flink z; g - f; h heavy z; i - a h";

    #[test]
    fn related_views_of_one_owner_share_a_group() {
        let ids = catalog(VIEWS).grouping().ids.into_iter();
        let ids = Vec::from_iter(
            ids.map(|(view, id)| format!("{view} {}", id.trim_start_matches("mainstem.group:"))),
        );
        assert_eq!(
            ids,
            [
                "a z",
                "b z",
                "c z",
                "d x",
                "e z:User:ann",
                "g f",
                "h z/heavy",
                "i z"
            ]
        );
    }

    #[test]
    fn a_view_over_other_groups_is_told_so() {
        for (reads, wanted) in [
            ("c d", ""),
            ("e", ""),
            ("i", "h has another commit.group"),
            ("g", "f runs on Flink"),
            ("a e h", "e has another owner; h has another commit.group"),
        ] {
            let reads = Vec::from_iter(reads.split(' ').map(str::to_owned));
            assert_eq!(
                Vec::from_iter(catalog(VIEWS).inconsistencies(&reads, (None, None))).join("; "),
                wanted
            );
        }
    }
}
