//! Transcripts of the group state machine: each command with the resulting records, replies and timers.
//!
//! Every transcript is also replayed from its records and must end in the same state. `UPDATE=1 cargo tests` rewrites the
//! transcripts.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::too_many_lines,
    reason = "a test may fail loudly and list many cases"
)]

mod batches;
mod consumers;
mod in_flight;
mod machine;
mod random;
mod rig;
mod share_groups;
mod share_states;
mod streams;
mod tombstones;
mod transactions;

use std::path::Path;

use mainstem_stdx::transcript;

use machine::Machine;

fn check(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("testdata")
        .join(format!("{name}.txt"));
    let text = std::fs::read_to_string(&path).unwrap();
    let mut machine = Machine::default();
    let came = transcript::run(&text, |command| machine.perform(command));
    machine.check_replay();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, came).unwrap();
        return;
    }
    assert_eq!(
        came, text,
        "{name}: run with UPDATE=1 and look at the difference"
    );
}

macro_rules! transcripts {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            check(stringify!($name));
        }
    )*};
}

transcripts! {
    first_generation
    member_leaves
    session_expires
    static_members
    static_returns
    full_groups
    commits
    refusals
    deletion_and_expiry
    expiry_in_rebalance
    expiry_needs_a_confirmed_clock
    full_disk
    pending_offsets
    pending_offsets_removed
    transactional_commits
}
