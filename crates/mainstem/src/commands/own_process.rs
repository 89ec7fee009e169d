//! Processes that belong to a command: nodes, workers, consoles and services. They are restarted when they're killed, and end with the command.

use std::ffi::OsString;
#[cfg(feature = "products")]
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mainstem_stdx::lock;

use crate::cli::VARIABLES;
use crate::defaults::PASSWORD_VARIABLE;
use crate::failure::Failure;

/// The variables that a process is given, such as those with which it logs in.
pub(super) type Login = Vec<(&'static str, OsString)>;

/// How often to check whether a process still runs.
const GLANCE: Duration = Duration::from_millis(20);

/// A directory for the data of a command.
pub(super) struct Scratch {
    pub(super) path: PathBuf,
    pub(super) is_kept: bool,
}

impl Scratch {
    pub(super) fn new(command: &str, is_kept: bool) -> Result<Self, Failure> {
        let name = format!("mainstem-{command}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path)?;
        Ok(Self { path, is_kept })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if !self.is_kept {
            // If this fails, the system cleans up its temporary directory later.
            let _ = std::fs::remove_dir_all(&self.path);
        }
    }
}

/// A process that runs until this is dropped.
pub(super) struct OwnProcess(Arc<Mutex<Process>>);

struct Process {
    /// Found once: after a rebuild, the system names the deleted file.
    program: PathBuf,
    arguments: Vec<OsString>,
    login: Login,
    log: PathBuf,
    child: Child,
    restarts: u64,
    /// When it may start again. `None` once it has.
    down_until: Option<Instant>,
    is_over: bool,
}

impl OwnProcess {
    pub(super) fn start(
        arguments: Vec<OsString>,
        login: Login,
        log: PathBuf,
    ) -> Result<Self, Failure> {
        Self::of(std::env::current_exe()?, arguments, login, log)
    }

    /// Runs a script with the user's Python. It ends with the command, even if that is killed.
    #[cfg(feature = "products")]
    pub(super) fn python(script: &Path, argument: &str) -> Result<Self, Failure> {
        const LAUNCHER: &str = "import os, runpy, sys, threading, time
def watch(parent):
    while os.getppid() == parent: time.sleep(0.2)
    os._exit(0)
threading.Thread(target=watch, args=[os.getppid()], daemon=True).start()
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name='__main__')";
        let arguments = vec!["-c".into(), LAUNCHER.into(), script.into(), argument.into()];
        Self::of(
            "python3".into(),
            arguments,
            Login::new(),
            script.with_extension("log"),
        )
        .map_err(|failure| failure.after("the demo needs python3 on the PATH"))
    }

    fn of(
        program: PathBuf,
        arguments: Vec<OsString>,
        login: Login,
        log: PathBuf,
    ) -> Result<Self, Failure> {
        let process = Arc::new(Mutex::new(Process {
            child: spawn(&program, &arguments, &login, &log)?,
            program,
            arguments,
            login,
            log,
            restarts: 0,
            down_until: None,
            is_over: false,
        }));
        let supervised = process.clone();
        std::thread::spawn(move || {
            while lock(&supervised).look_after() {
                std::thread::sleep(GLANCE);
            }
        });
        Ok(Self(process))
    }

    /// Starts a worker for views and sinks.
    #[cfg(feature = "products")]
    pub(super) fn worker(dir: &Path, bootstrap: &str, login: Login) -> Result<Self, Failure> {
        let arguments = ["worker", "--with-parent", "--bootstrap", bootstrap];
        let mut arguments: Vec<OsString> = arguments.into_iter().map(OsString::from).collect();
        // With a name, it has its jobs back before it is killed again.
        arguments.push(format!("--name=demo-{}", std::process::id()).into());
        arguments.extend(["--files".into(), dir.into()]);
        Self::start(arguments, login, dir.join("worker.log"))
    }

    #[cfg(feature = "products")]
    pub(super) fn console(
        dir: &Path,
        bootstrap: &str,
        login: Login,
        http: SocketAddr,
    ) -> Result<Self, Failure> {
        let arguments = [
            "console",
            "--with-parent",
            "--bootstrap",
            bootstrap,
            "--http",
            &http.to_string(),
        ];
        Self::start(
            arguments.map(OsString::from).into(),
            login,
            dir.join("console.log"),
        )
    }

    pub(super) fn id(&self) -> u32 {
        lock(&self.0).child.id()
    }

    /// `kill -9`. The process starts again at once.
    pub(super) fn kill(&self) {
        // It may have ended already.
        let _ = lock(&self.0).child.kill();
    }

    /// `kill -9`. The process starts again at that time.
    pub(super) fn kill_until(&self, until: Instant) {
        let mut process = lock(&self.0);
        process.down_until = Some(until);
        let _ = process.child.kill();
    }

    pub(super) fn is_down(&self) -> bool {
        lock(&self.0).down_until.is_some()
    }

    pub(super) fn deaths(&self) -> u64 {
        let process = lock(&self.0);
        process.restarts + u64::from(process.down_until.is_some())
    }

    /// What it has printed.
    pub(super) fn log(&self) -> String {
        std::fs::read_to_string(&lock(&self.0).log).unwrap_or_default()
    }
}

impl Process {
    /// Restarts the process if it has ended. Returns false once the command no longer needs it.
    fn look_after(&mut self) -> bool {
        let has_died = matches!(self.child.try_wait(), Ok(Some(_)));
        if has_died
            && !self.is_over
            && self.down_until.is_none_or(|until| until <= Instant::now())
            && let Ok(child) = spawn(&self.program, &self.arguments, &self.login, &self.log)
        {
            self.child = child;
            self.restarts += 1;
            self.down_until = None;
        }
        !self.is_over
    }
}

impl Drop for OwnProcess {
    fn drop(&mut self) {
        let mut process = lock(&self.0);
        process.is_over = true;
        // Its data is temporary, so it doesn't need a clean stop.
        let _ = process.child.kill();
        let _ = process.child.wait();
    }
}

fn spawn(
    program: &Path,
    arguments: &[OsString],
    login: &Login,
    log: &Path,
) -> Result<Child, Failure> {
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(log)?;
    let mut command = Command::new(program);
    // The environment may name the user's real cluster, with its credentials, bucket, lake and webhook.
    for name in &*VARIABLES {
        command.env_remove(name);
    }
    command
        .env_remove(PASSWORD_VARIABLE)
        .args(arguments)
        .envs(login.iter().cloned())
        .envs([("MAINSTEM_REGISTRY", "off"), ("MAINSTEM_CONNECT", "off")])
        .env("MAINSTEM_PSQL", "off")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log);
    Ok(command.spawn()?)
}

/// Checks that an address is free, or finds one. A process that restarts must come back on the same port.
#[cfg(feature = "products")]
pub(super) fn free_address(wanted: Option<SocketAddr>) -> Result<SocketAddr, Failure> {
    let wanted = wanted.unwrap_or((Ipv4Addr::LOCALHOST, 0).into());
    let bound = TcpListener::bind(wanted).and_then(|listener| listener.local_addr());
    bound.map_err(|error| Failure::no(format!("cannot listen on {wanted}: {error}")))
}
