//! Runs this program again, in its own namespaces for processes, mounts and the network.
//!
//! There it is process 1. When it exits, the kernel kills all other processes, and frees the interfaces, mounts and loop devices. So no
//! code cleans up, and runs can't disturb each other or the machine.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::interop::must;
use crate::interop::running::wait;

/// Logs, scripts' files and the nodes' file systems. It is in memory, and only the sandbox sees it.
pub const DIR: &str = "/run/fire";
/// The demo's files. A secured node refuses to share a directory that has its keys.
pub const SHARED: &str = "/run/fire/shared";
/// Names the build to test. It is set only inside.
const PROGRAM: &str = "XTASK_FIRE_PROGRAM";

/// Repeats this command inside a sandbox, and exits with its code.
pub fn run_inside(program: &Path, limit: Duration) -> Result<()> {
    ensure!(program.is_file(), "{} isn't a file", program.display());
    File::open("/dev/loop-control").context("this command needs Linux, root and loop devices")?;
    let mut inside = Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork", "--mount-proc"])
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(PROGRAM, program.canonicalize()?)
        .stdin(Stdio::piped())
        // Ctrl-C must not reach `unshare`. The last process unmounts the disks, and would wait for itself if it also served them.
        .process_group(0)
        .spawn()
        .context("unshare didn't start; install util-linux")?;
    wait("the run has ended", limit, || {
        Ok(inside.try_wait()?.is_some())
    })?;
    std::process::exit(inside.wait()?.code().unwrap_or(1));
}

/// Prepares the sandbox, and returns the build to test. Returns `None` outside.
pub fn enter() -> Result<Option<PathBuf>> {
    let Some(program) = std::env::var_os(PROGRAM).filter(|_| std::process::id() == 1) else {
        return Ok(None);
    };
    // The input closes when the outer process ends, whatever ends it.
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_line(&mut String::new());
        std::process::exit(1);
    });
    tool("mount -n -t tmpfs fire /run")?;
    // libfaketime leaves files there.
    tool("mount -n -t tmpfs fire /dev/shm")?;
    std::fs::create_dir_all(SHARED)?;
    Ok(Some(program.into()))
}

/// Runs a command line whose arguments have no spaces.
pub fn tool(line: &str) -> Result<()> {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().context("the line names a program")?);
    must(command.args(words).stdin(Stdio::null()))
}

pub fn save_evidence(archive: &Path) -> Result<()> {
    let mut tar = Command::new("tar");
    tar.args(["--exclude=ballast", "--ignore-failed-read", "-czf"]);
    must(tar.arg(archive).args(["-C", DIR, "."]))
}
