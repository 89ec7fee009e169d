//! The notice that keeps people from measuring or deploying the build of plain `cargo run`.

use std::io::Write;

use mainstem_terminal::streams::stderr;

/// `None` in an optimised build. Benchmarks look for the words "debug build".
pub(crate) const NOTICE: Option<&str> = match cfg!(debug_assertions) {
    true => {
        Some("this debug build is several times slower; for the fast one, use cargo run --release")
    }
    false => None,
};

/// Uses standard error, so that scripts get the same output from every build.
pub(crate) fn print_notice() {
    if let Some(notice) = NOTICE {
        // The command must not fail for a note.
        let _ = writeln!(stderr(), "note: {notice}");
    }
}
