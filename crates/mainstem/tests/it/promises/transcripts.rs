//! The transcripts of a release are frozen: each of their steps is still tested, with the same result and in the same order.
//!
//! Nothing runs here. Each release's `transcripts.zip` is compared with that of the next release, and the newest with today's files, which
//! their own tests run. `transcripts.txt` lists the files. `changed-steps.txt` lists the exceptions, each with the step that replaces it.

use std::collections::BTreeMap;
use std::fs::{File, read_to_string};
use std::path::{Path, PathBuf};

use mainstem_stdx::transcript;

use super::{FROZEN, releases};

pub(super) const ARCHIVE: &str = "transcripts.zip";

/// The steps of each file, by its path of today. A step is a command with its result.
type Transcripts = BTreeMap<String, Vec<String>>;

/// A line of `changed-steps.txt`.
struct ChangedStep<'a> {
    /// The last release that had the old step.
    release: &'a str,
    file: &'a str,
    old: &'a str,
    /// `None` if no step replaces it.
    new: Option<&'a str>,
}

fn crates() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn is_content(line: &&str) -> bool {
    !line.is_empty() && !line.starts_with('#') && !line.starts_with("-- ")
}

fn checksum(step: &str) -> String {
    format!("{:08x}", crc32c::crc32c(step.as_bytes()))
}

fn steps(layout: &str, text: &str) -> Vec<String> {
    let lines = text.lines().filter(is_content);
    match layout {
        "lines" => lines.map(str::to_owned).collect(),
        "exchanges" => {
            let rows = lines.map(str::trim).filter(|it| it.starts_with("(b\""));
            rows.map(str::to_owned).collect()
        }
        "prompts" => {
            let lines = Vec::from_iter(lines);
            let steps = lines.chunk_by(|_, next| !next.starts_with(['>', '$']));
            steps.map(|it| it.join("\n")).collect()
        }
        "paragraphs" => {
            let all = text.split("\n\n").map(|it| steps("lines", it).join("\n"));
            all.filter(|it| !it.is_empty()).collect()
        }
        "blocks" => {
            let split = |block: transcript::Block| match block.expected.is_empty() {
                true => steps("lines", &block.command),
                false => vec![format!("{}\n----\n{}", block.command, block.expected)],
            };
            transcript::parse(text)
                .into_iter()
                .flat_map(split)
                .collect()
        }
        _ => panic!("unknown layout: {layout}"),
    }
}

/// The layout of a released file, and its path of today.
fn locate<'a>(list: &'a str, name: &str) -> (&'a str, String) {
    let found = list.lines().filter(is_content).find_map(|line| {
        let words = Vec::from_iter(line.split(' '));
        let rest = words[1..]
            .iter()
            .find_map(|path| name.strip_prefix(*path))?;
        Some((words[0], format!("{}{rest}", words[1])))
    });
    found.unwrap_or_else(|| panic!("transcripts.txt lacks {name}"))
}

fn unpack(list: &str, release: &str) -> Transcripts {
    let file = File::open(releases().join(release).join(ARCHIVE)).unwrap();
    let mut archive = zip::ZipArchive::new(file).unwrap();
    let mut all = Transcripts::new();
    for at in 0..archive.len() {
        let entry = archive.by_index(at).unwrap();
        if entry.is_file() {
            let (layout, path) = locate(list, entry.enclosed_name().unwrap().to_str().unwrap());
            all.insert(
                path,
                steps(layout, &std::io::read_to_string(entry).unwrap()),
            );
        }
    }
    all
}

fn today(list: &str, released: &Transcripts) -> Transcripts {
    let read = |path: &String| {
        let text = read_to_string(crates().join(path)).unwrap_or_default();
        (path.clone(), steps(locate(list, path).0, &text))
    };
    released.keys().map(read).collect()
}

fn changed_step<'a>(line: &'a str, upgrades: &str) -> ChangedStep<'a> {
    let [release, file, old, new, kind, reason] = Vec::from_iter(line.splitn(6, ' '))[..] else {
        panic!("expected RELEASE FILE OLD NEW KIND REASON: {line}");
    };
    let mut sections = upgrades.split("\n## From 0.");
    let section = sections.find(|it| it.starts_with(&format!("{release} to ")));
    let is_documented = section.is_some_and(|it| it.contains(reason));
    match kind {
        "break" | "correction" => assert!(is_documented, "docs/upgrades.md lacks this: {line}"),
        "wording" | "addition" => {}
        _ => panic!("unknown kind: {line}"),
    }
    ChangedStep {
        release,
        file,
        old,
        new: (new != "-").then_some(new),
    }
}

/// The items of `old` outside its longest common subsequence with `new`.
fn lost<'a>(old: &[&'a str], new: &[&str]) -> Vec<&'a str> {
    let mut common = vec![vec![0_usize; new.len() + 1]; old.len() + 1];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            common[i][j] = match old[i] == new[j] {
                true => common[i + 1][j + 1] + 1,
                false => common[i + 1][j].max(common[i][j + 1]),
            };
        }
    }
    let (mut lost, mut j) = (Vec::new(), 0);
    for (i, item) in old.iter().enumerate() {
        while j < new.len() && *item != new[j] && common[i][j + 1] > common[i + 1][j] {
            j += 1;
        }
        match new.get(j) == Some(item) {
            true => j += 1,
            false => lost.push(*item),
        }
    }
    lost
}

/// Describes what a file has lost without an exception. `None` if there is nothing.
fn compare(old: &[String], new: &[String], changes: &[&ChangedStep<'_>]) -> Option<String> {
    let [old, new] = [old, new].map(|it| Vec::from_iter(it.iter().map(String::as_str)));
    let (mut removed, added) = (lost(&old, &new), lost(&new, &old));
    let has = |steps: &[&str], sum: &str| steps.iter().any(|it| checksum(it) == sum);
    let mut report = Vec::new();
    for change in changes {
        match has(&removed, change.old) && change.new.is_none_or(|sum| has(&new, sum)) {
            true => removed.retain(|it| checksum(it) != change.old),
            false => report.push(format!("the exception for {} doesn't apply", change.old)),
        }
    }
    report.extend(
        removed
            .iter()
            .map(|it| format!("OLD {}\n{it}", checksum(it))),
    );
    if report.is_empty() {
        return None;
    }
    report.extend(added.iter().map(|it| format!("NEW {}\n{it}", checksum(it))));
    Some(report.join("\n"))
}

#[test]
fn every_released_step_is_kept_or_listed() {
    let [list, changes] = ["transcripts.txt", "changed-steps.txt"]
        .map(|it| read_to_string(releases().join(it)).unwrap());
    let upgrades = read_to_string(crates().join("../docs/upgrades.md")).unwrap();
    let changes = changes.lines().filter(is_content);
    let changes = Vec::from_iter(changes.map(|it| changed_step(it, &upgrades)));
    let archives = FROZEN
        .iter()
        .filter_map(|(name, _)| name.strip_suffix(ARCHIVE));
    let (mut later, mut reports) = (None, Vec::new());
    for release in archives.rev().map(|it| it.trim_end_matches('/')) {
        let released = unpack(&list, release);
        let mut next = later.unwrap_or_else(|| today(&list, &released));
        for (file, old) in &released {
            assert!(!old.is_empty(), "{file} has another layout");
            let own = changes
                .iter()
                .filter(|it| it.release == release && it.file == file.as_str());
            let new = next.remove(file).unwrap_or_default();
            let report = compare(old, &new, &Vec::from_iter(own));
            reports.extend(report.map(|it| format!("== {release} {file}\n{it}\n")));
        }
        later = Some(released);
    }
    assert!(later.is_some(), "no release has transcripts");
    let remedy = "Restore each old step, or list it in tests/releases/changed-steps.txt.";
    assert!(reports.is_empty(), "{}{remedy}", reports.concat());
}

#[test]
fn only_new_steps_and_comments_need_no_exception() {
    for (layout, old, new, is_kept) in [
        ("prompts", "> a\n1\n> b", "> a\n1\n\n> c\n> b", true),
        ("prompts", "> a\n1", "> a\n1\n1", false),
        ("prompts", "> a", "> a\n! error", false),
        ("prompts", "> a\n> b", "> b\n> a", false),
        ("prompts", "> a\n> a", "> a", false),
        ("blocks", "a\n----\n400", "# Why.\na\n----\n400", true),
        ("blocks", "a\n----\n400", "a\n----\n422", false),
        ("blocks", "a\n----\n400", "a --flag\n----\n400", false),
        ("blocks", "a\n----", "a\n----\nrow", false),
        ("exchanges", "(b\"Q\", ZT)", "(b\"Q\", ZE)", false),
        ("exchanges", "(b\"Q\", ZT)", "// (b\"Q\", ZT)", false),
        ("paragraphs", "a\n1\n\nb", "a\n1\n2\n\nb", false),
        ("lines", "a => 1", "", false),
    ] {
        let report = compare(&steps(layout, old), &steps(layout, new), &[]);
        assert_eq!(report.is_none(), is_kept, "{new}: {report:?}");
    }
}

#[test]
fn an_exception_allows_only_its_own_replacement() {
    let line = format!("4 f {} {} break why", checksum("400"), checksum("422"));
    let change = changed_step(&line, "\n## From 0.4 to 0.5\nwhy");
    for (new, is_allowed) in [("422", true), ("200", false), ("400", false)] {
        let report = compare(&["400".to_owned()], &[new.to_owned()], &[&change]);
        assert_eq!(report.is_none(), is_allowed, "{new}: {report:?}");
    }
}
