//! The options of the Iceberg sink.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_plugin::OptionType::{Boolean, Int, List, Password, String as Text};
use mainstem_plugin::{Config, OptionDef, Problem, Properties};
use mainstem_sinks::PartitionField;

use super::catalog::{self, Catalog};
use super::routes::{self, Routes};

const PARTITION_BY: &str = "iceberg.tables.default-partition-by";
const INTERVAL: &str = "iceberg.control.commit.interval-ms";

pub(super) const OPTIONS: &[OptionDef] = &[
    OptionDef::optional(
        routes::TABLES,
        List,
        "The tables, each as `NAMESPACE.TABLE`.",
    ),
    OptionDef::optional(
        routes::FIELD,
        Text,
        "The field that decides which tables get a record. Dots lead into structs.",
    ),
    OptionDef::new(
        "iceberg.tables.dynamic-enabled",
        Boolean,
        "false",
        "The route field names the table. The name is used in lower case.",
    ),
    OptionDef::new(
        "iceberg.tables.auto-create-enabled",
        Boolean,
        "false",
        "Creates missing tables.",
    ),
    OptionDef::optional(
        "iceberg.tables.auto-create-props.*",
        Text,
        "A property of new tables.",
    ),
    OptionDef::new(
        "iceberg.tables.evolve-schema-enabled",
        Boolean,
        "false",
        "Adds missing columns. Otherwise a field without a column is left out.",
    ),
    OptionDef::optional(
        "iceberg.tables.schema-force-optional",
        Boolean,
        "Has no effect: new columns are always optional.",
    ),
    OptionDef::optional(
        PARTITION_BY,
        Text,
        "The partitions of new tables, such as `region, day(at), bucket(id, 16)`. There are also `year`, `month`, `hour` and `truncate`.",
    ),
    OptionDef::optional(
        "iceberg.table.*",
        Text,
        "For one table: `iceberg.table.NAME.partition-by`, and `iceberg.table.NAME.route-regex`, which must match the whole route field.",
    ),
    OptionDef::new(
        INTERVAL,
        Int(0, i64::MAX),
        "300000",
        "The time between commits. A full buffer is committed earlier.",
    ),
    OptionDef::optional(
        "iceberg.control.*",
        Text,
        "Other options of the control topic have no effect: this sink needs none.",
    ),
    OptionDef::new(
        "iceberg.catalog",
        Text,
        "iceberg",
        "The name of a catalogue in SQLite. Readers must use the same.",
    ),
    OptionDef::optional(
        catalog::WAREHOUSE,
        Text,
        "For REST, the name or location that the catalogue expects. For SQLite, the folder of new tables, which must be set.",
    ),
    OptionDef::optional(
        catalog::URI,
        Password,
        "The URL of a REST catalogue, or `jdbc:sqlite:FILE`. By default, the file is `catalog.db` in the warehouse.",
    ),
    OptionDef::optional(
        "iceberg.catalog.type",
        Text,
        "`rest`, or `jdbc` for SQLite, which is the default.",
    ),
    OptionDef::optional(
        "iceberg.catalog.catalog-impl",
        Text,
        "`org.apache.iceberg.rest.RESTCatalog` or `org.apache.iceberg.jdbc.JdbcCatalog`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.io-impl",
        Text,
        "The class `S3FileIO` for REST, `HadoopFileIO` for SQLite, or `ResolvingFileIO`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.jdbc.*",
        Password,
        "Has no effect: SQLite has no login.",
    ),
    OptionDef::optional(
        "iceberg.catalog.token",
        Password,
        "A bearer token for the REST catalogue.",
    ),
    OptionDef::optional(
        "iceberg.catalog.credential",
        Password,
        "`ID:SECRET` of an OAuth client. The sink gets its tokens with it.",
    ),
    OptionDef::optional(
        catalog::LOGIN,
        Text,
        "Where tokens come from. By default, the catalogue issues them.",
    ),
    OptionDef::optional(
        "iceberg.catalog.scope",
        Text,
        "The scope of tokens. The default is `catalog`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.prefix",
        Text,
        "The part of paths after `/v1/`. The catalogue usually sets it.",
    ),
    OptionDef::optional(
        "iceberg.catalog.header.*",
        Password,
        "A header of each request to the catalogue.",
    ),
    OptionDef::optional(
        "iceberg.catalog.client.region",
        Text,
        "The region of S3. The default is `AWS_REGION`, then `us-east-1`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.s3.endpoint",
        Text,
        "The URL of the store. The default is `AWS_ENDPOINT_URL`, then AWS.",
    ),
    OptionDef::optional(
        "iceberg.catalog.s3.path-style-access",
        Boolean,
        "Puts the bucket into the path instead of the host name.",
    ),
    OptionDef::optional(
        "iceberg.catalog.s3.access-key-id",
        Text,
        "The default is `AWS_ACCESS_KEY_ID`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.s3.secret-access-key",
        Password,
        "The default is `AWS_SECRET_ACCESS_KEY`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.s3.session-token",
        Password,
        "The token of temporary keys.",
    ),
];

/// The endings of options that would change what is stored, each with the value that changes nothing.
const UNSUPPORTED: &[(&str, &str)] = &[
    (".upsert-mode-enabled", "false"),
    (".cdc-field", ""),
    ("id-columns", ""),
    ("commit-branch", "main"),
    (".schema-case-insensitive", "false"),
    ("-props.format-version", "2"),
    ("-props.write.format.default", "parquet"),
    ("-props.write.data.path", ""),
    ("-props.write.metadata.path", ""),
];

pub(super) struct Settings {
    pub(super) catalog: Catalog,
    pub(super) routes: Routes,
    pub(super) may_create: bool,
    pub(super) may_evolve: bool,
    pub(super) interval: Duration,
    pub(super) properties: Properties,
    default_partitions: Vec<PartitionField>,
    partitions: BTreeMap<String, Vec<PartitionField>>,
}

impl Settings {
    pub(super) fn read(config: &Config) -> Result<Self, Problem> {
        let mut partitions = BTreeMap::new();
        for (rest, value) in config.with_prefix("iceberg.table") {
            let option = format!("iceberg.table{rest}");
            let is_set = |(ending, neutral): &(&str, &str)| {
                option.ends_with(ending) && !value.eq_ignore_ascii_case(neutral)
            };
            if UNSUPPORTED.iter().any(is_set) {
                let message = "this isn't supported, so remove it; the sink appends Parquet files to the main branch";
                return Err(Problem::new(&option, message));
            }
            if let Some(table) = rest
                .strip_prefix('.')
                .and_then(|rest| rest.strip_suffix(".partition-by"))
            {
                partitions.insert(table.to_owned(), partition_fields(config, &option)?);
            }
        }
        let mut properties = config.with_prefix("iceberg.tables.auto-create-props.");
        // The version is a field of the metadata, not a property.
        properties.remove("format-version");
        Ok(Self {
            catalog: Catalog::read(config)?,
            routes: Routes::read(config)?,
            may_create: config.boolean("iceberg.tables.auto-create-enabled"),
            may_evolve: config.boolean("iceberg.tables.evolve-schema-enabled"),
            interval: Duration::from_millis(config.number(INTERVAL)),
            properties,
            default_partitions: partition_fields(config, PARTITION_BY)?,
            partitions,
        })
    }

    pub(super) fn partition_by(&self, table: &str) -> &[PartitionField] {
        self.partitions
            .get(table)
            .unwrap_or(&self.default_partitions)
    }
}

fn partition_fields(config: &Config, option: &str) -> Result<Vec<PartitionField>, Problem> {
    let expected =
        "expected columns, year(c), month(c), day(c), hour(c), bucket(c, N) or truncate(c, N)";
    PartitionField::parse_list(config.text(option)).ok_or_else(|| Problem::new(option, expected))
}
