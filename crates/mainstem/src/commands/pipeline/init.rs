//! `mainstem pipeline init`: copies a template into a folder. It never replaces a file.

use std::io::{self, Write};
use std::path::Path;

use mainstem_pipeline::Template;
use serde_json::json;

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{print, say};

/// Most repositories have these files already, and the pipeline works without ours.
const OPTIONAL: [&str; 2] = [".gitignore", "README.md"];
const NEXT_STEPS: &str = "  mainstem pipeline lint     # check the design
  mainstem pipeline test     # run the tests, without a node
  mainstem server            # start a node, in another terminal
  mainstem pipeline plan     # see what would change
  mainstem pipeline apply    # run it";

pub(super) fn run(global: &Global, folder: &Path, template: Template) -> Result<(), Failure> {
    let exists = |name: &str| folder.join(name).symlink_metadata().is_ok();
    let (existing, new): (Vec<_>, Vec<_>) = template.files().partition(|(name, _)| exists(name));
    if let Some((name, _)) = existing.iter().find(|(name, _)| !OPTIONAL.contains(name)) {
        return Err(Failure::with_hint(
            format!(
                "{} exists already, so nothing was written",
                folder.join(name).display()
            ),
            "name a new folder: mainstem pipeline init DIR",
        ));
    }
    let paths: Vec<_> = new.iter().map(|(name, _)| folder.join(name)).collect();
    for (path, (_, text)) in paths.iter().zip(&new) {
        create(path, text).map_err(|error| {
            Failure::with_hint(
                format!("cannot create {}: {error}", path.display()),
                "name a folder that you can write to",
            )
        })?;
    }
    for path in paths.iter().map(|path| path.to_string_lossy()) {
        if global.json {
            print(&format!(
                "{}\n",
                json!({"template": template.name, "created": path})
            ))?;
        } else {
            say(global, &format!("created {path}"));
        }
    }
    if !global.json {
        say(
            global,
            &format!(
                "\nRead {}. Then, in its folder:\n{NEXT_STEPS}",
                folder.join(mainstem_pipeline::MANIFEST).display()
            ),
        );
    }
    Ok(())
}

fn create(path: &Path, text: &str) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    std::fs::File::create_new(path)?.write_all(text.as_bytes())
}
