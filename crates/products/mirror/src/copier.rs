//! Copies the partitions of one link that this node leads. Each broker of the source has one connection and one Fetch at a time.
//!
//! Invariant: a partition that fails pauses alone, and a broker that hangs holds up only the partitions that it leads.

mod lane;
mod member;
mod schema_ids;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use mainstem_client::FetchLine;
use mainstem_link::{Cursor, Link, LinkCommand, MirrorPhase, PartitionProgress, ProgressUpdate};
use mainstem_metadata::{MetadataImage, OffsetAndEpoch};
use mainstem_protocol::messages::MetadataResponse;
use tokio::time::{Instant, sleep_until};

use crate::board::Key;
use crate::error::{MirrorError, Side};
use crate::limits::{ITEMS_PER_REQUEST, LOOK, RETRY, ROUTE_AGE_MAX, ROUTING};
use crate::site::Site;
use crate::source::SourceCluster;
use lane::{Lane, Round};
use member::Member;
use schema_ids::{Looked, SchemaIds};

struct Copier {
    site: Rc<Site>,
    name: String,
    link: Link,
    seen: Option<OffsetAndEpoch>,
    members: BTreeMap<Key, Member>,
    source: Option<(SourceCluster, FetchLine)>,
    /// By the source's broker.
    lanes: BTreeMap<i32, Lane>,
    /// When the rate allows the next Fetch.
    affordable: Instant,
    /// When the last lookup of leaders has ended, and the last one that has succeeded. `None` while one is in flight.
    routed: (Option<Instant>, Instant),
    /// When notes were last sent. `None` while they are in flight.
    noted: Option<Instant>,
    schema_ids: SchemaIds,
    pending: FuturesUnordered<LocalBoxFuture<'static, Event>>,
}

enum Event {
    Routed(Result<Box<(SourceCluster, MetadataResponse)>, MirrorError>),
    Fetched(Box<Round>),
    Looked(Looked),
    Noted,
}

pub(crate) fn run(site: Rc<Site>, name: String, link: Link) -> LocalBoxFuture<'static, ()> {
    let (mut changes, now) = (site.options.changes.clone(), Instant::now());
    let mut copier = Copier {
        site,
        name,
        link,
        seen: None,
        members: BTreeMap::new(),
        source: None,
        lanes: BTreeMap::new(),
        affordable: now,
        routed: (Some(now), now),
        noted: Some(now),
        schema_ids: SchemaIds::default(),
        pending: FuturesUnordered::new(),
    };
    Box::pin(async move {
        loop {
            let wakes = copier.step();
            tokio::select! {
                Some(event) = copier.pending.next() => copier.take(event),
                Ok(()) = changes.changed() => {}
                () = sleep_until(wakes) => {}
            }
        }
    })
}

impl Copier {
    /// Starts what is due. Returns when the next thing is.
    fn step(&mut self) -> Instant {
        let (image, now) = (self.site.host().image(), Instant::now());
        if self.seen.replace(image.at) != Some(image.at) {
            self.assign(&image);
        }
        self.send_notes(now);
        if self.link.paused.is_some() || self.members.is_empty() {
            return now + ROUTING;
        }
        self.route(now);
        match now - self.routed.1 < ROUTE_AGE_MAX {
            true => self.fetch(now).min(now + LOOK),
            false => now + LOOK,
        }
    }

    fn assign(&mut self, image: &MetadataImage) {
        self.link.paused = Link::of(image, &self.name).and_then(|it| it.paused);
        let mut old = std::mem::take(&mut self.members);
        for (topic, stored) in Link::topics(image, &self.name) {
            let follows = MirrorPhase::of(image, topic.id).follows();
            for index in (0..).take(topic.partitions.len()).filter(|_| follows) {
                let key = (topic.id, index);
                let Some(led) = self.site.host().lead(topic.id, index) else {
                    continue;
                };
                let progress = PartitionProgress::of(image, topic.id, index);
                let kept = old.remove(&key).filter(|it| it.epoch() == led.epoch());
                if progress.stopped.is_none() {
                    let first = || Cursor::for_first_copy(stored.since_ms);
                    let new = || {
                        Member::new(
                            &self.site,
                            key,
                            (&topic.name, &stored.origin),
                            led,
                            progress.caught_up_ms.map_or_else(first, Cursor::new),
                        )
                    };
                    self.members.insert(key, kept.unwrap_or_else(new));
                }
            }
        }
        if self.link.paused.is_some() {
            self.members.values_mut().for_each(Member::lose_route);
        }
    }

    /// Looks the leaders up: soon if a partition lacks one, and regularly to find topics that were created again.
    fn route(&mut self, now: Instant) {
        let is_needed = || self.members.values().any(|it| it.needs_route(now));
        let age = self.routed.0.map(|it| now - it);
        if !age.is_some_and(|it| it >= ROUTING || (it >= RETRY.0 && is_needed())) {
            return;
        }
        self.routed.0 = None;
        let topics = self
            .members
            .values()
            .map(|it| it.topic.clone())
            .collect::<BTreeSet<_>>();
        let (site, link) = (self.site.clone(), self.link.clone());
        let known = self.source.as_ref().map(|it| it.0.clone());
        let routed = async move {
            let source = match known {
                Some(source) => source,
                None => site.source(&link).await?,
            };
            let layout = source
                .cluster
                .layout(Some(Vec::from_iter(topics)))
                .await
                .at_source()?;
            source.check(&layout).map(|()| Box::new((source, layout)))
        };
        self.pending
            .push(Box::pin(async { Event::Routed(routed.await) }));
    }

    fn on_routed(&mut self, routed: Result<Box<(SourceCluster, MetadataResponse)>, MirrorError>) {
        let now = Instant::now();
        self.routed.0 = Some(now);
        let (source, layout) = match routed {
            Ok(routed) => *routed,
            Err(error) => {
                self.source = None;
                return self
                    .members
                    .values_mut()
                    .for_each(|it| it.fail_at_source(&error));
            }
        };
        self.routed.1 = now;
        let line = source.cluster.fetch_line();
        self.source.get_or_insert((source, line));
        let topics = layout
            .topics
            .iter()
            .filter_map(|it| Some((it.name.as_ref()?, it)))
            .collect::<BTreeMap<_, _>>();
        for member in self.members.values_mut() {
            if let Some(topic) = topics.get(&member.topic) {
                member.take_route(topic);
            }
        }
    }

    /// Sends a Fetch on each lane that is free. Returns when a lane or a partition that waits is ready.
    fn fetch(&mut self, now: Instant) -> Instant {
        let Some((source, line)) = self.source.as_ref().filter(|_| now >= self.affordable) else {
            return self.affordable.max(now + RETRY.0);
        };
        let (mut wakes, mut asked) = (now + LOOK, BTreeMap::<i32, (Vec<_>, Instant)>::new());
        for member in self.members.values_mut().filter(|it| !it.is_busy) {
            let Some(broker) = member.leader() else {
                continue;
            };
            let Some(resumes) = self.lanes.entry(broker).or_default().resumes(now) else {
                continue;
            };
            if resumes > now {
                wakes = wakes.min(resumes);
                continue;
            }
            let (wanted, ends_wait) = asked.entry(broker).or_insert((Vec::new(), now + ROUTING));
            match member.ask(now) {
                Some(ask) => wanted.push(ask),
                None => *ends_wait = member.resumes.min(*ends_wait),
            }
        }
        for (broker, (wanted, ends_wait)) in asked {
            wakes = wakes.min(ends_wait);
            if let Some(lane) = self.lanes.get_mut(&broker).filter(|_| !wanted.is_empty()) {
                let round = lane.begin(
                    (source, line, broker),
                    wanted,
                    ends_wait - now,
                    self.link.settings.rate,
                );
                self.pending
                    .push(Box::pin(async { Event::Fetched(Box::new(round.await)) }));
            }
        }
        wakes
    }

    fn on_fetched(&mut self, mut round: Round) {
        let mut bytes = 0;
        for (wanted, outcome) in std::mem::take(&mut round.outcomes) {
            let member = self.members.get_mut(&wanted.key);
            let Some(member) = member.filter(|it| it.has_sent(&wanted)) else {
                continue;
            };
            member.is_busy = false;
            bytes += outcome.records().map_or(0, |it| it.len());
            if member.leader().is_none() {
                continue;
            }
            let registry = self.source.as_ref().and_then(|it| it.0.registry.as_ref());
            let new_id =
                registry.and_then(|_| self.schema_ids.find_new(&member.topic, outcome.records()?));
            match registry.zip(new_id) {
                Some((registry, id)) => {
                    member.is_busy = true;
                    let looked =
                        schema_ids::look_up(self.site.clone(), registry.clone(), wanted, id);
                    self.pending
                        .push(Box::pin(async { Event::Looked(looked.await) }));
                }
                None => member.take(&wanted, outcome),
            }
        }
        let cost = Duration::from_secs_f64(bytes as f64 / self.link.settings.rate.max(1) as f64);
        self.affordable = self.affordable.max(round.began) + cost;
        self.lanes
            .entry(round.broker)
            .or_default()
            .end(&round, bytes);
    }

    fn send_notes(&mut self, now: Instant) {
        if self.noted.is_none_or(|it| now - it < LOOK) {
            return;
        }
        let notes: Vec<ProgressUpdate> = self
            .members
            .values_mut()
            .filter_map(Member::note)
            .take(ITEMS_PER_REQUEST)
            .collect();
        self.noted = notes.is_empty().then_some(now);
        let (site, name) = (self.site.clone(), self.name.clone());
        let send = async move {
            // A stop is sent again, and the next time replaces a lost one.
            let _ = site.order(&name, LinkCommand::Note(notes)).await;
            Event::Noted
        };
        if self.noted.is_none() {
            self.pending.push(Box::pin(send));
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Routed(routed) => self.on_routed(routed),
            Event::Fetched(round) => self.on_fetched(*round),
            Event::Noted => self.noted = Some(Instant::now()),
            Event::Looked(looked) => {
                let member = self.members.get_mut(&looked.wanted.key);
                let member = member.filter(|it| it.has_sent(&looked.wanted));
                let problem = self.schema_ids.learn(looked);
                if let Some(member) = member {
                    member.is_busy = false;
                    problem.into_iter().for_each(|it| member.fail(&it));
                }
            }
        }
    }
}
