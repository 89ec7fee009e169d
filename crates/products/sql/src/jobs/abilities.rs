//! What a worker may do, so that each job runs where it can: the files of its sinks, and whether it only helps out.

use std::path::{Component, Path};

use mainstem_client::DescribedMember as GroupMember;
use mainstem_jobs::team::{TeamMember, assign, decode};
use mainstem_security::{Files, Site};
use serde::{Deserialize, Serialize};

use crate::catalog::definitions::Definition;

/// Whether a path is written as one of a worker's. This assigns jobs, because the links of other machines are unknown.
///
/// It permits nothing: the worker asks [`Files::permit_path`] before each open. The error names the solution.
pub(crate) fn check_name(files: &Files, path: &Path) -> Result<(), String> {
    let Files::Below(directories) = files else {
        return Ok(());
    };
    let is_plain = path
        .components()
        .all(|part| !matches!(part, Component::ParentDir));
    let is_below = directories
        .iter()
        .any(|directory| path.starts_with(directory));
    if is_plain && is_below {
        return Ok(());
    }
    Err(format!(
        "no worker may use {}; start one that may: mainstem worker --files DIR",
        path.display()
    ))
}

/// What the workers of a cluster know about each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Abilities {
    pub(crate) files: Files,
    /// It runs only what no other worker can, because it ends with somebody's SQL session.
    pub(crate) helps_out: bool,
    /// It runs in a node, so it can check the rights of a job's owner.
    #[serde(default)]
    pub(crate) knows_owners: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_flink: bool,
    #[serde(default, skip_serializing_if = "Site::is_empty")]
    pub(crate) site: Site,
}

impl Abilities {
    pub(crate) fn encode(&self) -> String {
        // Fails for a path that isn't UTF-8. Other workers then expect no files here.
        let Ok(mut value) = serde_json::to_value(self) else {
            return String::new();
        };
        // Without this, a worker of release 0.5 would take this one's views too.
        value["knows_groups"] = true.into();
        value.to_string()
    }

    pub(crate) fn of(worker: &TeamMember) -> Self {
        serde_json::from_str(&worker.abilities).unwrap_or(Self {
            files: Files::Below(Vec::new()),
            helps_out: false,
            knows_owners: false,
            has_flink: false,
            site: Site::default(),
        })
    }

    fn allow(&self, file: Option<&Path>) -> bool {
        file.is_none_or(|file| check_name(&self.files, file).is_ok())
    }
}

/// The places in the team of the workers that suit a job. `ids` are the ids of all workers.
pub(crate) fn suited(team: &[Abilities], ids: &[&str], job: &Definition) -> Vec<usize> {
    let file = job.file();
    let able = |has_files: &dyn Fn(&Abilities) -> bool| -> Vec<usize> {
        let is_able = |one: &Abilities| has_files(one) && (one.knows_owners || job.owner.is_none());
        let is_covered = team.iter().any(|one| !one.helps_out && is_able(one));
        let suits = |one: &Abilities| is_able(one) && !(one.helps_out && is_covered);
        (0..team.len()).filter(|at| suits(&team[*at])).collect()
    };
    let or = |first: Vec<usize>, second| if first.is_empty() { second } else { first };
    if job.is_on_flink() {
        // A worker without Flink only reports that the view waits.
        return or(able(&|one| one.has_flink), able(&|_| true));
    }
    if let Some(home) = &team.iter().find_map(|one| job.home_in(&one.site)) {
        // A worker without the files only reports that the sink waits.
        let at_home = able(&|one| one.allow(file) && one.site.has(home));
        return or(at_home, able(&|one| !one.site.has(home)));
    }
    let allowed = able(&|one| one.allow(file));
    let Some(path) = file.filter(|_| team.iter().any(|one| one.site.is_in_cluster())) else {
        return allowed;
    };
    // Only a node can give the sink a home.
    let is_node = |one: &Abilities| one.allow(file) && one.site.is_in_cluster();
    let is_near = |one: &Abilities| {
        job.sink()
            .and_then(|it| it.near.as_ref())
            .is_some_and(|id| one.site.has_id(id))
    };
    let near = able(&|one| is_node(one) && is_near(one));
    let best = or(near, or(able(&is_node), allowed));
    // The path decides, so that a sink that is created again finds its file.
    let chosen = assign(ids, &[&*path.to_string_lossy()], |at, _| best.contains(&at));
    chosen.into_iter().flatten().collect()
}

/// Whether the cluster lacks a worker for a job: it has none at all, or none that may use this file.
pub(crate) fn is_lacking(members: &[GroupMember], file: Option<&Path>) -> bool {
    let Some(member) = members.first() else {
        return true;
    };
    // Everybody gets the whole team. It's empty while the workers change.
    let team = decode(&member.assignment);
    !team.is_empty() && !team.iter().any(|worker| Abilities::of(worker).allow(file))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Abilities, Definition, Files, Site, check_name, suited};
    use crate::catalog::definitions::{Details, SinkDetails};
    use mainstem_exec::secret::{SecretUrl, check_secret};

    const IDS: [&str; 3] = ["a", "b", "c"];

    fn sink(file: Option<&str>) -> Definition {
        Definition::new(Details::Sink(SinkDetails {
            file: file.map(Into::into),
            ..SinkDetails::default()
        }))
    }

    fn suits(team: &[Abilities], worker: usize, file: Option<&str>, is_owned: bool) -> bool {
        let job = Definition {
            owner: is_owned.then(String::new),
            ..sink(file)
        };
        suited(team, &IDS[..team.len()], &job).contains(&worker)
    }

    #[test]
    fn a_sink_suits_only_the_machine_with_its_files() {
        let node = |name: &str, id: &str| {
            let directories = json!([{"path": "/srv", "id": id}]);
            let site = json!({"node": name, "has_all_files": false, "working_directory": "/", "directories": directories});
            Abilities {
                files: Files::Below(vec!["/srv".into()]),
                helps_out: false,
                knows_owners: true,
                has_flink: false,
                site: serde_json::from_value(site).unwrap(),
            }
        };
        let team = [
            node("node 1", "x"),
            node("node 2", "y"),
            node("node 3", "y"),
        ];
        let mut job = sink(Some("/srv/db"));
        job.sink_mut().unwrap().near = Some("x".to_owned());
        assert_eq!(suited(&team, &IDS, &job), [0]);
        let grown = team.clone().map(|one| Abilities {
            site: one.site.grown_from(Some("node 3".to_owned())),
            ..one
        });
        assert_eq!(suited(&grown, &IDS, &job), [0]);
        assert_eq!(suited(&grown, &IDS, &sink(Some("/srv/db"))), [2]);
        job.sink_mut().unwrap().home = team[1].site.home_of("/srv/db".as_ref());
        assert_eq!(suited(&team, &IDS, &job), [1, 2]);
        assert_eq!(suited(&team[..1], &IDS[..1], &job), [0], "to report");
    }

    #[test]
    fn other_machines_choose_no_path() {
        let files = Files::Below(vec!["/srv/lake".into()]);
        let allowed = |path: &str| check_name(&files, path.as_ref()).is_ok();
        assert!(allowed("/srv/lake/orders"));
        assert!(!allowed("/etc/cron.d/x"));
        assert!(!allowed("/srv/lake/../../etc/passwd"));
        assert!(!allowed("/srv/lakes"));
        assert!(check_name(&Files::Anywhere, "/etc/x".as_ref()).is_ok());
    }

    #[test]
    fn a_session_runs_only_what_no_other_worker_can() {
        let may = |directory: &str, helps_out| Abilities {
            files: Files::Below(vec![directory.into()]),
            helps_out,
            knows_owners: false,
            has_flink: false,
            site: Site::default(),
        };
        let team = [may("/srv", false), may("/home/ada", true)];
        let owners = |file| [0, 1].map(|worker| suits(&team, worker, file, false));
        assert_eq!(owners(None), [true, false]);
        assert_eq!(owners(Some("/srv/lake")), [true, false]);
        assert_eq!(owners(Some("/home/ada/live.db")), [false, true]);
        assert_eq!(owners(Some("/etc/x")), [false, false]);
        assert!(suits(&team[1..], 0, None, false), "if it's the only one");
    }

    #[test]
    fn only_a_node_runs_a_job_with_an_owner() {
        let team = [false, true].map(|knows_owners| Abilities {
            files: Files::Anywhere,
            helps_out: false,
            knows_owners,
            has_flink: false,
            site: Site::default(),
        });
        let able = |is_owned| [0, 1].map(|worker| suits(&team, worker, None, is_owned));
        assert_eq!(able(false), [true, true]);
        assert_eq!(able(true), [false, true]);
    }

    #[test]
    fn workers_tell_each_other_what_they_can_do() {
        for files in [Files::Below(vec!["/srv".into()]), Files::Anywhere] {
            let abilities = Abilities {
                knows_owners: true,
                has_flink: false,
                site: Site::of_node("node 1", &Files::Anywhere),
                files,
                helps_out: true,
            };
            let worker = mainstem_jobs::team::TeamMember::new(
                "a".to_owned(),
                "a".to_owned(),
                abilities.encode(),
            );
            assert_eq!(Abilities::of(&worker), abilities);
        }
    }

    #[test]
    fn other_machines_read_no_secret_that_isnt_meant_for_them() {
        let check = |files: &Files, reference: &str| {
            let url = SecretUrl::parse(reference).expect("valid");
            let mut checked = url.references().map(|secret| check_secret(files, secret));
            checked.next().expect("a reference")
        };
        let files = Files::Below(vec!["/srv/lake".into()]);
        for allowed in ["${env:MAINSTEM_DB}", "${file:/srv/lake/password}"] {
            assert_eq!(check(&files, allowed), Ok(()));
        }
        for (refused, wanted) in [
            (
                "${env:AWS_SECRET_ACCESS_KEY}",
                "others can create sinks here, too, so ${env:AWS_SECRET_ACCESS_KEY} needs a name that starts with MAINSTEM_",
            ),
            (
                "${file:/etc/shadow}",
                "this worker can't read ${file:/etc/shadow}; allow it with --files DIR when you start it",
            ),
        ] {
            assert_eq!(check(&files, refused), Err(wanted.to_owned()));
            assert_eq!(check(&Files::Anywhere, refused), Ok(()));
        }
    }
}
