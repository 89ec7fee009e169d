//! Random schedules of three replicas: late and lost messages, late metadata, elections and power cuts.

use mainstem_protocol::ErrorCode;
use mainstem_replication::{Altered, Assignment, Fetch, Proposal};

use super::{ALIVE, Node, Response, assignment, index};

enum Message {
    Fetch {
        from: usize,
        to: usize,
        fetch: Fetch,
    },
    Fetched {
        to: usize,
        fetch: Fetch,
        response: Response,
    },
    Alter(usize, Proposal),
    Altered(usize, Proposal, Altered),
}

struct World {
    random: u64,
    now_ms: i64,
    nodes: [Node; 3],
    /// The controller's state.
    image: Assignment,
    /// The leader in each node's image.
    leaders: [usize; 3],
    network: Vec<Message>,
    /// Everything that a replica has shown.
    committed: Vec<i32>,
}

impl World {
    fn below(&mut self, bound: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.random >> 33).unwrap() % bound
    }

    fn step(&mut self) {
        let at = self.below(3);
        match self.below(100) {
            0 => self.elect(),
            1 => self.cut_power(at),
            2..=3 => {
                self.now_ms += 10_000;
                let node = &mut self.nodes[at];
                let proposal = node.replica.tick((&node.ends(), &ALIVE), self.now_ms);
                self.network
                    .extend(proposal.map(|it| Message::Alter(at, it)));
            }
            4..=10 => {
                self.nodes[at].assign(&self.image, self.now_ms);
                self.leaders[at] = index(self.image.leader.unwrap().into());
            }
            // Only a leader accepts it.
            11..=18 => _ = self.nodes[at].produce(false),
            19..=35 => self.nodes[at].sync(),
            36..=55 => {
                let (fetch, to) = (self.nodes[at].fetch(), self.leaders[at]);
                self.network.extend(fetch.map(|fetch| Message::Fetch {
                    from: at,
                    to,
                    fetch,
                }));
            }
            _ if self.network.is_empty() => {}
            chance => {
                let next = self.below(self.network.len());
                match self.network.swap_remove(next) {
                    Message::Fetch { .. } | Message::Fetched { .. } if chance < 60 => {}
                    message => self.deliver(message),
                }
            }
        }
    }

    fn elect(&mut self) {
        let next = self.below(self.image.isr.len());
        self.image.leader = Some(self.image.isr[next]);
        self.image.leader_epoch += 1;
        self.image.partition_epoch += 1;
    }

    /// The node keeps its place in the ISR, because it has confirmed only what was on its disk.
    fn cut_power(&mut self, at: usize) {
        let old = &self.nodes[at];
        let (id, high_watermark) = (old.id, old.replica.high_watermark());
        self.nodes[at] = Node::new(id, &old.log[..old.durable], high_watermark / 2);
        // Followers may have its lost records, and only a new epoch reveals that.
        if self.image.leader == Some(id) {
            self.elect();
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Fetch { from, to, fetch } => {
                let id = self.nodes[from].id;
                if let Ok((response, proposal)) = self.nodes[to].serve(id, &fetch, self.now_ms) {
                    self.network.push(Message::Fetched {
                        to: from,
                        fetch,
                        response,
                    });
                    self.network
                        .extend(proposal.map(|it| Message::Alter(to, it)));
                }
            }
            Message::Fetched {
                to,
                fetch,
                response,
            } => self.nodes[to].receive(&fetch, &response),
            Message::Alter(from, proposal) => {
                let altered = self.alter(&proposal);
                self.network.push(Message::Altered(from, proposal, altered));
            }
            Message::Altered(to, sent, altered) => {
                self.nodes[to].replica.on_altered(&sent, &altered);
            }
        }
    }

    fn alter(&mut self, proposal: &Proposal) -> Altered {
        if proposal.partition_epoch != self.image.partition_epoch {
            return Altered::Failed(ErrorCode::InvalidUpdateVersion);
        }
        self.image.isr = proposal.isr.iter().map(|(id, _)| *id).collect();
        self.image.partition_epoch += 1;
        Altered::Done {
            isr: self.image.isr.clone(),
            partition_epoch: self.image.partition_epoch,
        }
    }

    fn check(&mut self) -> Result<(), String> {
        for node in &mut self.nodes {
            let end = index(node.high_watermark());
            let shown = &node.log[..end];
            if shown.starts_with(&self.committed) {
                self.committed = shown.to_vec();
            } else if !self.committed.starts_with(shown) {
                return Err(format!("node {} shows {shown:?}", node.id));
            }
        }
        let mut in_sync = self
            .nodes
            .iter()
            .filter(|node| self.image.isr.contains(&node.id));
        match in_sync.find(|node| !node.log[..node.durable].starts_with(&self.committed)) {
            Some(node) => Err(format!(
                "node {} is in the ISR with {:?}",
                node.id, node.log
            )),
            None => Ok(()),
        }
    }
}

#[test]
fn every_replica_in_the_isr_has_what_was_committed() {
    let (mut records, mut changes) = (0, 0);
    for seed in 0..500 {
        let mut world = World {
            random: seed,
            now_ms: 0,
            nodes: [0, 1, 2].map(|id| Node::new(id, &[], 0)),
            image: assignment(0, 0, &[0, 1, 2]),
            leaders: [0; 3],
            network: Vec::new(),
            committed: Vec::new(),
        };
        for step in 0..2_000 {
            world.step();
            if let Err(broken) = world.check() {
                panic!(
                    "seed {seed}, step {step}: {broken}, but {:?} is committed",
                    world.committed
                );
            }
        }
        records += world.committed.len();
        changes += world.image.partition_epoch - world.image.leader_epoch;
    }
    assert!(
        records > 5_000 && changes > 500,
        "the schedules committed {records} records, and changed {changes} ISRs"
    );
}
