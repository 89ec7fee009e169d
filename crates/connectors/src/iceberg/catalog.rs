//! Reads the options `iceberg.catalog` and `iceberg.catalog.*`.

use mainstem_plugin::{Config, Files, Problem};
use mainstem_sinks::LakeOptions;

pub(super) const WAREHOUSE: &str = "iceberg.catalog.warehouse";
pub(super) const URI: &str = "iceberg.catalog.uri";

/// Options that select an implementation, and the values that mean ours.
const IMPLEMENTATIONS: &[(&str, &[&str])] = &[
    ("iceberg.catalog.type", &["jdbc", "sql"]),
    (
        "iceberg.catalog.catalog-impl",
        &["org.apache.iceberg.jdbc.JdbcCatalog"],
    ),
    (
        "iceberg.catalog.io-impl",
        &[
            "org.apache.iceberg.hadoop.HadoopFileIO",
            "org.apache.iceberg.io.ResolvingFileIO",
        ],
    ),
];

pub(super) struct Catalog {
    name: String,
    warehouse: String,
    file: Option<String>,
}

impl Catalog {
    pub(super) fn read(config: &Config) -> Result<Self, Problem> {
        for (option, supported) in IMPLEMENTATIONS {
            if let Some(value) = config.get(option)
                && !supported
                    .iter()
                    .any(|ours| ours.eq_ignore_ascii_case(value))
            {
                return Err(unsupported(option, value));
            }
        }
        let warehouse = local_path(WAREHOUSE, config.text(WAREHOUSE))?.to_owned();
        if warehouse.is_empty() {
            return Err(Problem::new(
                WAREHOUSE,
                "set it to the folder of the tables",
            ));
        }
        Ok(Self {
            name: config.text("iceberg.catalog").to_owned(),
            warehouse,
            file: config.get(URI).map(file).transpose()?,
        })
    }

    pub(super) fn permit(&self, files: &Files) -> Result<LakeOptions, Problem> {
        let mut options = LakeOptions::at(&files.permit(WAREHOUSE, &self.warehouse)?);
        options.name.clone_from(&self.name);
        if let Some(file) = &self.file {
            options.catalog = files.permit(URI, file)?;
        }
        Ok(options)
    }
}

/// The path in `file:///a`, `file:/a` or `/a`.
pub(super) fn local_path<'a>(option: &str, location: &'a str) -> Result<&'a str, Problem> {
    match location.split_once("://") {
        Some(("file", path)) => Ok(path),
        Some((scheme, _)) => Err(unsupported(option, scheme)),
        None => Ok(location.strip_prefix("file:").unwrap_or(location)),
    }
}

/// Reads the URI as Java or PyIceberg writes it. The message names only its scheme, because the rest may have a password.
fn file(uri: &str) -> Result<String, Problem> {
    match uri
        .strip_prefix("jdbc:sqlite:")
        .or(uri.strip_prefix("sqlite:///"))
    {
        Some(file) => crate::bridge::sqlite_file(URI, file),
        None => {
            let scheme = uri.trim_start_matches("jdbc:").split_once(':');
            Err(unsupported(
                URI,
                scheme.map_or("this URI", |(scheme, _)| scheme),
            ))
        }
    }
}

fn unsupported(option: &str, what: &str) -> Problem {
    let remedy =
        "use a JDBC catalogue with the uri jdbc:sqlite:FILE, and a warehouse on local disk";
    Problem::new(option, format!("{what} isn't supported; {remedy}"))
}
