//! The state of a queue after power cuts, and while it can't be written.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use mainstem_broker::disk::{MemDisk, disk_full};

use super::*;
use crate::hooked_disk::{Access, HookedDisk, Hooks};

#[derive(Debug, Default)]
struct FullForState(AtomicBool);

impl Hooks for FullForState {
    fn before(&self, access: Access, path: &Path) -> io::Result<()> {
        let is_state = path.to_string_lossy().contains("__share_group_state");
        match is_state && access == Access::Write && self.0.load(Ordering::Relaxed) {
            true => Err(disk_full()),
            false => Ok(()),
        }
    }
}

/// Cuts the power now, and checks the next fetch on several possible disks.
fn check_cuts(scene: Scene, disk: &MemDisk, expected: &[(i64, i64, i16)]) {
    let cuts: Vec<_> = (0..6).map(|seed| disk.crash(seed)).collect();
    let mut dir = scene.stop();
    for cut in cuts {
        let scene = Scene::start(dir, Some(Arc::new(cut)), &[]);
        assert_eq!(scene.consumer("b").fetch(), expected);
        dir = scene.stop();
    }
}

#[test]
fn confirmed_acknowledgements_survive_a_power_cut() {
    let disk = MemDisk::new();
    let mut scene = Scene::on(Some(Arc::new(disk.clone())), &[]);
    send(&mut scene.admin, &["x"; 6]);
    let mut a = scene.consumer("a");
    assert_eq!(a.fetch(), [(0, 5, 1)]);
    a.settle(0, 3, &[ACCEPT, RELEASE, REJECT, ACCEPT]);
    check_cuts(scene, &disk, &[(1, 1, 2), (4, 5, 1)]);
}

#[test]
fn latest_is_resolved_only_once() {
    let disk = MemDisk::new();
    let mut scene = Scene::on(Some(Arc::new(disk.clone())), &[]);
    reset(&mut scene.admin, -1);
    send(&mut scene.admin, &["old"]);
    let mut a = scene.consumer("a");
    assert_eq!(ranges(&a.ask(0)), []);
    scene.await_start(1);
    send(&mut scene.admin, &["new"]);
    check_cuts(scene, &disk, &[(1, 1, 1)]);
}

#[test]
fn a_failed_write_is_reported_and_repeated_while_locks_expire() {
    let fault = Arc::new(FullForState::default());
    let disk = Arc::new(HookedDisk(fault.clone()));
    // Without a journal, every append reaches its file at once.
    let mut scene = Scene::on(Some(disk), &[SHORT_LOCKS[0], "durability=page-cache"]);
    send(&mut scene.admin, &["x"; 2]);
    let mut a = scene.consumer("a");
    assert_eq!(a.fetch(), [(0, 1, 1)]);
    configure(&mut scene.admin, "share.record.lock.duration.ms", "1000");
    fault.0.store(true, Ordering::Relaxed);
    assert_eq!(
        a.acknowledge(0, 1, &[ACCEPT, RENEW]),
        ErrorCode::CoordinatorNotAvailable
    );
    assert_eq!(a.fetch(), [(1, 1, 2)]);
    fault.0.store(false, Ordering::Relaxed);
    scene.await_start(1);
    scene.stop();
}
