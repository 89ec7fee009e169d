//! Reads passwords from the environment, a terminal or a pipe.

use std::fs::File;
use std::io::{self, BufRead, IsTerminal, Read, Write};

use mainstem_stdx::Secret;
use mainstem_terminal::streams::{printable, stderr_is_terminal};
use rustix::termios::{OptionalActions, tcgetattr, tcsetattr};

use crate::defaults::PASSWORD_VARIABLE;
use crate::failure::Failure;
use crate::limits::PASSWORD_BYTES_MAX;

const MARK: &[u8] = "\u{feff}".as_bytes();

/// The password for `--user`. Standard input may carry records, so the prompt uses the terminal itself.
pub(crate) fn of_login(user: &str) -> Result<Secret, Failure> {
    if let Ok(password) = std::env::var(PASSWORD_VARIABLE) {
        return checked(first_line(password.as_bytes())?);
    }
    match stderr_is_terminal() {
        true => prompt(&format!("Password of {user}: ")),
        false => Err(Failure::usage(
            format!("there is no terminal to ask for the password of {user}"),
            format!(
                "set {PASSWORD_VARIABLE}   ·   or use a properties file: --command-config FILE"
            ),
        )),
    }
}

/// A new password from standard input. On a terminal, the user types it twice.
pub(crate) fn new(user: &str) -> Result<Secret, Failure> {
    if !io::stdin().is_terminal() {
        return checked(first_line(io::stdin().lock())?);
    }
    let password = prompt(&format!("New password of {user}: "))?;
    match prompt("Type it again: ")?.reveal() == password.reveal() {
        true => Ok(password),
        false => Err(Failure::no("the passwords differ, so nothing was changed")),
    }
}

/// A line without its end. Files from Windows may start with a byte-order mark, and end their lines with CR LF.
fn first_line(input: impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    let mut input = input.take((MARK.len() + PASSWORD_BYTES_MAX + 2) as u64);
    input.read_until(b'\n', &mut line)?;
    line.pop_if(|last| *last == b'\n');
    line.pop_if(|last| *last == b'\r');
    Ok(line.strip_prefix(MARK).unwrap_or(&line).to_vec())
}

fn checked(bytes: Vec<u8>) -> Result<Secret, Failure> {
    match String::from_utf8(bytes) {
        Ok(text) if (1..=PASSWORD_BYTES_MAX).contains(&text.len()) => Ok(Secret::new(text)),
        _ => Err(Failure::usage(
            "the password is empty, too long, or not text",
            format!("use one line of UTF-8 with 1 to {PASSWORD_BYTES_MAX} bytes"),
        )),
    }
}

/// Reads keys one by one, Ctrl-C too. As a signal, it would end the process while the terminal's echo is off.
fn prompt(question: &str) -> Result<Secret, Failure> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let usual = tcgetattr(&terminal).map_err(io::Error::from)?;
    let mut raw = usual.clone();
    raw.make_raw();
    tcsetattr(&terminal, OptionalActions::Now, &raw).map_err(io::Error::from)?;
    let asked = terminal.write_all(printable(question).as_bytes());
    let typed = asked.map_err(Failure::from).and_then(|()| keys(&terminal));
    tcsetattr(&terminal, OptionalActions::Now, &usual).map_err(io::Error::from)?;
    terminal.write_all(b"\n")?;
    checked(typed?)
}

fn keys(mut terminal: impl Read) -> Result<Vec<u8>, Failure> {
    let (mut typed, mut key) = (Vec::new(), [0]);
    while typed.len() <= PASSWORD_BYTES_MAX && terminal.read(&mut key)? > 0 {
        match key[0] {
            b'\r' | b'\n' | 0x04 => break,
            0x03 => return Err(Failure::Interrupted),
            // Backspace removes all bytes of the last character.
            0x08 | 0x7f => while typed.pop().is_some_and(|byte| byte & 0xc0 == 0x80) {},
            // Ctrl-U
            0x15 => typed.clear(),
            other => typed.push(other),
        }
    }
    Ok(typed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_ends_and_erased_keys_are_not_part_of_a_password() {
        for piped in [
            "a b ",
            "\u{feff}a b \r",
            "a b \n",
            "a b \r\n",
            "a b \r\nmore\r\n",
        ] {
            assert_eq!(first_line(piped.as_bytes()).unwrap(), b"a b ");
        }
        assert_eq!(keys("x\x15aö\x7fb\rc".as_bytes()).unwrap(), b"ab");
        assert!(matches!(keys(&b"a\x03"[..]), Err(Failure::Interrupted)));
        assert!(checked(Vec::new()).is_err());
    }
}
