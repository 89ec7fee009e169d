//! CPU time, wake-ups, memory and sockets of processes and kernel threads, from `/proc`.
//!
//! The figures of a process include its children, because a node runs SQL in them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// Ticks per second of `/proc/PID/stat`; Linux has reported 100 to user space on every architecture for decades.
const TICKS_PER_SECOND: f64 = 100.0;
/// The parent of all kernel threads.
const KTHREADD: u32 = 2;

#[derive(Debug, Clone, Copy)]
pub struct CpuTime {
    pub user: f64,
    pub system: f64,
}

/// The fields of `/proc/PID/stat` after the program's name, which may contain spaces and brackets.
fn fields(process: u32) -> Result<Vec<String>> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    let (_, fields) = stat
        .rsplit_once(')')
        .context("a stat line has the program in brackets")?;
    Ok(fields.split_whitespace().map(str::to_owned).collect())
}

/// Where the times of a process start among its fields.
const OWN_TIMES: usize = 11;
/// The same for the children that it has waited for.
const CHILDREN_TIMES: usize = 13;

fn cpu_time_of(fields: &[String], first: usize) -> Result<CpuTime> {
    let seconds = |at: usize| -> Result<f64> {
        let ticks: f64 = fields.get(at).context("a stat line has times")?.parse()?;
        Ok(ticks / TICKS_PER_SECOND)
    };
    Ok(CpuTime {
        user: seconds(first)?,
        system: seconds(first + 1)?,
    })
}

fn children(parent: u32) -> Result<Vec<u32>> {
    let names = std::fs::read_dir("/proc")?.flatten();
    let all = names.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let parent = parent.to_string();
    let is_child = |process: &u32| fields(*process).is_ok_and(|it| it.get(1) == Some(&parent));
    Ok(all.filter(is_child).collect())
}

/// Measures a process and each child. A child can end meanwhile.
pub fn of_family<T>(
    process: u32,
    measure: impl Fn(u32) -> Result<T>,
) -> Result<impl Iterator<Item = T>> {
    // The children of this program are what it measures, not its own cost.
    let children = match process == std::process::id() {
        true => Vec::new(),
        false => children(process)?,
    };
    Ok([measure(process)?]
        .into_iter()
        .chain(children.into_iter().flat_map(measure)))
}

/// CPU time of a process so far, in all threads.
pub fn cpu_time(process: u32) -> Result<CpuTime> {
    let each = of_family(process, |it| cpu_time_of(&fields(it)?, OWN_TIMES))?;
    let (user, system) = each.fold((0.0, 0.0), |sum, it| (sum.0 + it.user, sum.1 + it.system));
    Ok(CpuTime { user, system })
}

/// CPU time of all commands that this program has run to their end.
pub fn commands_cpu_time() -> Result<CpuTime> {
    cpu_time_of(&fields(std::process::id())?, CHILDREN_TIMES)
}

/// CPU seconds of each kernel thread so far.
pub fn kernel_threads() -> Result<BTreeMap<u32, f64>> {
    let mut threads = BTreeMap::new();
    for process in children(KTHREADD)? {
        // A thread can end while this reads its files.
        if let Ok(fields) = fields(process) {
            threads.insert(process, cpu_time_of(&fields, OWN_TIMES)?.system);
        }
    }
    Ok(threads)
}

/// The work of each thread of a process so far. A thread that has ended is missing.
pub struct Activity(BTreeMap<PathBuf, Work>);

#[derive(Clone, Copy, Default)]
pub struct Work {
    pub cpu_ns: u64,
    /// Voluntary context switches.
    pub wake_ups: u64,
}

impl Work {
    fn of(thread: &Path) -> Option<Self> {
        let read = |file| std::fs::read_to_string(thread.join(file)).ok();
        let (times, status) = (read("schedstat")?, read("status")?);
        let switches = status
            .lines()
            .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        Some(Self {
            cpu_ns: times.split(' ').next()?.parse().ok()?,
            wake_ups: switches?.trim().parse().ok()?,
        })
    }
}

impl Activity {
    pub fn of(process: u32) -> Result<Self> {
        let threads = entries(process, "task")?;
        let threads = threads.filter_map(|thread| Some((thread.path(), Work::of(&thread.path())?)));
        let activity = Self(threads.collect());
        ensure!(
            activity.threads() > 0,
            "/proc has no schedstat for the threads of process {process}"
        );
        Ok(activity)
    }

    pub fn threads(&self) -> usize {
        self.0.len()
    }

    /// The work of all threads since an earlier look.
    pub fn since(&self, earlier: &Self) -> Work {
        let mut sum = Work::default();
        for (thread, now) in &self.0 {
            let before = earlier.0.get(thread).copied().unwrap_or_default();
            sum.cpu_ns += now.cpu_ns.saturating_sub(before.cpu_ns);
            sum.wake_ups += now.wake_ups.saturating_sub(before.wake_ups);
        }
        sum
    }
}

fn entries(process: u32, folder: &str) -> Result<impl Iterator<Item = std::fs::DirEntry>> {
    let folders = of_family(process, move |it| {
        Ok(std::fs::read_dir(format!("/proc/{it}/{folder}"))?)
    })?;
    Ok(folders.flatten().flatten())
}

/// The open sockets of a process. Several descriptors of one socket count once.
pub fn sockets(process: u32) -> Result<usize> {
    let files = entries(process, "fd")?;
    let targets = files.filter_map(|file| std::fs::read_link(file.path()).ok());
    let sockets = targets.filter(|target| target.to_string_lossy().starts_with("socket:"));
    Ok(sockets.collect::<BTreeSet<_>>().len())
}

/// Reads a line with a number of KiB from a file in `/proc`. Returns it in MiB.
fn mib(file: &str, name: &str) -> Result<f64> {
    let text = std::fs::read_to_string(file)?;
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let line = line.with_context(|| format!("{file} has {name}"))?;
    let kib: f64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib / 1024.0)
}

fn each_mib(process: u32, name: &str) -> Result<impl Iterator<Item = f64>> {
    of_family(process, move |it| mib(&format!("/proc/{it}/status"), name))
}

/// Resident memory of a process in MiB. Code that it shares with a child counts twice.
pub fn resident_mib(process: u32) -> Result<f64> {
    Ok(each_mib(process, "VmRSS:")?.sum())
}

/// The part of the resident memory that only this process can use: heap and stacks.
pub fn anonymous_mib(process: u32) -> Result<f64> {
    Ok(each_mib(process, "RssAnon:")?.sum())
}

/// The part that is mapped from files, mostly code. Processes share it, and the kernel can take it back.
pub fn mapped_mib(process: u32) -> Result<f64> {
    Ok(each_mib(process, "RssFile:")?.sum())
}

/// The most memory that a process ever had, in MiB.
pub fn peak_mib(process: u32) -> Result<f64> {
    Ok(each_mib(process, "VmHWM:")?.sum())
}

/// Memory of the machine that is available for new use, in MiB.
pub fn available_mib() -> Result<f64> {
    mib("/proc/meminfo", "MemAvailable:")
}
