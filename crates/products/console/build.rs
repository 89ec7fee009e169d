//! Lists the built pages for `src/assets.rs`, so that `cargo build` needs no npm.

use std::path::PathBuf;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=assets");
    let mut rows = Vec::new();
    for entry in fs::read_dir("assets")? {
        let name = entry?.file_name();
        let path = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/assets/", {name:?})"#);
        rows.push(format!("({name:?}, include_bytes!({path})),\n"));
    }
    rows.sort();
    let list = PathBuf::from(env::var("OUT_DIR")?).join("assets.rs");
    Ok(fs::write(list, format!("&[\n{}]", rows.concat()))?)
}
