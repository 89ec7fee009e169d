//! The part of DataFusion that queries may use.
//!
//! Its defaults depend on features that any crate of the binary can turn on. They include functions such as `array_repeat`, whose memory nothing
//! limits, and planners that give operators another meaning.

use std::sync::Arc;

use datafusion::execution::SessionStateBuilder;
use datafusion::functions::{core, datetime, encoding, math, regex, string, unicode};
use datafusion::functions_aggregate::planner::AggregateFunctionPlanner;
use datafusion::functions_window::planner::WindowFunctionPlanner;

use crate::nested;

pub(crate) fn offered() -> SessionStateBuilder {
    let functions = [
        core::functions(),
        datetime::functions(),
        encoding::functions(),
        math::functions(),
        regex::functions(),
        unicode::functions(),
        string::functions(),
        nested::functions(),
        crate::builtin::functions(),
    ];
    let mut state = SessionStateBuilder::new().with_default_features();
    *state.higher_order_functions() = None;
    state
        .with_file_formats(Vec::new())
        .with_scalar_functions(functions.concat())
        .with_relation_planners(vec![
            Arc::new(nested::Unnester),
            Arc::new(crate::meaning::ColumnAliases),
            Arc::new(crate::meaning::Series(None)),
        ])
        .with_expr_planners(vec![
            Arc::new(crate::meaning::Operators),
            Arc::new(nested::Accessor),
            Arc::new(crate::meaning::TextOperators),
            Arc::new(core::planner::CoreFunctionPlanner::default()),
            Arc::new(datetime::planner::DatetimeFunctionPlanner),
            Arc::new(unicode::planner::UnicodeFunctionPlanner),
            Arc::new(AggregateFunctionPlanner),
            Arc::new(WindowFunctionPlanner),
        ])
}
