//! Connect's JSON converter and transforms.
//!
//! The first line names a transform. Lines like `set NAME=VALUE` configure it. The last line is the record's key and value.

use mainstem_convert::{CONVERTERS, TRANSFORMS};
use mainstem_plugin::{Config, Part, Plugin, Record};
use mainstem_stdx::transcript;

/// Panics if a property doesn't hold. `None` if the input is rejected before the last check.
pub(crate) fn check(text: &str) -> Option<()> {
    let (head, json) = text.rsplit_once('\n')?;
    let has_schemas = json.contains("\"schema\"").to_string();
    let mut converter = build(
        CONVERTERS,
        "JsonConverter",
        &[("schemas.enable", &has_schemas)],
    )?;
    let datum = converter.decode("t", Some(json.as_bytes())).ok()?;
    let mut record = Record {
        topic: "t".into(),
        timestamp: Some(1),
        key: datum.clone(),
        value: datum,
        ..Record::default()
    };
    let options = head
        .lines()
        .filter_map(|line| line.strip_prefix("set ")?.split_once('='));
    if let Some(mut transform) = build(TRANSFORMS, head.lines().next()?, &Vec::from_iter(options)) {
        record = transform.apply(record).ok()??;
    }
    for datum in [&record.key, &record.value] {
        let _ = converter.encode("t", datum, &mut Vec::new());
    }
    Some(())
}

fn build<T: ?Sized>(table: &[Plugin<T>], name: &str, options: &[(&str, &str)]) -> Option<Box<T>> {
    let (name, part) = match name.split_once('$') {
        Some((name, "Key")) => (name, Part::Key),
        Some((name, _)) => (name, Part::Value),
        None => (name, Part::Value),
    };
    let is_named = |plugin: &&Plugin<T>| plugin.class.rsplit('.').next() == Some(name);
    let plugin = table.iter().find(is_named)?;
    (plugin.new)(&Config::of(plugin.options, options).ok()?, part).ok()
}

/// The inputs of the crate's own tests.
pub(crate) fn samples() -> Vec<Vec<u8>> {
    let blocks = transcript::parse(include_str!("../../cases.txt"));
    let definitions = blocks
        .iter()
        .filter_map(|block| block.command.strip_prefix("define\n"));
    let names = Vec::from_iter(
        definitions
            .flat_map(str::lines)
            .filter_map(|line| line.split_once(' ')),
    );
    let mut samples = Vec::new();
    for block in &blocks {
        let command = names
            .iter()
            .rfold(block.command.clone(), |all, (name, text)| {
                all.replace(name, text)
            });
        let mut lines = command.lines();
        let name = lines
            .next()
            .unwrap_or_default()
            .trim_start_matches("transform ");
        let (options, inputs): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with("set "));
        for input in inputs {
            let json = input
                .rsplit_once("value ")
                .map_or(input, |(_, value)| value);
            samples.push(format!("{name}\n{}\n{json}", options.join("\n")).into_bytes());
        }
    }
    samples
}
