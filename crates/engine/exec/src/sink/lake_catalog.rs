//! Reads the options of `CREATE SINK` that say where a lake and its catalog are.

use std::path::{Component, Path, PathBuf};

use mainstem_sinks::LakeOptions;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::WithOptions;

const URI: &str = "iceberg.catalog.uri";

/// The same for the sink of one table and that of a whole database.
#[derive(Debug, PartialEq, Eq)]
pub struct LakeCatalog {
    /// The type of a catalog on another machine.
    pub kind: Option<&'static str>,
    /// The connector's option for the catalog's address, and its value.
    pub address: Option<(&'static str, String)>,
    pub warehouse: Option<String>,
    /// The catalog of a bucket, if the options name no other.
    pub file: Option<PathBuf>,
}

impl LakeCatalog {
    /// Paths are relative to `directory`.
    pub fn take(options: &mut WithOptions, directory: &Path) -> Result<Self, SqlError> {
        let kind = options.choose("catalog", &[("rest", "rest"), ("glue", "glue")])?;
        let url = match kind {
            Some("rest") => Some(options.require("url", "http://host:8181")?),
            _ => options.take("url").map(|it| it.0),
        };
        if kind.is_some() || url.is_some() {
            let is_file = |it: &str| it.starts_with("jdbc:") || it.starts_with("sqlite:");
            let option = match kind {
                Some("glue") => "iceberg.catalog.glue.endpoint",
                _ => URI,
            };
            return Ok(Self {
                kind: kind.or((!url.as_deref().is_some_and(is_file)).then_some("rest")),
                address: url.map(|it| (option, it)),
                warehouse: options.take("warehouse").map(|it| it.0),
                file: None,
            });
        }
        let warehouse = options.require("warehouse", "lake")?;
        let file = catalog_of_bucket(&warehouse).map(|it| directory.join(it));
        Ok(Self {
            kind: None,
            address: (file.as_ref()).map(|it| (URI, format!("jdbc:sqlite:{}", it.display()))),
            warehouse: Some(match file {
                Some(_) => warehouse,
                None => directory.join(warehouse).display().to_string(),
            }),
            file,
        })
    }
}

/// `s3://lake/shop` has `s3/lake/shop/catalog.db`, so the sinks of one warehouse share their catalog.
fn catalog_of_bucket(warehouse: &str) -> Option<PathBuf> {
    let (scheme, place) = warehouse.split_once("://")?;
    let parts = [scheme, place].into_iter();
    let parts = parts.flat_map(|it| Path::new(it).components());
    let folder = PathBuf::from_iter(parts.filter(|it| matches!(it, Component::Normal(_))));
    Some(LakeOptions::at(&folder).catalog)
}
