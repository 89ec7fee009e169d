//! `cargo xtask interop secure`: the commands that `mainstem server --secure` prints, and `mainstem user`, `acl` and `quota` on each system.

use std::process::Command;

use anyhow::Result;

use super::programs::{class_path, must, python};
use super::systems::{Profile, TempDir, Which, binary};

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("secure")?;
    let mut script = Command::new(python()?);
    script.arg(crate::root().join("interop/secure/interop.py"));
    script.arg(class_path()?).arg(binary(profile)?);
    script.args((which == Which::Kafka).then_some("kafka"));
    must(script.current_dir(dir.path()))
}
