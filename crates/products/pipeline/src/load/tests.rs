//! Transcripts of loading and linting, hostile files, and the docs. `UPDATE=1` rewrites the expected output.
//!
//! A case is the text of `pipeline.yaml`. A line `== path` starts another file, and `== --var NAME` the value of a variable.

use std::collections::BTreeMap;
use std::path::Path;

use mainstem_stdx::transcript;

use crate::limits::FILE_BYTES;
use crate::testing::Suite;
use crate::{Folder, MANIFEST, Pipeline, Template, Vars, lint};

pub(crate) fn load(case: &str) -> Result<Pipeline, String> {
    let case = format!("{MANIFEST}\n{case}");
    let files: BTreeMap<_, _> = case
        .split("\n== ")
        .filter_map(|file| file.split_once('\n'))
        .collect();
    let vars = files
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("--var ")?.into(), (*value).into())));
    let vars = vars.collect();
    Pipeline::load(&Folder::from_files(files), &vars)
        .map_err(|problems| problems.to_string().replace("\n\n", "\n"))
}

pub(crate) fn golden(path: &str, rewrite: impl Fn(&str) -> String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    let old = std::fs::read_to_string(&path).unwrap();
    let new = rewrite(&old);
    if std::env::var_os("UPDATE").is_some() {
        return std::fs::write(path, new).unwrap();
    }
    assert!(old == new, "{} should be:\n{new}", path.display());
}

fn check(name: &str, show: fn(&Pipeline) -> Vec<String>) {
    let perform = |case: &str| {
        let shown =
            load(case).map_or_else(|problems| problems, |pipeline| show(&pipeline).join("\n"));
        assert!(!shown.contains("hunter"), "{shown}");
        shown
    };
    golden(&format!("src/load/transcripts/{name}.txt"), |text| {
        transcript::run(text, perform)
    });
}

fn lowered(pipeline: &Pipeline) -> Vec<String> {
    let topics = pipeline
        .topics
        .iter()
        .map(|topic| format!("topic {} {:?}", topic.name, topic.configs));
    let connectors = pipeline.connectors.iter().map(|found| {
        format!(
            "connector {} {:?} {:?}",
            found.name, found.topics, found.config
        )
    });
    let generated = pipeline
        .script
        .definitions()
        .iter()
        .filter(|planned| pipeline.places[&planned.name].file == MANIFEST);
    let alerts = pipeline.alerts.iter().map(|rule| {
        let keys = [&rule.topic, &rule.subject, &rule.above, &rule.summary];
        format!(
            "alert {} {:?}",
            rule.name,
            Vec::from_iter(keys.into_iter().flatten())
        )
    });
    topics
        .chain(connectors)
        .chain(generated.map(|planned| planned.text.clone()))
        .chain(alerts)
        .collect()
}

#[test]
fn files_are_lowered_or_refused() {
    for name in ["manifest", "wiring", "secrets", "quality"] {
        check(name, lowered);
    }
}

#[test]
fn quality_rules_find_violations() {
    check("violations", |pipeline| {
        let suite = Suite::load(pipeline).unwrap();
        let outcomes = suite.cases().iter().map(|case| suite.run(case, 1));
        outcomes
            .map(|outcome| match outcome.failure {
                Some(failure) => format!("{failure:?}"),
                None => format!("passed: {}", outcome.name),
            })
            .collect()
    });
}

#[test]
fn every_lint_rule_finds_something() {
    check("lint", |pipeline| {
        let findings = lint::check(pipeline);
        let lines = findings.iter().map(|found| {
            format!(
                "{} {} [{}] {}: {}",
                found.place.line,
                found.level.name(),
                found.rule.unwrap_or("mistake"),
                found.message,
                found.remedy
            )
        });
        lines.collect()
    });
    for rule in lint::RULES {
        assert!(
            include_str!("transcripts/lint.txt").contains(&format!("[{}]", rule.name)),
            "{}",
            rule.name
        );
    }
}

#[test]
fn the_docs_list_every_rule_and_key() {
    golden("../../../docs/pipelines/lint.md", |page| {
        let head = "|---|---|---|---|";
        let (before, rest) = page.split_once(head).unwrap();
        let rows = lint::RULES.iter().map(|rule| {
            format!(
                "\n| `{}` | {} | {} | {} |",
                rule.name,
                rule.level.name(),
                rule.summary,
                rule.reason
            )
        });
        format!(
            "{before}{head}{}\n\n{}",
            String::from_iter(rows),
            rest.split_once("\n\n").unwrap().1
        )
    });
    let page = include_str!("../../../../../docs/pipelines/reference.md");
    let quality = super::quality::KINDS.into_iter().flat_map(<[_; 2]>::from);
    let lists = quality.chain([super::KEYS, super::topics::KEYS, super::alerts::KEYS]);
    for key in lists.flat_map(str::split_whitespace) {
        assert!(page.contains(&format!("`{key}`")), "{key}");
    }
}

#[test]
fn bombs_are_refused() {
    let aliases = |copies| {
        let levels = (0..40).map(|at| {
            format!(
                "k{at}: &a{} [{}]\n",
                at + 1,
                format!("*a{at},").repeat(copies)
            )
        });
        format!("name: &a0 x\n{}", String::from_iter(levels))
    };
    for (case, wanted) in [
        (aliases(9), "too many values"),
        (aliases(1), "levels"),
        ("- ".repeat(50_000), "levels"),
        ("[".repeat(50_000), "error"),
        ("a: &a [*a]".into(), "contains itself"),
        (
            format!(
                "vars: {{a: {}}}\nowner: {}",
                "x".repeat(9000),
                "${a}".repeat(9000)
            ),
            "too much text",
        ),
        (
            (0..150).map(|at| format!("k{at}: 1\n")).collect(),
            "and 51 more",
        ),
        ("name: x\ntopics: {\"\\e[2J\": {}}".into(), "error"),
    ] {
        let problems = load(&case).unwrap_err();
        assert!(
            problems.contains(wanted) && !problems.contains('\x1b'),
            "{problems}"
        );
    }
}

#[test]
fn a_cut_file_never_panics_or_shows_a_secret() {
    let text = "name: é\nsources:\n  a: &a {connector.class: \"${é}\", password: 'hunter2'}\n  b:\n    <<: *a\n    token: >\n      hunter3\n    url: \"pg://u:hunter4@h\"\n";
    for (at, _) in text.char_indices() {
        let problems = load(&text[..at]).unwrap_err();
        assert!(!problems.contains("hunter"), "{problems}");
    }
}

#[test]
fn only_plain_files_inside_the_folder_are_read() {
    let outer = tempfile::tempdir().unwrap();
    let root = outer.path().join("shop");
    std::fs::create_dir_all(root.join("directory.sql")).unwrap();
    let write = |path: &str, bytes: &[u8]| std::fs::write(root.join(path), bytes).unwrap();
    write("../outside.sql", b"");
    write("large.sql", &vec![b' '; FILE_BYTES + 1]);
    write("binary.sql", b"\xff");
    write("good.sql", "\u{feff}-- From Windows.\r\n".as_bytes());
    std::os::unix::fs::symlink("../outside.sql", root.join("link.sql")).unwrap();
    std::os::unix::fs::symlink("..", root.join("up")).unwrap();
    for (path, wanted) in [
        ("./good.sql", "loaded"),
        ("link.sql", "leaves"),
        ("up", "leaves"),
        ("large.sql", "too large"),
        ("binary.sql", "UTF-8"),
        ("directory.sql", "no file"),
    ] {
        write(MANIFEST, format!("name: shop\nsql: {path}").as_bytes());
        let loaded = Pipeline::load(&Folder::read(&root.join(MANIFEST)).unwrap(), &Vars::new());
        let shown = loaded.map_or_else(|problems| problems.to_string(), |_| "loaded".into());
        assert!(shown.contains(wanted), "{path}: {shown}");
    }
}

#[test]
fn subdirectories_of_sql_and_tests_are_read() {
    let files = [
        (MANIFEST, "name: shop\ntopics: {o: }"),
        ("sql/raw/O.SQL", "CREATE SOURCE o (id INT)"),
        ("sql/.old/o.sql", "not read"),
        ("postgres/tables.sql", "not read"),
        ("tests/a/b/c.yaml", ""),
        ("tests/a/d.yaml", ""),
    ];
    let root = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    std::os::unix::fs::symlink("..", root.path().join("sql/cycle")).unwrap();
    for folder in [
        Folder::read(root.path()).unwrap(),
        Folder::from_files(files),
    ] {
        let pipeline = Pipeline::load(&folder, &Vars::new()).unwrap();
        assert_eq!(pipeline.places["o"].file, "sql/raw/O.SQL");
        assert_eq!(pipeline.tests, ["tests/a/b/c.yaml", "tests/a/d.yaml"]);
    }
}

#[test]
fn the_templates_of_the_demo_take_its_prefix() {
    let vars = Vars::from([("prefix".into(), "demo-1.".into())]);
    for template in [Template::ORDERS_PAYMENTS, Template::ANOMALY_DETECTION] {
        let pipeline = Pipeline::load(&template.folder(), &vars).unwrap();
        assert_eq!(pipeline.name, format!("demo-1.{}", template.name));
    }
}
