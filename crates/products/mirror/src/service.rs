//! Starts and ends the tasks of each link on a node. Without links, it wakes only when the metadata changes.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use mainstem_link::status::LinkStatus;
use mainstem_link::{Link, LinkHost};
use mainstem_protocol::Str;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::timeout;

use crate::board::Board;
use crate::limits::LOOK;
use crate::site::{MirrorOptions, Site};
use crate::{copier, reconciler, sealer};

/// The mirrors of one node.
#[derive(Clone)]
pub struct Mirrors {
    /// It must not keep a stopped node's directory locked.
    host: std::sync::Weak<dyn LinkHost>,
    board: Arc<Board>,
}

/// Dropping it ends the tasks.
struct Running {
    link: Link,
    copying: JoinSet<()>,
    reconciler: Option<JoinSet<()>>,
}

impl Mirrors {
    /// From now on the node reports on its links.
    pub fn new(host: &Arc<dyn LinkHost>) -> Self {
        let mirrors = Self {
            host: Arc::downgrade(host),
            board: Arc::default(),
        };
        let reporting = mirrors.clone();
        host.report_with(Box::new(move || LinkStatus::to_json(&reporting.report())));
        mirrors
    }

    /// What this node knows.
    pub fn report(&self) -> Vec<LinkStatus> {
        let image = self.host.upgrade().map(|it| it.image());
        image.map(|it| self.board.report(&it)).unwrap_or_default()
    }

    /// Runs until it is dropped. Appends block its thread, so it needs one of its own.
    pub fn run(&self, options: MirrorOptions) -> LocalBoxFuture<'static, ()> {
        let site = Rc::new(Site::new(options, self.board.clone()));
        Box::pin(async { LocalSet::new().run_until(supervise(site)).await })
    }
}

async fn supervise(site: Rc<Site>) {
    let (mut running, mut changes) = (
        BTreeMap::<Str, Running>::new(),
        site.options.changes.clone(),
    );
    let mut seen = None;
    loop {
        let image = site.host().image();
        if seen.replace(image.at) != Some(image.at) {
            let links = Link::names(&image)
                .filter_map(|name| Some((name.clone(), Link::of(&image, name)?)));
            let links = links.collect::<BTreeMap<_, _>>();
            let is_same = |old: &Link, new: &Link| {
                (&old.settings, &old.source_id) == (&new.settings, &new.source_id)
            };
            for (_, mut old) in running.extract_if(.., |name, it| {
                !links.get(name).is_some_and(|new| is_same(&it.link, new))
            }) {
                old.stop().await;
            }
            for (name, link) in links {
                running
                    .entry(name.clone())
                    .or_insert_with(|| Running::start(&site, &name, link));
            }
        }
        for (name, it) in &mut running {
            it.keep(&site, name).await;
        }
        let changed = match running.is_empty() {
            true => Ok(changes.changed().await),
            false => timeout(LOOK, changes.changed()).await,
        };
        if let Ok(Err(_)) = changed {
            return;
        }
    }
}

impl Running {
    fn start(site: &Rc<Site>, name: &Str, link: Link) -> Self {
        let mut copying = JoinSet::new();
        if !site.options.only_seals {
            copying.spawn_local(copier::run(site.clone(), name.to_string(), link.clone()));
        }
        copying.spawn_local(sealer::run(site.clone(), name.to_string()));
        Self {
            link,
            copying,
            reconciler: None,
        }
    }

    /// Runs the reconciler while this node has the active controller, and starts again after a panic.
    async fn keep(&mut self, site: &Rc<Site>, name: &Str) {
        let has_ended = |tasks: &mut JoinSet<()>| tasks.try_join_next().is_some();
        if has_ended(&mut self.copying) || self.reconciler.as_mut().is_some_and(has_ended) {
            self.stop().await;
            *self = Self::start(site, name, self.link.clone());
        }
        if site.host().is_controller() && !site.options.only_seals {
            self.reconciler.get_or_insert_with(|| {
                let mut task = JoinSet::new();
                task.spawn_local(reconciler::run(site.clone(), name.to_string()));
                task
            });
        } else if let Some(mut reconciler) = self.reconciler.take() {
            reconciler.shutdown().await;
        }
    }

    /// A task clears its part of the board when it ends. So its successor must start after that.
    async fn stop(&mut self) {
        for tasks in self.reconciler.iter_mut().chain([&mut self.copying]) {
            tasks.shutdown().await;
        }
    }
}
