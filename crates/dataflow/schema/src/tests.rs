//! Runs the `cases.txt` of a format. `UPDATE=1` rewrites the expected output.
//!
//! A case is a command, optional lines `import NAME SCHEMA`, and inputs. Each input gives one line:
//!
//! - `print`, `normalize`: an input is a schema.
//! - `compare`, `explain`: an input is `WRITER -> READER`.
//! - `encode SCHEMA`: an input is JSON, which is encoded and decoded again.
//! - `decode SCHEMA`: an input is a payload in hex.

use std::error::Error;

use mainstem_stdx::transcript;

use crate::{Schema, SchemaType, wire};

pub(crate) fn check_cases(schema_type: SchemaType, folder: &str) {
    let path = format!("{}/src/{folder}/cases.txt", env!("CARGO_MANIFEST_DIR"));
    let expected = std::fs::read_to_string(&path).unwrap();
    let found = transcript::run(&expected, |case| {
        let (command, rest) = case.split_once('\n').unwrap();
        let imports = rest
            .lines()
            .map_while(|line| line.strip_prefix("import ")?.split_once(' '));
        let imports = Vec::from_iter(imports.map(|(name, text)| (name.into(), text.into())));
        let outputs = rest
            .lines()
            .skip(imports.len())
            .map(|input| run(schema_type, &imports, command, input));
        outputs
            .map(|output| output.unwrap_or_else(|error| format!("error: {error}")) + "\n")
            .collect::<String>()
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
}

fn run(
    schema_type: SchemaType,
    imports: &[(String, String)],
    command: &str,
    input: &str,
) -> Result<String, Box<dyn Error>> {
    let parse = |text: &str| {
        Schema::parse(schema_type, text, imports).inspect(|schema| {
            let again = Schema::parse(schema_type, schema.canonical(), imports).unwrap();
            assert_eq!(again.canonical(), schema.canonical());
            assert_eq!(again.can_read(schema), [], "{text}");
        })
    };
    let (mut payload, mut json) = (Vec::new(), Vec::new());
    match command.split_once(' ').unwrap_or((command, "")) {
        ("print", _) => {
            let schema = parse(input)?;
            schema.check_new()?;
            Ok(schema.canonical().to_owned())
        }
        ("normalize", _) => Ok(parse(input)?.normalized()),
        ("compare" | "explain", _) => {
            let (writer, reader) = input.split_once(" -> ").unwrap();
            let reasons = parse(reader)?.can_read(&parse(writer)?);
            Ok(match command {
                _ if reasons.is_empty() => "compatible".to_owned(),
                "explain" => Vec::from_iter(reasons.iter().map(ToString::to_string)).join("\n"),
                _ => Vec::from_iter(
                    reasons
                        .iter()
                        .map(|reason| format!("{} {}", reason.error_type, reason.path)),
                )
                .join(", "),
            })
        }
        ("encode", schema) => {
            let schema = parse(schema)?;
            schema.encode_json(input.as_bytes(), &mut payload)?;
            schema.to_json(&payload, &mut json).unwrap();
            if schema_type == SchemaType::Avro {
                json.extend(format!(" {payload:02x?}").replace(',', "").bytes());
            }
            Ok(String::from_utf8(json)?)
        }
        ("decode", schema) => {
            let schema = parse(schema)?;
            payload.extend(
                input
                    .split(' ')
                    .map(|byte| u8::from_str_radix(byte, 16).unwrap()),
            );
            assert_eq!(
                schema.validate(&payload),
                schema.to_json(&payload, &mut json)
            );
            schema.validate(&payload)?;
            Ok(String::from_utf8(json)?)
        }
        _ => panic!("unknown command {command}"),
    }
}

/// Puts `outer` into its own `@` again and again, and finally `core`.
pub(crate) fn nest(outer: &str, levels: usize, core: &str) -> String {
    let (open, close) = outer.split_once('@').unwrap();
    numbered(open, levels) + core + &close.repeat(levels)
}

/// Repeats a text, with its number for `<n>` and the next number for `<n+1>`.
pub(crate) fn numbered(text: &str, count: usize) -> String {
    (0..count)
        .map(|n| {
            text.replace("<n>", &n.to_string())
                .replace("<n+1>", &(n + 1).to_string())
        })
        .collect()
}

#[test]
fn the_wire_header_has_a_magic_byte_and_an_id() {
    let mut bytes = Vec::new();
    wire::write_header(258, &mut bytes);
    assert_eq!(bytes, [0, 0, 0, 1, 2]);
    assert_eq!(wire::split(&[0, 0, 0, 1, 2, 9]), Ok((258, &[9][..])));
    assert_eq!(
        wire::split(&[0; 4]),
        Err(wire::WireError::TooShort { length: 4 })
    );
    assert_eq!(
        wire::split(b"{    }"),
        Err(wire::WireError::UnknownMagic { magic: b'{' })
    );
}

#[test]
fn a_schema_id_in_a_header_wins() {
    let guid = wire::SchemaId::Guid(uuid::Uuid::from_bytes([7; 16]));
    let named = [&[1][..], &[7; 16]].concat();
    let indexed = [&named[..], &[2, 4]].concat();
    let value = [0, 0, 0, 0, 1, 9];
    for (header, wanted) in [
        (None, Ok((1.into(), vec![9]))),
        (Some(&named[..]), Ok((guid, value.to_vec()))),
        (Some(&indexed), Ok((guid, vec![2, 4, 0, 0, 0, 0, 1, 9]))),
        (Some(&[0, 0, 0, 0, 5]), Ok((5.into(), value.to_vec()))),
        (Some(&named[..16]), Err(wire::WireError::BadHeader)),
        (Some(&[]), Err(wire::WireError::BadHeader)),
    ] {
        let found = wire::locate(header, &value).map(|(id, payload)| (id, payload.into_owned()));
        assert_eq!(found, wanted, "{header:?}");
    }
    let headers = [("a", Some("1")), ("a", Some("2")), ("b", Some("3"))];
    assert_eq!(wire::header(&headers, "a"), Some(&b"2"[..]));
}
