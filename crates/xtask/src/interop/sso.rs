//! `cargo xtask interop sso`: Chromium, Java and librdkafka log in to a secured cluster through a real identity provider.

use anyhow::Result;

use super::programs::{Program, class_path, must, node, python};
use super::systems::{Profile, TempDir, Which, binary};

pub fn run(which: Which, profile: Profile) -> Result<()> {
    if which == Which::Kafka {
        println!("  skipped: Apache Kafka has no console");
        return Ok(());
    }
    let dir = TempDir::new("sso")?;
    // This only copies the module beside the script that imports it.
    node(Program::Sso, "provider.mjs")?;
    let mut script = node(Program::Sso, "check.mjs")?;
    script.arg(binary(profile)?).arg(class_path()?);
    script.arg(python()?).arg(crate::root().join("interop/sso"));
    must(script.current_dir(dir.path()))
}
