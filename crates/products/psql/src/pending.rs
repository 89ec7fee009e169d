//! Temporary.
pub(crate) fn default_setting(_: &str) -> Option<(&'static str, &'static str)> {
    None
}
pub(crate) fn set_calls(_: &datafusion::sql::sqlparser::ast::Query) -> Vec<(String, String, bool)> {
    Vec::new()
}
