//! Sinks: places outside the log that topics are copied to.
//!
//! Invariant: a sink stores the positions of its job together with the rows, in one atomic step. So after a crash, or when two workers run
//! the same job, no row is lost or written twice.
//!
//! Each kind of target has one writer: [`Database`] and [`Lake`]. Connectors use them directly, and SQL through [`TopicTable`].

mod database;
mod error;
mod iceberg;
pub mod limits;
mod objects;
mod printer;
mod rows;
mod topic_audit;
mod topic_table;

pub use database::action::Action;
pub use database::audit::Audit;
pub use database::capture::{CapturedDatabase, MYSQL_IDENTITY, POSITION_TABLES, copy_comment};
pub use database::cell::{DatabaseValue, Double, Either};
pub use database::certificate::DatabaseServer;
pub use database::definition::AllowedDdl;
pub use database::dialect::DatabaseDialect;
pub use database::long_decimal::SQLITE_EXACT_DECIMAL;
pub use database::mysql::server::{MysqlServer, MysqlSslMode};
pub use database::plan::RowChange;
pub use database::postgres::query_postgres;
pub use database::server::{PostgresServer, ssl_mode, with_optional_tls, without_ssl_mode};
pub use database::survey::ReadOnlyConnection;
pub use database::table::{RowColumn, Table};
pub use database::tables::Database;
pub use database::tls::default_ssl_mode;
pub use database::unfit::TEXT_PREFIX;
pub use error::{POSITIONS_VERSION, RefusedRow, SinkError, check_version};
pub use iceberg::{
    Append, AppendTarget, Lake, LakeOptions, NewTable, PartitionField, RemoteCatalog,
};
pub use iceberg::{ColumnNames, Misnamed};
pub use iceberg::{Defaults, Glue, Loaded, Update, read_metadata};
pub use iceberg::{INFERRED, LakeForm, LakeMode, is_promotion};
pub use iceberg::{IcebergOptions, LakeTable, read_lake};
pub use iceberg::{LakeContents, LakeWriter, TableName};
pub use iceberg::{LakeRepair, PrintedRows, history_key};
pub use iceberg::{RowKey, Stale, Unchanged, UpsertTable, Upserts};
pub use objects::{
    Bucket, CredentialVendor, Listed, Objects, OptionNames, Signer, StoreError, WORKER_CREDENTIALS,
    aws_endpoint, is_store_option,
};
pub use printer::FingerprintBuilder;
pub use rows::{CapturedTable, Changes, EarlierVersion, RowLayout, TableCopyJob, TableRefill};
pub use topic_audit::TopicAudit;
pub use topic_table::{TableAt, TopicTable};
