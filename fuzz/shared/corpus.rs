//! Gives a libFuzzer target its first inputs.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

/// If `FUZZ_CORPUS` names a folder, stores the samples of a target there.
pub(crate) fn add(target: &str, samples: &[Vec<u8>]) {
    let Some(corpus) = std::env::var_os("FUZZ_CORPUS") else {
        return;
    };
    let folder = Path::new(&corpus).join(target);
    std::fs::create_dir_all(&folder).unwrap();
    for sample in samples {
        let mut hasher = DefaultHasher::new();
        sample.hash(&mut hasher);
        std::fs::write(folder.join(format!("{:x}", hasher.finish())), sample).unwrap();
    }
}
