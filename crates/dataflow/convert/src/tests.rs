//! Runs cases.txt, whose first lines explain its format. `UPDATE=1` rewrites the expected output.

use mainstem_plugin::{
    Config, ConvertError, Converter, Datum, Header, InvalidOption, Part, Plugin, Record,
};
use mainstem_stdx::transcript;

use crate::{CONVERTERS, PREDICATES, TRANSFORMS};

type Options<'a> = [(&'a str, &'a str)];
type Stage = Box<dyn FnMut(&str) -> Result<String, ConvertError>>;

#[test]
fn every_case_gives_its_output() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/cases.txt");
    let expected = std::fs::read_to_string(path).unwrap();
    let mut names: Vec<(String, String)> = Vec::new();
    let found = transcript::run(&expected, |command| {
        if let Some(definitions) = command.strip_prefix("define\n") {
            let pairs = definitions.lines().filter_map(|line| line.split_once(' '));
            names.extend(pairs.map(|(name, text)| (name.into(), text.into())));
            return String::new();
        }
        let command = names.iter().rfold(command.to_owned(), |all, (name, text)| {
            all.replace(name, text)
        });
        names
            .iter()
            .fold(run(&command), |all, (name, text)| all.replace(text, name))
    });
    if std::env::var_os("UPDATE").is_some() {
        return std::fs::write(path, found).unwrap();
    }
    for (found, expected) in transcript::parse(&found)
        .iter()
        .zip(transcript::parse(&expected))
    {
        assert_eq!(found.expected, expected.expected, "{}", found.command);
    }
    for plugin in TRANSFORMS {
        let name = plugin.class.rsplit('.').next().unwrap();
        assert!(
            expected.contains(&format!("transform {name}")),
            "{name} has no case"
        );
    }
}

#[test]
fn a_long_name_with_many_children_is_not_flattened() {
    let children = Vec::from_iter((0..1000).map(|index| format!("\"{index}\":0"))).join(",");
    let name = "a".repeat(100_000);
    let output = run(&format!(
        "transform Flatten$Value\nvalue {{\"{name}\":{{{children}}}}}"
    ));
    assert!(output.starts_with("error: the result is too large"));
}

/// Returns one line for each input.
fn run(command: &str) -> String {
    let (head, rest) = command.split_once('\n').unwrap_or((command, ""));
    let options = rest
        .lines()
        .map_while(|line| line.strip_prefix("set ")?.split_once('='));
    let options = Vec::from_iter(options);
    let mut stage = match stage(&Vec::from_iter(head.split(' ')), &options) {
        Ok(stage) => stage,
        Err(problem) => return format!("invalid: {problem}"),
    };
    let outputs = rest.lines().skip(options.len()).map(|input| {
        let output = stage(input);
        assert_eq!(stage(input), output, "a cache changed the result");
        match output {
            Err(ConvertError::Bad(cause)) => format!("error: {cause}\n"),
            output => output.unwrap() + "\n",
        }
    });
    outputs.collect()
}

fn stage(words: &[&str], options: &Options) -> Result<Stage, InvalidOption> {
    let mut notation = Notation::new();
    Ok(match words {
        ["convert", from, to] => {
            let mut from = build(CONVERTERS, from, options, "from.")?;
            let mut to = build(CONVERTERS, to, options, "to.")?;
            Box::new(move |input| encode(&mut *to, &decode(&mut *from, input)?))
        }
        ["predicate", name] => {
            let predicate = build(PREDICATES, name, options, "")?;
            Box::new(move |input| Ok(predicate.test(&notation.read(input)).to_string()))
        }
        ["transform", name] => {
            let mut transform = build(TRANSFORMS, name, options, "")?;
            Box::new(move |input| {
                let record = notation.read(input);
                let before = notation.print(&record);
                let Some(record) = transform.apply(record)? else {
                    return Ok("dropped".to_owned());
                };
                let mut changes = notation.print(&record);
                changes.retain(|part| !before.contains(part));
                Ok(if changes.is_empty() {
                    "unchanged".to_owned()
                } else {
                    changes.join(" | ")
                })
            })
        }
        _ => panic!("unknown command {words:?}"),
    })
}

fn build<T: ?Sized>(
    table: &[Plugin<T>],
    name: &str,
    options: &Options,
    prefix: &str,
) -> Result<Box<T>, InvalidOption> {
    let (name, part) = name.split_once('$').unwrap_or((name, ""));
    let plugin = table
        .iter()
        .find(|plugin| plugin.class.rsplit('.').next() == Some(name))
        .unwrap();
    assert_eq!(plugin.has_parts, !part.is_empty());
    let options = options
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, *value)));
    let config = Config::of(plugin.options, &Vec::from_iter(options))
        .map_err(|mut problems| problems.remove(0))?;
    (plugin.new)(
        &config,
        if part == "Key" {
            Part::Key
        } else {
            Part::Value
        },
    )
}

fn decode(converter: &mut dyn Converter, text: &str) -> Result<Datum, ConvertError> {
    let bytes: Vec<u8> = match text.strip_prefix("0x") {
        Some(hex) => (0..hex.len() / 2)
            .map(|index| u8::from_str_radix(&hex[index * 2..][..2], 16).unwrap())
            .collect(),
        None => text.into(),
    };
    converter.decode("t", (text != "none").then_some(&bytes))
}

fn encode(converter: &mut dyn Converter, datum: &Datum) -> Result<String, ConvertError> {
    let mut bytes = Vec::new();
    Ok(match converter.encode("t", datum, &mut bytes)? {
        false => "none".to_owned(),
        true if bytes.iter().min() >= Some(&b' ') => String::from_utf8(bytes).unwrap(),
        true => bytes
            .iter()
            .fold("0x".to_owned(), |hex, byte| format!("{hex}{byte:02x}")),
    })
}

/// Records as text. It holds a JSON converter without schemas, and one with them.
struct Notation([Box<dyn Converter>; 2]);

impl Notation {
    fn new() -> Self {
        Self(["false", "true"].map(|has_schemas| {
            let options = [("schemas.enable", has_schemas)];
            build(CONVERTERS, "JsonConverter", &options, "").unwrap()
        }))
    }

    fn read(&mut self, line: &str) -> Record {
        let mut datum = |text: &str| {
            decode(
                &mut *self.0[usize::from(text.starts_with("{\"schema\""))],
                text,
            )
            .unwrap()
        };
        let mut record = Record {
            topic: "t".into(),
            ..Record::default()
        };
        for part in line.split(" | ") {
            match part.split_once(' ').unwrap() {
                ("topic", text) => record.topic = text.into(),
                ("partition", text) => record.partition = text.parse().ok(),
                ("offset", text) => record.offset = text.parse().ok(),
                ("timestamp", text) => record.timestamp = text.parse().ok(),
                ("key", text) => record.key = datum(text),
                ("value", text) => record.value = datum(text),
                ("headers", text) => {
                    let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
                    record.headers.extend(pairs.map(|(name, text)| Header {
                        name: name.into(),
                        value: datum(text),
                    }));
                }
                other => panic!("unknown part {other:?}"),
            }
        }
        record
    }

    fn print(&mut self, record: &Record) -> Vec<String> {
        let mut text = |datum: &Datum| {
            encode(&mut *self.0[usize::from(datum.schema.is_some())], datum).unwrap()
        };
        let headers: String = record
            .headers
            .iter()
            .map(|header| format!(" {}={}", header.name, text(&header.value)))
            .collect();
        vec![
            format!("topic {}", record.topic),
            format!("partition {}", serde_json::json!(record.partition)),
            format!("timestamp {}", serde_json::json!(record.timestamp)),
            format!("key {}", text(&record.key)),
            format!("value {}", text(&record.value)),
            format!("headers{headers}"),
        ]
    }
}
