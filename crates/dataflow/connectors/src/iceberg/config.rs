//! The options of the Iceberg sink.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String as Text};
use mainstem_plugin::{Config, InvalidOption, OptionDef, Properties};
use mainstem_sinks::PartitionField;

use super::catalog::{self, Catalog};
use super::routes::{self, Routes};
use super::surveyed::Surveyed;
use crate::columns::Placeholder;

const PARTITION_BY: &str = "iceberg.tables.default-partition-by";
pub(super) const UPSERT: &str = "iceberg.tables.upsert-mode-enabled";
const ID_COLUMNS: &str = "iceberg.tables.default-id-columns";
const KEYS_MAX: &str = "iceberg.tables.upsert-keys-max";
const COLUMNS: &str = "iceberg.tables.columns";
const RECORD_COLUMNS: &str = "iceberg.tables.record-columns-enabled";
const PLACEHOLDER: &str = "unavailable.value.placeholder";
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
        "The field that decides which tables get a record. Dots select nested fields.",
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
        "true",
        "Adds missing columns, and widens types. Otherwise a field without a column is left out.",
    ),
    OptionDef::new(
        "iceberg.tables.text-columns-enabled",
        Boolean,
        "false",
        "A value that Iceberg's type can't hold becomes null, and the new column `mainstem_text_NAME` gets its text. Otherwise its record is a bad one.",
    ),
    OptionDef::optional(
        "iceberg.tables.schema-force-optional",
        Boolean,
        "Has no effect: new columns are optional, except id columns.",
    ),
    OptionDef::optional(
        PARTITION_BY,
        Text,
        "The partitions of new tables, such as `region, day(at), bucket(id, 16)`. There are also `year`, `month`, `hour` and `truncate`.",
    ),
    OptionDef::new(
        UPSERT,
        Boolean,
        "false",
        "A row replaces the one with the same ids, and a tombstone deletes it. The connector then has one task.",
    ),
    OptionDef::optional(
        ID_COLUMNS,
        List,
        "The columns that identify a row. By default, upserts use the table's identifier fields, or else the record's key.",
    ),
    OptionDef::new(
        "iceberg.tables.null-ids-enabled",
        Boolean,
        "false",
        "A field of the record's key may be null. New tables then have no identifier fields, because those can't be.",
    ),
    OptionDef::new(
        KEYS_MAX,
        Int(1, i64::MAX),
        "50000000",
        "The most rows that the upserted tables may have together. Each takes 30 to 70 bytes of memory.",
    ),
    OptionDef::new(
        PLACEHOLDER,
        Text,
        "__debezium_unavailable_value",
        "The value that means \"unchanged\" in an upsert. It must match the source's option of this name.",
    ),
    OptionDef::new(
        RECORD_COLUMNS,
        Boolean,
        "false",
        "Adds the key, partition, offset, time and headers of each record as columns.",
    ),
    OptionDef::optional(
        COLUMNS,
        Text,
        "The value of a topic's property `mainstem.columns`. New columns for JSON without a schema get their types from it.",
    ),
    OptionDef::optional(
        "iceberg.table.*",
        Text,
        "For one table: `iceberg.table.NAME.id-columns`, `iceberg.table.NAME.partition-by`, and `iceberg.table.NAME.route-regex`, which must match the whole route field.",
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
        "The name of a catalog in SQLite. Readers must use the same.",
    ),
    OptionDef::optional(
        catalog::WAREHOUSE,
        Text,
        "For REST, the name or location that the catalog expects. For SQLite, the folder or the URL in a bucket that takes new tables; it must be set. For Glue, such a URL, unless the database has a location.",
    ),
    OptionDef::optional(
        catalog::URI,
        Password,
        "The URL of a REST catalog, or `jdbc:sqlite:FILE`. By default, the file is `catalog.db` in a local warehouse.",
    ),
    OptionDef::optional(
        "iceberg.catalog.type",
        Text,
        "`rest`, `glue`, or `jdbc` for SQLite, which is the default.",
    ),
    OptionDef::optional(
        "iceberg.catalog.catalog-impl",
        Text,
        "`org.apache.iceberg.rest.RESTCatalog`, `org.apache.iceberg.aws.glue.GlueCatalog` or `org.apache.iceberg.jdbc.JdbcCatalog`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.io-impl",
        Text,
        "The class `S3FileIO`, `GCSFileIO`, `ADLSFileIO`, `HadoopFileIO` or `ResolvingFileIO`. The location of a file decides its store.",
    ),
    OptionDef::optional(
        "iceberg.catalog.jdbc.*",
        Password,
        "Has no effect: SQLite has no login.",
    ),
    OptionDef::optional(
        "iceberg.catalog.token",
        Password,
        "A bearer token for the REST catalog.",
    ),
    OptionDef::optional(
        "iceberg.catalog.credential",
        Password,
        "`ID:SECRET` of an OAuth client. The sink gets its tokens with it.",
    ),
    OptionDef::optional(
        catalog::LOGIN,
        Text,
        "Where tokens come from. By default, the catalog issues them.",
    ),
    OptionDef::optional(
        "iceberg.catalog.scope",
        Text,
        "The scope of tokens. The default is `catalog`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.prefix",
        Text,
        "The part of paths after `/v1/`. The catalog usually sets it.",
    ),
    OptionDef::optional(
        "iceberg.catalog.header.*",
        Password,
        "A header of each request to the catalog.",
    ),
    OptionDef::optional(
        "iceberg.catalog.rest.auth.type",
        Choice(&["oauth2", "sigv4"]),
        "With `sigv4`, REST catalog requests are signed with AWS SigV4.",
    ),
    OptionDef::optional("iceberg.catalog.rest.sigv4-enabled", Boolean, "The same."),
    OptionDef::optional(
        "iceberg.catalog.rest.signing-name",
        Text,
        "The service in that signature, such as `glue` or `s3tables`. The default is `execute-api`.",
    ),
    OptionDef::optional(
        "iceberg.catalog.rest.signing-region",
        Text,
        "The signing region. By default, that of S3.",
    ),
    OptionDef::optional(
        "iceberg.catalog.rest.access-key-id",
        Text,
        "The signing access key. By default, that of S3.",
    ),
    OptionDef::optional(
        "iceberg.catalog.rest.secret-access-key",
        Password,
        "The secret of that key.",
    ),
    OptionDef::optional(
        "iceberg.catalog.rest.session-token",
        Password,
        "The token of such a key, if it is temporary.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.id",
        Text,
        "The account whose Glue catalog to use. By default, that of the credentials.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.region",
        Text,
        "The region of Glue. The default is that of S3.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.endpoint",
        Text,
        "The URL of Glue. The default is `AWS_ENDPOINT_URL`, then AWS.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.access-key-id",
        Text,
        "The access key for Glue. By default, that of S3.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.secret-access-key",
        Password,
        "The secret of that key.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.session-token",
        Password,
        "The token of such a key, if it is temporary.",
    ),
    OptionDef::optional(
        "iceberg.catalog.glue.skip-archive",
        Boolean,
        "With `false`, Glue keeps a version of its entry for each commit.",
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
    crate::s3::WORKER_OPTION,
    OptionDef::optional(
        "iceberg.catalog.client.factory",
        Text,
        "`org.apache.iceberg.aws.AssumeRoleAwsClientFactory`. A role is also assumed without it.",
    ),
    OptionDef::optional(
        "iceberg.catalog.client.assume-role.arn",
        Text,
        "A role to assume for S3.",
    ),
    OptionDef::optional(
        "iceberg.catalog.client.assume-role.external-id",
        Password,
        "The id that the role's trust policy demands.",
    ),
    OptionDef::optional(
        "iceberg.catalog.client.assume-role.*",
        Text,
        "Also `session-name`, `region` and `timeout-sec`, which is 3600 by default.",
    ),
    OptionDef::optional(
        "iceberg.catalog.gcs.oauth2.token",
        Password,
        "A token for Google Cloud Storage. By default, the worker's credentials are used.",
    ),
    OptionDef::optional(
        "iceberg.catalog.gcs.service.host",
        Text,
        "The URL of Google Cloud Storage.",
    ),
    OptionDef::optional(
        "iceberg.catalog.gcs.no-auth",
        Boolean,
        "Sends no credentials to it.",
    ),
    OptionDef::optional(
        "iceberg.catalog.adls.auth.shared-key.account.name",
        Text,
        "The storage account in Azure, if the location doesn't name it.",
    ),
    OptionDef::optional(
        "iceberg.catalog.adls.auth.shared-key.account.key",
        Password,
        "The account's key. By default, the worker's credentials are used.",
    ),
    OptionDef::optional(
        "iceberg.catalog.adls.sas-token.*",
        Password,
        "A shared access signature. The name ends with the account or its host.",
    ),
    OptionDef::optional(
        "iceberg.catalog.adls.connection-string.*",
        Password,
        "The URL of an account. The name ends with the account or its host.",
    ),
];

/// The endings of options that would change what is stored, each with the value that changes nothing.
const UNSUPPORTED: &[(&str, &str)] = &[
    (".cdc-field", ""),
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
    pub(super) is_upsert: bool,
    pub(super) has_null_ids: bool,
    pub(super) has_text_columns: bool,
    pub(super) keys_max: u64,
    pub(super) placeholder: Option<Placeholder>,
    pub(super) has_record_columns: bool,
    pub(super) surveyed: Surveyed,
    default_ids: Vec<String>,
    ids: BTreeMap<String, Vec<String>>,
    default_partitions: Vec<PartitionField>,
    partitions: BTreeMap<String, Vec<PartitionField>>,
}

impl Settings {
    pub(super) fn read(config: &Config) -> Result<Self, InvalidOption> {
        let (mut partitions, mut ids) = (BTreeMap::new(), BTreeMap::new());
        let list =
            |option: &str| Vec::from_iter(config.list(option).into_iter().map(str::to_owned));
        for (rest, value) in config.with_prefix("iceberg.table") {
            let option = format!("iceberg.table{rest}");
            let is_set = |(ending, neutral): &(&str, &str)| {
                option.ends_with(ending) && !value.eq_ignore_ascii_case(neutral)
            };
            if UNSUPPORTED.iter().any(is_set) {
                let message = "this isn't supported, so remove it; the sink writes Parquet files to the main branch";
                return Err(InvalidOption::new(&option, message));
            }
            match rest
                .strip_prefix('.')
                .and_then(|rest| rest.rsplit_once('.'))
            {
                Some((table, "partition-by")) => {
                    partitions.insert(table.to_owned(), partition_fields(config, &option)?);
                }
                Some((table, "id-columns")) => drop(ids.insert(table.to_owned(), list(&option))),
                _ if option != UPSERT && is_set(&(".upsert-mode-enabled", "false")) => {
                    return Err(InvalidOption::new(&option, format!("use {UPSERT}")));
                }
                _ if option != ID_COLUMNS && is_set(&("id-columns", "")) => {
                    let message = format!("use {ID_COLUMNS}, or iceberg.table.NAME.id-columns");
                    return Err(InvalidOption::new(&option, message));
                }
                _ => {}
            }
        }
        let placeholder = config.text(PLACEHOLDER);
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
            is_upsert: config.boolean(UPSERT),
            has_null_ids: config.boolean("iceberg.tables.null-ids-enabled"),
            has_text_columns: config.boolean("iceberg.tables.text-columns-enabled")
                && config.boolean("iceberg.tables.evolve-schema-enabled"),
            keys_max: config.number(KEYS_MAX),
            placeholder: (!placeholder.is_empty()).then(|| Placeholder::new(placeholder)),
            has_record_columns: config.boolean(RECORD_COLUMNS),
            surveyed: Surveyed::new(config.get(COLUMNS).unwrap_or_default()),
            default_ids: list(ID_COLUMNS),
            ids,
            default_partitions: partition_fields(config, PARTITION_BY)?,
            partitions,
        })
    }

    /// The table, if the sink appends every record to just one.
    pub(super) fn only_appended(&self) -> Option<&str> {
        match self.routes.of_all() {
            [table] if !self.is_upsert => Some(table),
            _ => None,
        }
    }

    /// The table to open the one lake of a task with. `None` if each table needs a lake of its own.
    pub(super) fn shared_lake(&self) -> Option<&str> {
        let named = self.routes.named().first().copied();
        named.or((!self.catalog.is_remote()).then_some(""))
    }

    /// Empty if the options name none.
    pub(super) fn id_columns(&self, table: &str) -> &[String] {
        self.ids.get(table).unwrap_or(&self.default_ids)
    }

    /// `None` if the tables have different ones.
    pub(super) fn shared_id_columns(&self) -> Option<&[String]> {
        let named = self.routes.named().into_iter();
        let mut all: Vec<&[String]> = named.map(|table| self.id_columns(table)).collect();
        if self.routes.is_dynamic() {
            all.push(&self.default_ids);
            all.extend(self.ids.values().map(Vec::as_slice));
        }
        all.dedup();
        all.pop().filter(|_| all.is_empty())
    }

    pub(super) fn partition_by(&self, table: &str) -> &[PartitionField] {
        self.partitions
            .get(table)
            .unwrap_or(&self.default_partitions)
    }
}

fn partition_fields(config: &Config, option: &str) -> Result<Vec<PartitionField>, InvalidOption> {
    PartitionField::parse_list(config.text(option))
        .ok_or_else(|| InvalidOption::new(option, PartitionField::EXPECTED))
}
