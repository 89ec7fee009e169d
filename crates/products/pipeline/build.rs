//! Lists the files of the repository's `templates` folder for `src/template.rs`.

use std::path::PathBuf;
use std::{env, fs};

const TEMPLATES: &str = "../../../templates";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={TEMPLATES}");
    let mut rows = Vec::new();
    let mut folders = vec![PathBuf::from(TEMPLATES)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let extension = path.extension().and_then(|text| text.to_str());
            if path.is_dir() {
                // Sinks write to `data` if somebody applies a template in place.
                folders.extend((!path.ends_with("data")).then_some(path));
            } else if matches!(
                extension,
                Some("yaml" | "sql" | "json" | "jsonl" | "md" | "py")
            ) || path.ends_with(".gitignore")
            {
                let name = path.strip_prefix(TEMPLATES)?;
                let file = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/", {path:?})"#);
                rows.push(format!("({name:?}, include_str!({file})),\n"));
            }
        }
    }
    rows.sort();
    let list = PathBuf::from(env::var("OUT_DIR")?).join("templates.rs");
    Ok(fs::write(list, format!("&[\n{}]", rows.concat()))?)
}
