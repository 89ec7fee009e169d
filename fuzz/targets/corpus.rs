//! Gives a target its first inputs.

use std::path::Path;

/// If `FUZZ_CORPUS` names a folder, stores the samples of a target there.
pub(crate) fn seed(target: &str, samples: Vec<Vec<u8>>) {
    let Some(corpus) = std::env::var_os("FUZZ_CORPUS") else {
        return;
    };
    let folder = Path::new(&corpus).join(target);
    std::fs::create_dir_all(&folder).unwrap();
    for (number, sample) in samples.iter().enumerate() {
        std::fs::write(folder.join(format!("sample-{number}")), sample).unwrap();
    }
}
