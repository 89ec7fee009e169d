//! `CREATE FUNCTION ... LANGUAGE HTTP`: a function that a service computes.
//!
//! The planner sees a call as one of [`FunctionService::planned_name`]. Its first three arguments say where the row is from: see [`locate_calls`].

use std::ops::ControlFlow;

use mainstem_rows::schema::ColumnType;
use sqlparser::ast::{
    DataType, Expr, FunctionArg, FunctionArguments, Ident, Query, Select, TableFactor, Value,
    VisitorMut,
};
use sqlparser::tokenizer::Token;

use super::input::Input;
use super::type_names::column_type;
use super::{Name, WithOptions, call, normal};
use crate::error::SqlError;
use crate::walk;

/// No user's function has a `$` in its name.
const PREFIX: &str = "call$";

#[derive(Clone, Debug)]
pub struct FunctionService {
    pub name: String,
    /// The fields of a row in a request, with their types as the statement spells them.
    pub parameters: Vec<(String, String)>,
    pub result: ColumnType,
    pub options: WithOptions,
}

impl FunctionService {
    /// Continues before `RETURNS`. It reads nothing unless the function is a service.
    pub(super) fn parse(
        input: &mut Input<'_>,
        name: &Name,
        parameters: &[(Option<String>, DataType)],
    ) -> Result<Option<Self>, SqlError> {
        input.expect("RETURNS")?;
        let start = input.parser.index();
        let result = column_type(input);
        let has_brackets = input.parser.get_current_token().token == Token::RBracket;
        let (Ok(result), true) = (result, input.take("LANGUAGE") && input.take("HTTP")) else {
            while input.parser.index() >= start {
                input.parser.prev_token();
            }
            return Ok(None);
        };
        if has_brackets {
            return Err(SqlError::new(
                "write an array as ARRAY<DOUBLE>, with the type of its elements",
            )
            .at(name.place));
        }
        let parameter = |((own, kind), at): (&(Option<String>, DataType), usize)| {
            (
                own.clone().unwrap_or_else(|| format!("${at}")),
                kind.to_string().to_uppercase(),
            )
        };
        Ok(Some(Self {
            name: name.text.clone(),
            parameters: parameters.iter().zip(1..).map(parameter).collect(),
            result,
            options: WithOptions::parse(input, name.place)?,
        }))
    }

    /// The body of its function.
    pub(super) fn call(&self) -> Expr {
        let parameters =
            (1..=self.parameters.len()).map(|at| Expr::Identifier(Ident::new(format!("${at}"))));
        call(&self.planned_name(), parameters.collect())
    }

    pub fn planned_name(&self) -> String {
        format!("{PREFIX}{}", self.name)
    }

    pub fn is_planned_name(name: &str) -> bool {
        name.starts_with(PREFIX)
    }

    /// True if a query that calls one can call the other.
    pub fn has_signature_of(&self, other: &Self) -> bool {
        (&self.parameters, &self.result) == (&other.parameters, &other.result)
    }
}

/// Puts three arguments before those of each call: its number with the name of its source, and the partition and offset of the record.
pub fn locate_calls(query: &mut Query, is_source: &dyn Fn(&str) -> bool) -> Result<(), SqlError> {
    let mut locator = Locator {
        is_source,
        sources: Vec::new(),
        calls: 0,
    };
    walk::visit_mut(query, &mut locator)
        .break_value()
        .map_or(Ok(()), Err)
}

struct Locator<'a> {
    is_source: &'a dyn Fn(&str) -> bool,
    /// For each `SELECT` around the expression: the name and the alias of the source that its `FROM` starts with.
    sources: Vec<Option<(String, Ident)>>,
    calls: usize,
}

impl VisitorMut for Locator<'_> {
    type Break = SqlError;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<SqlError> {
        let source = match select.from.first().map(|it| &it.relation) {
            Some(TableFactor::Table {
                name,
                alias,
                args: None,
                ..
            }) => name.0.last().and_then(|it| it.as_ident()).map(|name| {
                (
                    normal(name.clone()),
                    alias.as_ref().map_or(name, |it| &it.name).clone(),
                )
            }),
            _ => None,
        };
        self.sources
            .push(source.filter(|(name, _)| (self.is_source)(name)));
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<SqlError> {
        self.sources.pop();
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        let Expr::Function(function) = expr else {
            return ControlFlow::Continue(());
        };
        let name = function.name.to_string();
        let (Some(name), FunctionArguments::List(list)) =
            (name.strip_prefix(PREFIX), &mut function.args)
        else {
            return ControlFlow::Continue(());
        };
        let Some(Some((source, alias))) = self.sources.last() else {
            let error = SqlError::new(format!(
                "{name} calls a service, so the FROM of its SELECT must start with a SOURCE"
            ));
            return ControlFlow::Break(error.hint(
                "read a SOURCE, or a MATERIALIZED VIEW whose rows never change; for a TABLE, use the transform CallFunction in a connector",
            ));
        };
        self.calls += 1;
        let site = Expr::value(Value::SingleQuotedString(format!(
            "{} {source}",
            self.calls
        )));
        let column = |name| Expr::CompoundIdentifier(vec![alias.clone(), Ident::new(name)]);
        let place = [site, column("_partition"), column("_offset")];
        list.args
            .splice(..0, place.map(|it| FunctionArg::Unnamed(it.into())));
        ControlFlow::Continue(())
    }
}
