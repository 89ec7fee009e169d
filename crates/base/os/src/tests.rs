//! This system and the defaults must agree.

use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use super::*;

#[test]
fn a_file_arrives_whole_through_a_socket_that_fills_up() {
    let bytes = Vec::from_iter((0..=250).cycle().take(3_000_000));
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&bytes).unwrap();
    for system in [system(), &Portable] {
        let (to, mut from) = UnixStream::pair().unwrap();
        to.set_nonblocking(true).unwrap();
        let (mut at, mut received, mut waits) = (7, Vec::new(), 0);
        // The last byte stays in the file.
        while let left @ 1.. = bytes.len() - 1 - at {
            match system.send_file(to.as_fd(), file.as_fd(), at.try_into().unwrap(), left) {
                Ok(sent) => at += sent,
                Err(error) => {
                    assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
                    let mut piece = vec![0; 100_000];
                    let read = from.read(&mut piece).unwrap();
                    received.extend(&piece[..read]);
                    waits += 1;
                }
            }
        }
        drop(to);
        from.read_to_end(&mut received).unwrap();
        assert!(received == bytes[7..bytes.len() - 1] && waits > 0);
        let (to, _from) = UnixStream::pair().unwrap();
        let after_the_end = system.send_file(to.as_fd(), file.as_fd(), 3_000_000, 1);
        assert_eq!(after_the_end.unwrap(), 0);
    }
}

#[test]
fn the_file_of_a_socket_goes_with_its_name() {
    let name = format!("mainstem-test-{}", std::process::id());
    let (_listener, name) = Portable.listen_locally(&name).unwrap();
    let path = name.path().to_owned();
    UnixStream::connect(&path).unwrap();
    drop(name);
    assert!(!path.exists());
}

#[test]
fn the_machine_has_at_least_the_memory_that_this_process_may_use() {
    let (usable, all) = (system().memory().unwrap(), Portable.memory().unwrap());
    assert!((1 << 27..=all).contains(&usable), "{usable} of {all}");
}

#[cfg(target_os = "linux")]
#[test]
fn the_lowest_limit_of_memory_wins() {
    let group = ("/proc/self/cgroup", "0::/a/b\n");
    let outer = ("/sys/fs/cgroup/memory.max", "8192\n");
    let rows = [
        (("/sys/fs/cgroup/a/b/memory.max", "max\n"), 8192),
        (("/sys/fs/cgroup/a/b/memory.max", "9000\n"), 8192),
        (("/sys/fs/cgroup/a/memory.max", "100\n"), 100),
        (("/sys/fs/cgroup/other/memory.max", "300\n"), 8192),
        (("/sys/fs/cgroup/memory/memory.limit_in_bytes", "40\n"), 40),
    ];
    for (limit, expected) in rows {
        let read = |path: &Path| {
            let files = [group, outer, limit];
            let file = files.into_iter().find(|(name, _)| Path::new(name) == path);
            file.unwrap_or_default().1.to_owned()
        };
        assert_eq!(linux::memory_limit(&read), Some(expected), "{limit:?}");
    }
    assert_eq!(linux::memory_limit(&|_| String::new()), None);
}

#[test]
fn trimming_the_stack_keeps_its_live_frames() {
    fn descend(depth: usize, trims: bool) -> usize {
        let frame = std::hint::black_box([depth; 1024]);
        if trims {
            system().trim_stack();
        }
        let below = depth.checked_sub(1).map_or(0, |next| descend(next, trims));
        below + std::hint::black_box(&frame).iter().sum::<usize>()
    }
    let thread = std::thread::Builder::new().stack_size(16 << 20);
    let sums = thread.spawn(|| [false, true].map(|trims| descend(100, trims)));
    assert_eq!(sums.unwrap().join().unwrap(), [5050 * 1024; 2]);
}
