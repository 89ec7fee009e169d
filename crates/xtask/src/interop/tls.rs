//! `cargo xtask interop tls`: stores from `keytool` and `openssl`, with Java, kcat and OpenSSL as clients. Both systems get the same properties.

use std::process::Command;

use anyhow::Result;

use super::programs::{class_path, must};
use super::systems::{Profile, TempDir, Which, binary};

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("tls")?;
    let mut script = Command::new("python3");
    script.arg(crate::root().join("interop/tls/interop.py"));
    script.arg(class_path()?).current_dir(dir.path());
    if which == Which::Mainstem {
        script.arg(binary(profile)?);
    }
    must(&mut script)
}
