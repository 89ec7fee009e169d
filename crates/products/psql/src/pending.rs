//! Temporary.
pub(crate) fn zone_offset(zone: &str, _: i64) -> Result<i64, mainstem_sql::SqlError> {
    if zone == "UTC" {
        Ok(0)
    } else {
        Err(mainstem_sql::SqlError::new("x"))
    }
}
pub(crate) fn default_setting(_: &str) -> Option<(&'static str, &'static str)> {
    None
}
pub(crate) fn set_calls(_: &datafusion::sql::sqlparser::ast::Query) -> Vec<(String, String, bool)> {
    Vec::new()
}
