//! Three nodes for a shell. The first works in its directory, and the others in the folders `2` and `3` of it.

use std::path::Path;

use serde::Deserialize;
use tokio::net::TcpSocket;

use super::Shell;
use crate::cluster::together;
use crate::node::{Node, reserve_port};

const FOLDERS: [&str; 3] = [".", "2", "3"];
const HOST: &str = "127.0.0.1";

#[derive(Clone, Copy, Deserialize)]
pub(super) struct Ports {
    kafka: u16,
    cluster: u16,
}

/// The second and the third node, and the reserved ports of all.
#[derive(Default)]
pub(super) struct Others {
    pub(super) nodes: Vec<Node>,
    sockets: Vec<TcpSocket>,
}

impl Others {
    /// The port has five digits, like the recorded one that it replaces.
    fn reserve(&mut self) -> u16 {
        loop {
            let socket = reserve_port();
            let port = socket.local_addr().unwrap().port();
            self.sockets.push(socket);
            if port >= 10_000 {
                return port;
            }
        }
    }
}

/// Kills the shell's nodes, and starts three. `recorded` has the ports of a cluster whose directories are there already.
pub(super) fn start(shell: &mut Shell, options: &str, recorded: &[Ports]) {
    drop(start_first(shell, options, recorded, FOLDERS.len()));
}

/// The same, but only so many of the three start. Returns what starts another.
pub(super) fn start_first(
    shell: &mut Shell,
    options: &str,
    recorded: &[Ports],
    count: usize,
) -> impl Fn(&Shell, usize) -> Node + use<> {
    shell.kill();
    let mut others = Others::default();
    let ports = FOLDERS.map(|_| Ports {
        kafka: others.reserve(),
        cluster: others.reserve(),
    });
    let moves = recorded.iter().zip(ports);
    let moves = moves.flat_map(|(old, new)| [(old.kafka, new.kafka), (old.cluster, new.cluster)]);
    let moves: Vec<_> = moves.collect();
    for folder in &FOLDERS[..recorded.len()] {
        move_ports(&shell.dir.path().join(folder).join("data"), &moves);
    }
    shell.run("[ -e key ] || mainstem cluster key > key", "");
    let list = ports.map(|it| format!("{HOST}:{}", it.cluster));
    let options = format!(
        "{options} -o broker.session.timeout.ms=8000 --cluster {} --cluster-key {}",
        list.join(","),
        shell.dir.path().join("key").display()
    );
    let start = move |shell: &Shell, at: usize| {
        let options = format!("{options} --cluster-listen {}", list[at]);
        shell.spawn(FOLDERS[at], ports[at].kafka, &options)
    };
    let nodes = together(|at| (at < count).then(|| start(shell, at)));
    others.nodes = nodes.into_iter().flatten().collect();
    shell.node = Some(others.nodes.remove(0));
    shell.others = others;
    start
}

/// Replaces the ports in a member's directory. Voters find each other by their stored addresses, and a test can't count on any fixed port.
fn move_ports(data: &Path, moves: &[(u16, u16)]) {
    let quorum = data.join("__mainstem_quorum-0").read_dir().unwrap();
    let files = quorum.map(|it| it.unwrap().path());
    for file in files.chain([data.join("mainstem-cluster.json")]) {
        let mut bytes = std::fs::read(&file).unwrap();
        let change = |part: &mut [u8]| keep_checksums(part, |it| replace_ports(it, moves));
        match file.extension().or(file.file_name()).unwrap().to_str() {
            Some("json") => change(&mut bytes),
            Some("snapshot") => {
                let (body, sum) = bytes.split_last_chunk_mut().unwrap();
                change(body);
                *sum = crc32c::crc32c(body).to_be_bytes();
            }
            // An entry is stored with inverted bits, and can have batches of its own.
            Some("log") => keep_checksums(&mut bytes, |log| {
                let invert = |part: &mut [u8]| part.iter_mut().for_each(|it| *it = !*it);
                invert(log);
                change(log);
                invert(log);
            }),
            _ => continue,
        }
        std::fs::write(file, bytes).unwrap();
    }
}

/// Changes bytes, and corrects the checksum of each batch among them.
fn keep_checksums(bytes: &mut [u8], change: impl FnOnce(&mut [u8])) {
    let sum = |batch: &[u8]| crc32c::crc32c(&batch[21..]).to_be_bytes();
    // A batch has its length at byte 8, its version at byte 16, and then the checksum of the rest.
    let batch_at = |at: usize| {
        let length = u32::from_be_bytes(*bytes.get(at + 8..)?.first_chunk()?);
        let range = at..at + 12 + length as usize;
        let batch = bytes.get(range.clone())?;
        (batch.len() > 21 && batch[16] == 2 && batch[17..21] == sum(batch)).then_some(range)
    };
    let batches: Vec<_> = (0..bytes.len()).filter_map(batch_at).collect();
    change(bytes);
    for range in batches {
        let batch = &mut bytes[range];
        let new = sum(batch);
        batch[17..21].copy_from_slice(&new);
    }
}

/// A roster has an address as text. In a broker's registration, two bytes follow the host.
fn replace_ports(bytes: &mut [u8], moves: &[(u16, u16)]) {
    let spellings = |port: u16| [format!(":{port}").into_bytes(), port.to_be_bytes().into()];
    let hosts: Vec<_> = memchr::memmem::find_iter(bytes, HOST).collect();
    for at in hosts {
        let rest = &mut bytes[at + HOST.len()..];
        let mut pairs = moves
            .iter()
            .flat_map(|&(old, new)| spellings(old).into_iter().zip(spellings(new)));
        if let Some((_, new)) = pairs.find(|(old, _)| rest.starts_with(old)) {
            rest[..new.len()].copy_from_slice(&new);
        }
    }
}
