//! Serves a [`Drive`] as one file, with as much of FUSE as a loop device needs. `linux/fuse.h` has the layouts.

use std::fs::File;
use std::io::{Read, Write};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Context, Result};

use super::drive::{BLOCK, BYTES, Drive};
use crate::interop::must;

const GETATTR: u32 = 3;
const OPEN: u32 = 14;
const READ: u32 = 15;
const WRITE: u32 = 16;
const STATFS: u32 = 17;
const FSYNC: u32 = 20;
const INIT: u32 = 26;
const INTERRUPT: u32 = 36;

const ENOSYS: i32 = 38;

/// The size of `fuse_in_header`, and also of `fuse_write_in`.
const HEADER: usize = 40;
const WRITE_BYTES_MAX: u32 = 128 << 10;
const FOPEN_DIRECT_IO: u32 = 1;
/// The time of a healthy flush. Without it, a power cut would hardly ever find one in flight.
const FLUSH: Duration = Duration::from_millis(3);

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    #[default]
    Healthy,
    /// The time that each flush takes.
    Slow(Duration),
    Hanging,
}

#[derive(Debug, Default)]
pub struct State {
    pub drive: Drive,
    pub condition: Condition,
}

#[derive(Debug, Default, Clone)]
pub struct Device(Arc<Mutex<State>>);

impl Device {
    /// Creates a file, and serves it until the process ends.
    pub fn mount(path: &str) -> Result<Self> {
        File::create(path)?;
        let kernel = File::options().read(true).write(true).open("/dev/fuse");
        let kernel = kernel.context("this command needs FUSE")?;
        let mut mount = Command::new("mount");
        mount.args(["-nic", "-t", "fuse", "drive", path]);
        mount.args([
            "-o",
            "fd=0,rootmode=100000,user_id=0,group_id=0,allow_other",
        ]);
        must(mount.stdin(kernel.try_clone()?))?;
        let device = Self::default();
        let served = device.clone();
        std::thread::spawn(move || served.serve(kernel).expect("the kernel accepts responses"));
        Ok(device)
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics with the lock")
    }

    fn serve(&self, mut kernel: File) -> Result<()> {
        let mut buffer = vec![0; WRITE_BYTES_MAX as usize + BLOCK];
        loop {
            let length = kernel.read(&mut buffer)?;
            let (header, body) = buffer[..length].split_at(HEADER);
            let result = match u32::from_ne_bytes(field(header, 4)) {
                INTERRUPT => continue,
                opcode @ (READ | WRITE | FSYNC) => Ok(self.transfer(opcode, body)),
                opcode => describe(opcode),
            };
            let (error, body) = result.map_or_else(|it| (-it, Vec::new()), |it| (0, it));
            let start = words(&[16 + body.len() as u32, error.cast_unsigned()], 8);
            kernel.write_all(&[&start, &header[8..16], &body].concat())?;
        }
    }

    fn transfer(&self, opcode: u32, body: &[u8]) -> Vec<u8> {
        let condition = self.state().condition;
        match (opcode, condition) {
            (FSYNC, Condition::Slow(time)) => std::thread::sleep(time),
            (FSYNC, _) => std::thread::sleep(FLUSH),
            _ => {}
        }
        let drive = &mut self.ready().drive;
        if opcode == FSYNC {
            drive.flush();
            return Vec::new();
        }
        let position = u64::from_ne_bytes(field(body, 8)) as usize;
        let length = u32::from_ne_bytes(field(body, 16)) as usize;
        if opcode == READ {
            return drive.read(position, length);
        }
        drive.write(position, &body[HEADER..]);
        words(&[length as u32], 8)
    }

    /// Waits while the drive hangs.
    fn ready(&self) -> MutexGuard<'_, State> {
        loop {
            let state = self.state();
            match state.condition {
                Condition::Healthy | Condition::Slow(_) => return state,
                Condition::Hanging => drop(state),
            }
            std::thread::sleep(FLUSH);
        }
    }
}

/// The responses that never change.
fn describe(opcode: u32) -> Result<Vec<u8>, i32> {
    match opcode {
        INIT => Ok(words(&[7, 31, 0, 0, 0, WRITE_BYTES_MAX], 64)),
        OPEN => Ok(words(&[0, 0, FOPEN_DIRECT_IO], 16)),
        STATFS => Ok(words(&[], 80)),
        GETATTR => {
            let (valid_seconds, inode, mode, links) = (3600, 1, 0o100_600, 1);
            let start = [valid_seconds, 0, inode, BYTES as u64].map(u64::to_ne_bytes);
            Ok([start.concat(), words(&[], 44), words(&[mode, links], 28)].concat())
        }
        _ => Err(ENOSYS),
    }
}

/// A struct of `size` bytes that starts with these fields. The others are zero.
fn words(fields: &[u32], size: usize) -> Vec<u8> {
    let mut bytes: Vec<u8> = fields.iter().flat_map(|it| it.to_ne_bytes()).collect();
    bytes.resize(size, 0);
    bytes
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    *bytes[at..].first_chunk().expect("requests are complete")
}
