//! The machines of one run, and its phases.

mod sickness;
mod strikes;
mod wholeness;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use mainstem_metadata::control::cluster_records;
use mainstem_quorum::limits::{VOTERS, VOTERS_MAX};
use mainstem_quorum::{ClusterBootstrap, QuorumMember, QuorumStatus, QuorumStore};
use mainstem_replication::VoterObservation;
use mainstem_replication::limits::LAG_MS_MAX;
use mainstem_storage::disk::{Disk, MemDisk};

use crate::coordinator::Workload;
use crate::faults;
use crate::history::History;
use crate::limits::{
    CLUSTER_ID, DATA_DIR, FAULTS_MS, HEALING_MS_MAX, MIN_ISR, NODES_MAX, PARTITIONS, SHORT_LAG_MS,
};
use crate::member::Identity;
use crate::process::Process;
use crate::schedule::{Event, Host, Packet, Schedule, address_of};
use crate::shared::Shared;
use crate::stop::{Stop, ensure};

/// What happened in a run that kept every invariant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// A hash of all events.
    pub trace: u64,
    pub steps: u64,
    pub elections: u64,
    /// Changes of the metadata that were acknowledged.
    pub changes: u64,
    /// Records that were committed.
    pub records: u64,
    /// Snapshots that observers fetched.
    pub snapshots: u64,
    /// Times that a replica cut its log.
    pub truncations: u64,
    /// Times that a replica emptied its log, because the leader had deleted its next records.
    pub restarts: u64,
    /// Replicas that moved to another node.
    pub departures: u64,
    /// Batches that only a journal had.
    pub restored: u64,
    /// Retries of the idempotent producer that a leader recognised.
    pub duplicates: u64,
    /// Producer epochs that coordinators gave out.
    pub producer_epochs: u64,
    /// Times that a member of a group got other partitions.
    pub assignments: u64,
    /// Records of a queue that were confirmed as accepted.
    pub accepted: u64,
    pub power_cuts: u64,
    pub wipes: u64,
    /// Logs in which a bit was flipped.
    pub damages: u64,
    /// True if a partition needed an unclean election, because the last replica that was known to be complete was wiped.
    pub needs_operator: bool,
}

#[derive(Clone, Debug)]
pub struct Failure {
    pub seed: u64,
    pub what: String,
    /// The faults, elections and changes of partitions before it.
    pub notes: Vec<String>,
}

/// Simulates one cluster.
pub fn run(seed: u64, workload: Workload) -> Result<Report, Failure> {
    let mut world = World::new(seed, workload);
    let what = match catch_unwind(AssertUnwindSafe(|| world.run())) {
        Ok(Ok(())) => return Ok(world.report()),
        Ok(Err(stop)) => stop.to_string(),
        Err(panic) => match panic.downcast_ref::<String>() {
            Some(text) => format!("a panic: {text}"),
            None => "a panic".to_owned(),
        },
    };
    let Schedule { now_ms, notes, .. } = world.shared.schedule;
    let what = format!("at {now_ms} ms: {what}");
    Err(Failure { seed, what, notes })
}

#[derive(Debug)]
struct Machine {
    disk: MemDisk,
    /// As the last process left it.
    identity: Identity,
    process: Option<Process>,
    paused_until_ms: i64,
    down_until_ms: i64,
    /// True if the disk is set to fail.
    is_doomed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Death {
    Exit,
    PowerCut,
}

#[derive(Debug)]
struct World {
    shared: Shared,
    machines: Vec<Machine>,
    voters: usize,
    has_faults: bool,
    report: Report,
}

impl World {
    fn new(seed: u64, workload: Workload) -> Self {
        let mut schedule = Schedule::new(seed);
        let count = [3, 3, 3, 3, 4, 5, NODES_MAX][schedule.pick(7)];
        let machines = (0..count)
            .map(|host| new_machine(host, &mut schedule))
            .collect();
        Self {
            shared: Shared {
                snapshot_entries: [3, 10, 40, 1_000][schedule.pick(4)],
                lag_ms_max: [LAG_MS_MAX, SHORT_LAG_MS][schedule.pick(2)],
                schedule,
                history: History::new(workload),
                has_load: true,
                is_steady: false,
            },
            machines,
            voters: 0,
            has_faults: true,
            report: Report::default(),
        }
    }

    fn report(&self) -> Report {
        let history = &self.shared.history;
        let records = (0..PARTITIONS).map(|index| history.end_of(index));
        Report {
            trace: self.shared.schedule.trace,
            elections: history.elections() as u64,
            changes: history.changes,
            records: records.sum::<i64>().cast_unsigned(),
            snapshots: history.snapshots,
            truncations: history.truncations,
            restored: history.restored,
            restarts: history.restarts,
            departures: history.departures,
            duplicates: history.acknowledged.duplicates,
            producer_epochs: history.told.producers.len() as u64,
            assignments: history.told.members.assignments,
            accepted: history.told.queue.accepted.len() as u64,
            ..self.report.clone()
        }
    }

    fn run(&mut self) -> Result<(), Stop> {
        self.found()?;
        let strikes = faults::repertoire(&mut self.shared.schedule);
        let pause_max = [600, 1_500, 3_000][self.shared.schedule.pick(3)];
        while self.shared.schedule.now_ms < FAULTS_MS {
            let pause = self.shared.schedule.below(pause_max);
            self.pass(pause)?;
            let strike = strikes[self.shared.schedule.pick(strikes.len())];
            let host = self.victim();
            self.strike_at(host, strike);
            self.reassign()?;
        }
        self.heal()?;
        // Preferred leaders return, and followers that were barred are trusted again.
        self.pass(2_000)?;
        self.wait_for("stay whole", Self::is_whole)?;
        self.shared.is_steady = true;
        self.endure_sickness()?;
        self.shared.is_steady = false;
        self.heal()?;
        let before = self.shared.history.progress();
        self.wait_for("accept writes", |world| {
            let now = world.shared.history.progress();
            before.iter().zip(now).all(|(old, new)| new > *old)
        })?;
        self.shared.has_load = false;
        self.wait_for("become equal", |it| it.is_whole() && it.is_equal())
    }

    fn heal(&mut self) -> Result<(), Stop> {
        self.calm();
        // While the controller is frozen, its last metadata makes the cluster look whole.
        self.wait_for("wake", |it| {
            it.machines
                .iter()
                .all(|one| one.paused_until_ms <= it.shared.schedule.now_ms)
        })?;
        self.wait_for("heal", |it| {
            it.is_whole() || (it.needs_operator() && it.all_serve())
        })?;
        if self.needs_operator() {
            // An election by evidence must then find the complete replica, so all checks still hold.
            self.report.needs_operator = true;
            self.pass(1_000)?;
            // The last faults can still end a session, and only the nodes that serve can be elected.
            while !self.all_serve() {
                self.wait_for("serve", Self::all_serve)?;
                self.pass(1_000)?;
            }
            self.ask_controller(faults::unclean_election())?;
            self.wait_for("heal", Self::is_whole)?;
        }
        Ok(())
    }

    /// The first nodes are listed, and the others join later.
    fn found(&mut self) -> Result<(), Stop> {
        let schedule = &mut self.shared.schedule;
        let count = self.machines.len();
        let listed = if schedule.happens(3) { 3 } else { count };
        self.voters = if listed >= VOTERS_MAX {
            VOTERS_MAX
        } else {
            VOTERS
        };
        let quorum_members = (1..).zip(0..listed).map(|(node_id, host)| QuorumMember {
            node_id,
            directory: self.machines[host].identity.directory,
            address: address_of(host),
        });
        let founder = &self.machines[schedule.pick(listed)];
        let founding = ClusterBootstrap {
            cluster_id: CLUSTER_ID.to_owned(),
            founder: founder.identity.directory,
            quorum_members: quorum_members.collect(),
            records: cluster_records(MIN_ISR),
            now_ms: 0,
        };
        let disk: Arc<dyn Disk> = Arc::new(founder.disk.clone());
        QuorumStore::found(&disk, Path::new(DATA_DIR), &founding).map_err(Stop::violation)?;
        schedule.hosts = BTreeMap::from_iter((1..).zip(0..listed));
        for host in 0..count {
            let delay = schedule.below(if host < listed { 300 } else { 8_000 });
            schedule.after(delay, host, Event::Start);
        }
        Ok(())
    }

    fn wait_for(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Stop> {
        let deadline = self.shared.schedule.now_ms + HEALING_MS_MAX;
        while !is_done(self) {
            let is_in_time = self.shared.schedule.now_ms < deadline;
            ensure!(is_in_time, "the cluster didn't {what}: {}", self.describe());
            self.pass(100)?;
        }
        Ok(())
    }

    fn describe(&self) -> String {
        let processes = self.processes().map(|Process { member, quorum, .. }| {
            let QuorumStatus {
                epoch,
                voters,
                high_watermark,
                ..
            } = quorum.status();
            let (id, phase) = (member.id(), member.phase);
            format!(
                "node {id} {phase:?}, epoch {epoch}, voters {voters:?}, offset {high_watermark}"
            )
        });
        let states = self.shared.history.states();
        let isrs = Vec::from_iter(states.map(|(_, state)| &state.isr));
        format!("{}; ISRs {isrs:?}", Vec::from_iter(processes).join("; "))
    }

    fn pass(&mut self, duration_ms: i64) -> Result<(), Stop> {
        let until_ms = self.shared.schedule.now_ms + duration_ms;
        while let Some((host, event)) = self.shared.schedule.next(until_ms) {
            self.report.steps += 1;
            match self.step(host, event) {
                Ok(()) => {}
                Err(Stop::Disk(_)) if self.machines[host].is_doomed => {
                    self.end(host, Death::PowerCut);
                }
                Err(Stop::Exit(why)) => {
                    self.shared.schedule.note(host, format!("exits: {why}"));
                    self.end(host, Death::Exit);
                }
                Err(Stop::Disk(what) | Stop::Violation(what)) => {
                    return Err(Stop::Violation(format!("host {host}: {what}")));
                }
            }
            if std::mem::take(&mut self.shared.history.has_changed) {
                self.check_candidates()?;
            }
        }
        Ok(())
    }

    fn step(&mut self, host: Host, event: Event) -> Result<(), Stop> {
        let (machine, shared) = (&mut self.machines[host], &mut self.shared);
        let pause = machine.paused_until_ms - shared.schedule.now_ms;
        match (event, &mut machine.process) {
            (event, Some(_)) if pause > 0 => shared.schedule.after(pause, host, event),
            (Event::Start, None) if machine.down_until_ms > shared.schedule.now_ms => {
                let rest = machine.down_until_ms - shared.schedule.now_ms;
                shared.schedule.after(rest, host, Event::Start);
            }
            (Event::Start, None) => {
                shared.schedule.note(host, "starts");
                let (disk, identity) = (&machine.disk, machine.identity.clone());
                machine.process = Some(Process::start(host, disk, identity, shared)?);
            }
            (Event::Packet { from, packet }, Some(process)) => {
                process.on_packet(from, packet, shared)?;
            }
            (Event::Timer { run, timer }, Some(process)) if run == process.run => {
                process.on_timer(timer, shared)?;
            }
            (
                Event::Packet {
                    from,
                    packet: Packet::Probe,
                },
                None,
            ) => {
                (shared.schedule).send(host, from, Packet::Probed(VoterObservation::Down, None));
            }
            _ => {}
        }
        Ok(())
    }

    /// A node that is down is checked when it starts.
    fn check_candidates(&self) -> Result<(), Stop> {
        let history = &self.shared.history;
        for (index, state) in history.states() {
            for Process { member, .. } in
                self.processes().filter(|it| !it.member.identity.is_damaged)
            {
                let broker = (member.id(), member.identity.directory);
                history.check_candidate(broker, (index, state), &member.locals[&index].real.log)?;
            }
        }
        Ok(())
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.machines.iter().filter_map(|it| it.process.as_ref())
    }

    /// Ends the process of a machine, if it has one, and plans the next.
    fn end(&mut self, host: Host, death: Death) {
        let count = self.machines.len();
        let (machine, schedule) = (&mut self.machines[host], &mut self.shared.schedule);
        if let Some(Process { member, .. }) = machine.process.take() {
            if death == Death::Exit {
                member.close(schedule);
                for peer in 0..count {
                    schedule.send(host, peer, Packet::PeerClosed(member.identity.directory));
                }
            }
            machine.identity = member.into_identity();
        }
        if death == Death::PowerCut || machine.is_doomed {
            schedule.note(host, "loses power");
            machine.disk = machine.disk.crash(schedule.rng.bits());
            self.report.power_cuts += 1;
        }
        machine.paused_until_ms = 0;
        // Sometimes the power fails again during the recovery.
        machine.is_doomed = self.has_faults && schedule.happens(10);
        if machine.is_doomed {
            doom(&machine.disk, schedule);
        }
        let down_max = [30, 600, 3_000][schedule.pick(3)];
        let delay = schedule.below(down_max);
        schedule.after(delay, host, Event::Start);
    }
}

fn new_machine(host: Host, schedule: &mut Schedule) -> Machine {
    let disk = MemDisk::new();
    let created = disk.create_dir(Path::new(DATA_DIR));
    let created = created.and_then(|()| disk.sync_dir(Path::new("/")));
    created.expect("a new disk works");
    // All disks of a host share one byte, from which a planted mistake derives the Raft id.
    let mut directory = schedule.uuid();
    directory.0[15] = host as u8;
    Machine {
        disk,
        identity: Identity {
            directory,
            node_id: None,
            broker_epoch: None,
            checkpoints: Default::default(),
            is_damaged: false,
        },
        process: None,
        paused_until_ms: 0,
        down_until_ms: 0,
        is_doomed: false,
    }
}

fn doom(disk: &MemDisk, schedule: &mut Schedule) {
    disk.fail_from(disk.operations() + 1 + u64::from(schedule.rng.below(60)));
}
