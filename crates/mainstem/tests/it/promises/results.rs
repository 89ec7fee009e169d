//! Transcripts of results that no other transcript has: the types of a file, partly stored requests, time zones and error codes.
//!
//! | first line of a step | meaning |
//! |---|---|
//! | `server OPTIONS` | starts the node for the following steps |
//! | `psql NAME=VALUE;...` | logs in with these parameters, and sends each further line as a query |
//! | anything else | the step is a shell script |

use mainstem_stdx::transcript;

use super::{Shell, releases};
use crate::connect::check_file;
use crate::psql::Client;

#[test]
fn each_step_has_its_result() {
    let mut shell = Shell::new();
    let text = std::fs::read_to_string(releases().join("defaults.txt")).unwrap();
    let found = transcript::run(&text, |step| {
        if let Some(options) = step.strip_prefix("server ") {
            shell.start(options);
            String::new()
        } else if let Some(session) = step.strip_prefix("psql ") {
            psql(&shell, session)
        } else {
            // An empty line would end the step.
            shell.run(step, "").out.replace("\n\n", "\n")
        }
    });
    check_file("tests/releases/defaults.txt", &found);
}

fn psql(shell: &Shell, session: &str) -> String {
    let mut lines = session.lines();
    let parameters = lines.next().unwrap().split(';');
    let parameters = String::from_iter(parameters.map(|it| it.replacen('=', "\0", 1) + "\0"));
    let first = format!("\0\x03\0\0{parameters}\0");
    let mut client = Client::open(shell.node.as_ref().unwrap(), first.as_bytes());
    let login = client.responses(b'Z');
    if !login.ends_with("ZI") {
        return login;
    }
    let responses = lines.map(|query| {
        client.send(b"Q", format!("{query}\0").as_bytes());
        client.responses(b'Z') + "\n"
    });
    responses.collect()
}
