//! Drives a few quorums by hand, one situation at a time. The crate `sim` tries random ones.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod controller;
mod members;
mod requests;
mod store;

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, mpsc};

use bytes::Bytes;
use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{
    Heartbeat, Registration, SessionTicks, cluster_records, registration_request,
};
use mainstem_protocol::frame::{decode_response_header, encode_request};
use mainstem_protocol::messages::{
    BrokerHeartbeatRequest, BrokerRegistrationRequest, ConfigRecord, MetadataRecord,
};
use mainstem_protocol::{Decoder, ErrorCode, Message, Request, Uuid};
use mainstem_quorum::{
    ClusterBootstrap, Quorum, QuorumEffect, QuorumError, QuorumInput, QuorumMember, QuorumOptions,
    QuorumStore, Write,
};
use mainstem_storage::disk::{Disk, MemDisk};

const DATA: &str = "/data";
const CLUSTER: &str = "test";
const SESSIONS: SessionTicks = SessionTicks {
    session: 30,
    after_close: 6,
    before_preferred: Some(200),
    for_evidence: 200,
};

type Outcome = mpsc::Receiver<Result<(), ErrorCode>>;

struct Node {
    quorum_member: QuorumMember,
    disk: MemDisk,
    store: QuorumStore,
    quorum: Quorum,
    writes: VecDeque<Write>,
    /// It neither sends nor receives messages.
    is_cut: bool,
    /// Its writes don't finish.
    is_stuck: bool,
    fault: Option<QuorumError>,
}

/// Node `n` is at position `n` and has the node id `n + 1`. Messages and writes take no time.
struct Cluster {
    nodes: Vec<Node>,
    /// The effects for clients.
    answers: Vec<QuorumEffect>,
}

fn quorum_member(position: usize, disk: u8) -> QuorumMember {
    let mut directory = [disk; 16];
    directory[0] = 1 + u8::try_from(position).unwrap();
    QuorumMember {
        node_id: directory[0].into(),
        directory: Uuid(directory),
        address: format!("host:{position}"),
    }
}

fn new_disk() -> MemDisk {
    let disk = MemDisk::new();
    disk.create_dir(Path::new(DATA)).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

fn shared(disk: &MemDisk) -> Arc<dyn Disk> {
    Arc::new(disk.clone())
}

fn founding(count: usize) -> ClusterBootstrap {
    ClusterBootstrap {
        cluster_id: CLUSTER.to_owned(),
        founder: quorum_member(0, 0).directory,
        quorum_members: (0..count)
            .map(|position| quorum_member(position, 0))
            .collect(),
        records: cluster_records(2),
        now_ms: 0,
    }
}

fn options(quorum_member: &QuorumMember) -> QuorumOptions {
    QuorumOptions {
        directory: quorum_member.directory,
        cluster_id: CLUSTER.to_owned(),
        seed: 7,
        sessions: SESSIONS,
    }
}

/// Sets a property of a group.
fn setting(name: &str, value: &str) -> MetadataRecord {
    let record = ConfigRecord {
        resource_type: 32,
        resource_name: name.into(),
        name: "property".into(),
        value: Some(value.into()),
    };
    record.into()
}

fn has_setting(image: &MetadataImage, name: &str) -> bool {
    image.config_resources().any(|it| it.name == name)
}

impl Node {
    fn start(quorum_member: QuorumMember, disk: MemDisk) -> Self {
        let (store, stored) = QuorumStore::open(shared(&disk), Path::new(DATA)).unwrap();
        Self {
            quorum: Quorum::new(options(&quorum_member), stored).unwrap(),
            quorum_member,
            disk,
            store,
            writes: VecDeque::new(),
            is_cut: false,
            is_stuck: false,
            fault: None,
        }
    }

    fn handle(&mut self, input: QuorumInput) {
        if self.fault.is_none() {
            self.fault = self.quorum.handle(input, 0).err();
        }
    }
}

impl Cluster {
    /// A cluster that has all its voters. Node 0 leads.
    fn of(count: usize) -> Self {
        let disks = Vec::from_iter((0..count).map(|_| new_disk()));
        QuorumStore::found(&shared(&disks[0]), Path::new(DATA), &founding(count)).unwrap();
        let nodes = disks.into_iter().enumerate();
        let mut cluster = Self {
            nodes: nodes
                .map(|(at, disk)| Node::start(quorum_member(at, 0), disk))
                .collect(),
            answers: Vec::new(),
        };
        cluster.ticks(10);
        cluster
    }

    /// Carries out effects until there are none.
    fn settle(&mut self) {
        while (0..self.nodes.len()).fold(false, |busy, at| self.run(at) | busy) {}
    }

    /// Returns false if the node had nothing to do.
    fn run(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        let mut is_busy = false;
        while !node.is_stuck
            && let Some(write) = node.writes.pop_front()
        {
            is_busy = true;
            match node.store.write(write) {
                Ok(written) => node.handle(QuorumInput::Written(written)),
                Err(_) => (node.is_stuck, node.is_cut) = (true, true),
            }
        }
        let (sender, is_cut) = (node.quorum_member.clone(), node.is_cut);
        for effect in node.quorum.effects(0).unwrap() {
            is_busy = true;
            match effect {
                QuorumEffect::Log(_) => {}
                QuorumEffect::Write(write) => self.nodes[at].writes.push_back(write),
                QuorumEffect::Send { to, bytes } => {
                    let peer = self
                        .nodes
                        .iter_mut()
                        .find(|it| it.quorum_member.address == to.address);
                    if let Some(peer) = peer.filter(|peer| !peer.is_cut && !is_cut) {
                        peer.quorum.learn(sender.clone());
                        let from = sender.directory;
                        peer.handle(QuorumInput::Message { from, bytes });
                    }
                }
                answer => self.answers.push(answer),
            }
        }
        is_busy
    }

    fn tell(&mut self, at: usize, input: QuorumInput) {
        self.nodes[at].handle(input);
        self.settle();
    }

    fn ticks(&mut self, count: usize) {
        for _ in 0..count {
            (0..self.nodes.len()).for_each(|at| self.tell(at, QuorumInput::Tick));
        }
    }

    /// The active controller among the nodes that aren't cut off.
    fn active(&self) -> Option<usize> {
        let is_active = |node: &Node| !node.is_cut && node.quorum.status().is_active;
        self.nodes.iter().position(is_active)
    }

    fn elect(&mut self) -> usize {
        for _ in 0..200 {
            if let Some(active) = self.active() {
                return active;
            }
            self.ticks(1);
        }
        panic!("no controller was elected");
    }

    fn image(&self, at: usize) -> &MetadataImage {
        self.nodes[at].quorum.image()
    }

    fn change(&mut self, at: usize, records: Vec<MetadataRecord>) -> Outcome {
        let (sender, outcome) = mpsc::channel();
        let reply = Box::new(move |result| _ = sender.send(result));
        self.tell(at, QuorumInput::Change(Box::new(|_| (records, reply))));
        outcome
    }

    fn set(&mut self, at: usize, name: &str) -> Outcome {
        self.change(at, vec![setting(name, "value")])
    }

    fn send<R: Request>(&mut self, at: usize, connection: u64, request: &R, version: i16) {
        let frame = encode_request(version, 5, None, request).unwrap();
        let frame = frame.to_bytes().slice(4..);
        self.tell(at, QuorumInput::Request { connection, frame });
    }

    fn response<R: Request>(&mut self, version: i16) -> Option<R::Response> {
        let QuorumEffect::Respond { frame, .. } = self.answers.pop()? else {
            panic!("the last effect is no response");
        };
        let decoder = Decoder::new(Bytes::slice(&frame, 4..));
        let (correlation_id, mut body) = decode_response_header(R::KEY, version, decoder).unwrap();
        assert_eq!(correlation_id, 5);
        Some(R::Response::decode(&mut body, version).unwrap())
    }

    fn call<R: Request>(&mut self, at: usize, connection: u64, request: &R) -> R::Response {
        self.send(at, connection, request, R::MAX_VERSION);
        self.response::<R>(R::MAX_VERSION).unwrap()
    }

    /// Registers and unfences a broker, on the connection with its node id.
    fn serve(&mut self, at: usize, quorum_member: &QuorumMember) {
        let connection = quorum_member.node_id.unsigned_abs().into();
        let registered = self.call(at, connection, &registration(quorum_member));
        let request = BrokerHeartbeatRequest {
            broker_id: quorum_member.node_id,
            broker_epoch: registered.broker_epoch,
            current_metadata_offset: registered.broker_epoch,
            ..BrokerHeartbeatRequest::default()
        };
        let heartbeat = Heartbeat {
            request,
            ..Heartbeat::default()
        };
        assert!(!self.call(at, connection, &heartbeat).response.is_fenced);
    }
}

fn registration(quorum_member: &QuorumMember) -> BrokerRegistrationRequest {
    let registration = Registration {
        node_id: quorum_member.node_id,
        incarnation: quorum_member.directory,
        endpoints: Vec::new(),
        directory: quorum_member.directory,
        rack: None,
    };
    registration_request(&registration, &CLUSTER.into(), None)
}
