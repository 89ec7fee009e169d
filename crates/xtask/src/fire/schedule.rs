//! The endless sequence of faults for a seed. Pure: it doesn't depend on the clock or on the cluster's reaction.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;

use super::dice::Dice;

/// A machine. Its node may get another id when it joins again.
pub type Host = usize;
pub const HOSTS: [Host; 4] = [1, 2, 3, 4];
pub const FOUNDERS: [Host; 3] = [1, 2, 3];

/// What `--faults` chooses from. `docs/contributing/fire.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    Isolate,
    Cut,
    OneWay,
    Firewall,
    Pause,
    Kill,
    Stop,
    Power,
    Blackout,
    Slow,
    Hang,
    Fill,
    Wipe,
    Membership,
}

impl Kind {
    /// A blackout leaves no node for a second fault. A lost disk is only survivable while the other replicas are in sync.
    fn is_solitary(self) -> bool {
        matches!(self, Self::Blackout | Self::Wipe)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Isolate,
    Cut(Host),
    OneWay(Host),
    Firewall,
    Pause,
    Kill,
    Stop,
    Power,
    /// The time that each flush takes.
    Slow(Duration),
    Hang,
    Fill,
    Wipe,
    Join,
    Leave,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub action: Action,
    pub hosts: Vec<Host>,
}

/// Faults that overlap. No two of them strike the same host.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// Each fault, and the time until the next one or the repair of all.
    pub faults: Vec<(Fault, Duration)>,
    /// The time from the first acknowledgements after the repair to the next step.
    pub calm: Duration,
}

#[derive(Debug)]
pub struct Schedule {
    dice: Dice,
    kinds: Vec<Kind>,
    /// The kinds that are left before any repeats, so that a short run has many.
    deck: Vec<Kind>,
    members: Vec<Host>,
}

impl Schedule {
    pub fn new(seed: u64, kinds: &[Kind]) -> Self {
        Self {
            dice: Dice(seed),
            kinds: kinds.to_vec(),
            deck: Vec::new(),
            members: FOUNDERS.to_vec(),
        }
    }

    pub fn step(&mut self) -> Step {
        if self.deck.is_empty() {
            self.deck.clone_from(&self.kinds);
        }
        let first = self.dice.draw(&mut self.deck);
        let mut spared = self.members.clone();
        let mut faults = vec![self.fault(first, &mut spared)];
        let mut others = self.kinds.clone();
        others.retain(|it| !it.is_solitary() && *it != Kind::Membership);
        let overlaps = first == Kind::Membership || self.dice.below(3) == 0;
        if overlaps && !first.is_solitary() && !others.is_empty() {
            let second = self.dice.draw(&mut others);
            faults.push(self.fault(second, &mut spared));
        }
        let calm = self.millis(500, 4000);
        Step { faults, calm }
    }

    fn fault(&mut self, kind: Kind, spared: &mut Vec<Host>) -> (Fault, Duration) {
        let mut hosts = vec![self.dice.draw(spared)];
        let peer = spared[self.dice.below(spared.len())];
        let action = match kind {
            Kind::Isolate => Action::Isolate,
            Kind::Cut => Action::Cut(peer),
            Kind::OneWay => Action::OneWay(peer),
            Kind::Firewall => Action::Firewall,
            Kind::Pause => Action::Pause,
            Kind::Kill => Action::Kill,
            Kind::Stop => Action::Stop,
            Kind::Power => Action::Power,
            Kind::Slow => Action::Slow(self.millis(20, 300)),
            Kind::Hang => Action::Hang,
            Kind::Fill => Action::Fill,
            Kind::Wipe => Action::Wipe,
            Kind::Blackout => {
                hosts.clone_from(&self.members);
                Action::Power
            }
            Kind::Membership if self.members == HOSTS => {
                self.members.clone_from(spared);
                Action::Leave
            }
            Kind::Membership => {
                hosts = HOSTS.to_vec();
                hosts.retain(|it| !self.members.contains(it));
                self.members = HOSTS.to_vec();
                Action::Join
            }
        };
        let lasts = match kind {
            Kind::Blackout | Kind::Membership => self.millis(100, 600),
            // From less than a session to more than the limits for a hanging disk and a lagging follower.
            _ => self.millis(200, 8000),
        };
        (Fault { action, hosts }, lasts)
    }

    fn millis(&mut self, from: usize, to: usize) -> Duration {
        Duration::from_millis((from + self.dice.below(to - from)) as u64)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.hosts[..] {
            [host] => write!(f, "host {host}: ")?,
            _ => write!(f, "all hosts: ")?,
        }
        match self.action {
            Action::Isolate => write!(f, "cut off from all nodes"),
            Action::Cut(peer) => write!(f, "cut off from host {peer}"),
            Action::OneWay(peer) => write!(f, "packets to host {peer} are lost"),
            Action::Firewall => write!(f, "no node can connect to it"),
            Action::Pause => write!(f, "paused"),
            Action::Kill => write!(f, "killed"),
            Action::Stop => write!(f, "stopped"),
            Action::Power => write!(f, "power cut"),
            Action::Slow(flush) => write!(f, "a flush takes {} ms", flush.as_millis()),
            Action::Hang => write!(f, "disk hangs"),
            Action::Fill => write!(f, "disk full"),
            Action::Wipe => write!(f, "disk wiped"),
            Action::Join => write!(f, "joins"),
            Action::Leave => write!(f, "leaves"),
        }
    }
}

#[cfg(test)]
mod tests;
