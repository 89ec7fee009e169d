//! A pseudo terminal, so that tests can read the screen and press keys.

use std::fs::File;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::Command;

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

/// Our end of a terminal. A process uses the other end.
pub(crate) struct Terminal {
    ours: File,
    path: PathBuf,
    screen: String,
}

impl Terminal {
    pub(crate) fn new() -> Self {
        let ours = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&ours).unwrap();
        unlockpt(&ours).unwrap();
        let name = ptsname(&ours, Vec::new()).unwrap();
        Self {
            ours: File::from(ours),
            path: PathBuf::from(name.to_str().unwrap()),
            screen: String::new(),
        }
    }

    /// The other end, as a file.
    pub(crate) fn theirs(&self) -> File {
        let mut options = File::options();
        options.read(true).write(true).open(&self.path).unwrap()
    }

    /// The command with this terminal as its own, so that Ctrl-C reaches it.
    ///
    /// The shell leads a new session. The first terminal that it opens becomes the session's terminal. Shells let background jobs ignore the
    /// signals of Ctrl-C and Ctrl-\, and these tests may be part of one.
    pub(crate) fn run(&self, command: &Command) -> Command {
        let mut shell = Command::new("setsid");
        shell.args(["env", "--default-signal=INT,QUIT"]);
        shell.args(["sh", "-c", "exec \"$@\" <\"$0\" >\"$0\" 2>\"$0\""]);
        shell.arg(&self.path).arg(command.get_program());
        shell.args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        shell
    }

    pub(crate) fn press(&mut self, keys: &str) {
        self.ours.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the screen shows a text.
    pub(crate) fn wait_for(&mut self, text: &str) {
        let mut some = [0; 1_024];
        while !self.screen.contains(text) {
            let count = self.ours.read(&mut some).unwrap();
            self.screen
                .push_str(&String::from_utf8_lossy(&some[..count]));
        }
    }

    /// Waits for something on the screen. Returns everything since the last call.
    pub(crate) fn read_until(&mut self, is_there: impl Fn(&str) -> bool) -> String {
        let mut some = [0; 1_024];
        let mut shown = Vec::new();
        while !std::str::from_utf8(&shown).is_ok_and(&is_there) {
            let count = self.ours.read(&mut some).unwrap_or_else(|error| {
                panic!("{error}, after: {}", String::from_utf8_lossy(&shown))
            });
            shown.extend_from_slice(&some[..count]);
        }
        String::from_utf8(shown).unwrap()
    }

    /// Everything that the screen showed, once no process uses the terminal.
    pub(crate) fn rest(mut self) -> String {
        let mut screen = self.screen.into_bytes();
        // Linux reports an error when the last process has closed its end. That error can overtake the last output, so read twice.
        for _ in 0..2 {
            let _ = self.ours.read_to_end(&mut screen); // it keeps what came before the error
        }
        String::from_utf8(screen).unwrap()
    }
}
