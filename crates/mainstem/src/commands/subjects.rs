//! Finds what a name stands for, for the commands that take a connector, sink, view, topic or pipeline alike.

use mainstem_monitor::connect::ConnectClient;
use mainstem_monitor::model::{Claim, Connector, Job, Part, Topic};
use mainstem_monitor::{Collector, MonitorOptions, Snapshot};
use mainstem_stdx::nearest;
use reqwest::Method;

use super::discovery;
use crate::cli::Global;
use crate::cli::reconcile::SubjectOptions;
use crate::failure::Failure;
use crate::profile::http::Service;

/// Everything that has the name, and the members of the pipeline that has it.
pub(super) struct Subjects {
    name: String,
    /// The options that lead to their cluster. A console may have named it.
    pub(super) global: Global,
    pub(super) snapshot: Snapshot,
    pub(super) connect: ConnectClient,
    /// The kinds of things that couldn't be listed, and why.
    pub(super) unseen: Vec<String>,
}

impl Subjects {
    pub(super) async fn find(global: &Global, options: &SubjectOptions) -> Result<Self, Failure> {
        let option = options.connect_url.as_deref();
        let global = &discovery::learn(global, &[(Service::Connect, option)]).await;
        let mut http = global.profile.http();
        let (is_named, url) = (
            http.chosen(Service::Connect, option).is_some(),
            http.url(Service::Connect, option),
        );
        let connect = ConnectClient::secured(&url, global.timeout, &http.security)?;
        // Any program may listen at the default address.
        let has_connect = is_named || {
            let id = super::connect(global).await?.describe().await?.id;
            let greeting = connect.call(Method::GET, &[], "", None).await;
            greeting.is_ok_and(|it| it["kafka_cluster_id"] == id)
        };
        let sources = MonitorOptions {
            cluster: global.cluster_options()?,
            connect_url: has_connect.then_some(url),
            http: http.security,
            ..MonitorOptions::default()
        };
        let snapshot = Collector::connect(&sources).await?.collect().await?;
        let unseen = [Part::Jobs, Part::Connectors]
            .into_iter()
            .filter_map(|part| {
                let unknown = (part == Part::Connectors && !has_connect)
                    .then_some("their address is unknown; add --connect-url");
                Some(format!(
                    "the {} can't be listed: {}",
                    part.name(),
                    snapshot.failure(part).or(unknown)?
                ))
            });
        let mut unseen = Vec::from_iter(unseen);
        if super::status::is_restricted(global).await? {
            unseen.push("only admins see views, sinks and pipelines here; operators redrive them in the console".to_owned());
        }
        let found = Self {
            name: options.name.clone(),
            global: global.clone(),
            unseen,
            snapshot,
            connect,
        };
        found.check()?;
        Ok(found)
    }

    fn check(&self) -> Result<(), Failure> {
        let Snapshot {
            jobs,
            connectors,
            topics,
            applied,
            mirrors,
            ..
        } = &self.snapshot;
        let names = jobs
            .iter()
            .map(|it| &it.name)
            .chain(connectors.iter().map(|it| &it.name));
        let names = names
            .chain(topics.iter().map(|it| &it.name))
            .chain(applied.iter().map(|it| &it.name))
            .chain(mirrors.iter().map(|it| &it.name));
        let (name, names) = (&self.name, Vec::from_iter(names.map(String::as_str)));
        if names.contains(&name.as_str()) {
            return Ok(());
        }
        let near = nearest(name, names).map(|near| format!("did you mean \"{near}\"?"));
        let hints = self
            .unseen
            .iter()
            .cloned()
            .chain(near)
            .reduce(|all, next| format!("{all}   ·   {next}"));
        Err(Failure::usage(
            format!("there is no connector, sink, view, topic or pipeline \"{name}\""),
            hints.unwrap_or_else(|| "list them: mainstem status".to_owned()),
        ))
    }

    /// What the pipeline of this name has.
    pub(super) fn claims(&self) -> impl Iterator<Item = &Claim> {
        let pipelines = self
            .snapshot
            .applied
            .iter()
            .filter(|it| it.name == self.name);
        pipelines.flat_map(|it| &it.claims)
    }

    fn includes(&self, kind: &str, name: &str) -> bool {
        name == self.name || self.claims().any(|it| it.kind == kind && it.name == name)
    }

    pub(super) fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.snapshot
            .jobs
            .iter()
            .filter(|it| self.includes("definition", &it.name))
    }

    /// With those that keep the table of a topic.
    pub(super) fn connectors(&self) -> impl Iterator<Item = &Connector> {
        self.snapshot.connectors.iter().filter(|it| {
            let topic = it.name.strip_prefix("table-");
            self.includes("connector", &it.name)
                || topic.is_some_and(|topic| self.includes("topic", topic))
        })
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.snapshot
            .topics
            .iter()
            .filter(|it| self.includes("topic", &it.name))
    }
}
