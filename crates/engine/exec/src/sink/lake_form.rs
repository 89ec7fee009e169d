//! The options that say how a sink arranges its rows in an Iceberg table, in either kind of catalog.

use mainstem_rows::schema::{ColumnType, TopicSchema};
use mainstem_sinks::limits::UPSERT_KEYS_MAX;
use mainstem_sinks::{LakeForm, LakeMode, PartitionField};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::WithOptions;

/// Without `upserts_keys`, as in a sink of release 0.5, rows with a key are appended by default.
pub(super) fn take(
    options: &mut WithOptions,
    from: &TopicSchema,
    upserts_keys: bool,
) -> Result<LakeForm, SqlError> {
    let mut form = LakeForm::default();
    let upserts = options.choose("mode", &[("append", false), ("upsert", true)])?;
    // Appended, a changed row would count twice. Iceberg can't identify a row by a floating-point number.
    let mut key = from
        .primary_key
        .iter()
        .map(|at| from.columns[*at].column_type.base());
    let has_key = from.is_table() && key.all(|it| it != ColumnType::Double);
    if upserts.unwrap_or(from.has_corrections || (upserts_keys && has_key)) {
        let key = from
            .closed
            .as_ref()
            .map_or(&from.primary_key, |closed| &closed.key);
        if key.is_empty() {
            let message = "mode = 'upsert' keeps one row for each key, and these rows have none";
            let hint = "copy a TABLE, or a view with GROUP BY that has its groups as columns";
            return Err(SqlError::new(message).hint(hint));
        }
        let keys_max = options.number("keys.max")?.unwrap_or(UPSERT_KEYS_MAX);
        form.mode = LakeMode::Upsert { keys_max };
        form.has_null_keys = upserts_keys && key.iter().any(|at| from.columns[*at].nullable);
    }
    if let Some((text, place)) = options.take("partition.by") {
        let invalid =
            || SqlError::new(format!("partition.by: {}", PartitionField::EXPECTED)).at(place);
        form.partition_by = PartitionField::parse_list(&text).ok_or_else(invalid)?;
    }
    Ok(form)
}

/// The same as options of the connector.
pub(super) fn for_connector(form: &LakeForm) -> Vec<(&'static str, String)> {
    let mut options = vec![
        (
            "iceberg.tables.upsert-mode-enabled",
            (form.mode != LakeMode::Append).to_string(),
        ),
        // The records' keys have them.
        ("iceberg.tables.default-id-columns", String::new()),
        (
            "iceberg.tables.null-ids-enabled",
            form.has_null_keys.to_string(),
        ),
        ("iceberg.tables.record-columns-enabled", false.to_string()),
        ("unavailable.value.placeholder", String::new()),
    ];
    if let LakeMode::Upsert { keys_max } = form.mode {
        options.push(("iceberg.tables.upsert-keys-max", keys_max.to_string()));
    }
    if !form.partition_by.is_empty() {
        let fields = Vec::from_iter(form.partition_by.iter().map(PartitionField::text));
        options.push(("iceberg.tables.default-partition-by", fields.join(",")));
    }
    options
}
