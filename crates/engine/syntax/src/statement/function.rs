//! `CREATE FUNCTION`: an expression with a name, or a service. A call is replaced by the body before the query is planned.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use mainstem_rows::schema::ColumnType;
use sqlparser::ast::{
    ArrayElemTypeDef, DataType, Expr, FunctionArguments, Ident, Query, Select, SelectItem, SetExpr,
    Spanned, TimezoneInfo, Value, Visitor, VisitorMut,
};
use sqlparser::tokenizer::Token;

use super::input::{Input, check_size};
use super::service::FunctionService;
use super::{Name, arguments_of, call, cast, generated, normal, place};
use crate::dialect::Mainstem;
use crate::error::SqlError;
use crate::limits::{CALL_DEPTH_MAX, CALL_PARTS_MAX, CALLED_PARTS_MAX, CALLS_NESTED_MAX};
use crate::walk;

#[derive(Clone, Debug)]
pub struct FunctionDefinition {
    pub name: Name,
    /// A parameter without a name is `$1`, `$2` and so on.
    parameters: Vec<(Option<String>, DataType)>,
    /// It has the cast to the result's type.
    body: Expr,
    pub service: Option<FunctionService>,
}

impl FunctionDefinition {
    /// Continues after `CREATE FUNCTION`.
    pub(super) fn parse(input: &mut Input<'_>) -> Result<Self, SqlError> {
        let (name, mut parameters) = (input.defined_name()?, Vec::new());
        input.expect("(")?;
        while !input.take(")") {
            let second = input.parser.peek_nth_token_ref(1).to_string();
            let has_name = !matches!(
                &*second.to_uppercase(),
                "," | ")" | "(" | "[" | "<" | "PRECISION"
            );
            let own = has_name.then(|| input.name()).transpose()?;
            let own = own.map(|it| it.text);
            if own.is_some() && parameters.iter().any(|(other, _)| *other == own) {
                return Err(SqlError::new("two parameters have the same name").at(name.place));
            }
            parameters.push((own, data_type(input)?));
            if !input.take(",") && !input.is_next(")") {
                return Err(input.unexpected("\",\" or \")\""));
            }
        }
        if let Some(service) = FunctionService::parse(input, &name, &parameters)? {
            parameters
                .iter_mut()
                .for_each(|(_, kind)| as_in_columns(kind));
            return Ok(Self {
                name,
                parameters,
                body: service.call(),
                service: Some(service),
            });
        }
        input.expect("RETURNS")?;
        let result = data_type(input)?;
        skip_attributes(input)?;
        let body = cast(body(input)?, result);
        skip_attributes(input)?;
        let function = Self {
            name,
            parameters,
            body,
            service: None,
        };
        function.check_body().map(|()| function)
    }

    /// Parses a statement that was accepted before.
    pub fn stored(text: &str) -> Result<Self, SqlError> {
        let mut input = Input::new(text, &Mainstem::Lenient)?;
        input.expect("CREATE")?;
        input.expect("FUNCTION")?;
        Self::parse(&mut input)
    }

    /// A query that calls it with a column of each parameter's type. It can't be planned if the body has an aggregate or an unknown name.
    pub fn trial(&self) -> Result<Box<Query>, SqlError> {
        let numbered = self.parameters.iter().map(|it| &it.1).zip(0..);
        let columns =
            numbered.map(|(kind, at): (_, u32)| format!(", CAST(NULL AS {kind}) AS \"$p{at}\""));
        let arguments = (0..self.parameters.len()).map(|at| format!("\"$p{at}\""));
        generated(&format!(
            "SELECT trial.\"$\", {}({}) FROM (SELECT 1 AS \"$\"{}) AS trial",
            self.name.text,
            Vec::from_iter(arguments).join(", "),
            columns.collect::<String>()
        ))
    }

    fn parameter(&self, expr: &Expr) -> Option<usize> {
        let named = |ident: &Ident| {
            let name = Some(normal(ident.clone()));
            self.parameters.iter().position(|it| it.0 == name)
        };
        match expr {
            Expr::Identifier(ident) if !ident.value.starts_with('$') => named(ident),
            Expr::Identifier(Ident { value: text, .. })
            | Expr::Value(sqlparser::ast::ValueWithSpan {
                value: Value::Placeholder(text),
                ..
            }) => {
                let at = text.strip_prefix('$')?.parse::<usize>().ok()?;
                at.checked_sub(1).filter(|at| *at < self.parameters.len())
            }
            _ => None,
        }
    }

    /// A subquery would read tables with the rights of whoever calls the function.
    fn check_body(&self) -> Result<(), SqlError> {
        let found = walk::expressions(&self.body, |expr| match expr {
            Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. } => {
                ControlFlow::Break("a subquery")
            }
            Expr::Function(inner) if matches!(inner.args, FunctionArguments::Subquery(_)) => {
                ControlFlow::Break("a subquery")
            }
            Expr::Function(inner) if inner.over.is_some() => ControlFlow::Break("OVER"),
            _ => ControlFlow::Continue(()),
        });
        found.break_value().map_or(Ok(()), |what| {
            Err(SqlError::new(format!("a function can't have {what}"))
                .hint("it computes a value from its parameters; for more, use a VIEW")
                .at(self.name.place))
        })
    }
}

/// `INT[]` is an array, as in a cast.
fn data_type(input: &mut Input<'_>) -> Result<DataType, SqlError> {
    let parsed = input.parser.parse_data_type();
    let parsed = parsed.map_err(|error| input.syntax(error))?;
    if matches!(parsed, DataType::Array(_)) || !input.take("[") {
        return Ok(parsed);
    }
    input.expect("]")?;
    let element = ArrayElemTypeDef::SquareBracket(Box::new(parsed), None);
    Ok(DataType::Array(element))
}

/// A service gets what a column of this type has. A cast would cut a text off, encode bytes again, or refuse the year 9999.
fn as_in_columns(kind: &mut DataType) {
    match super::type_names::meaning(kind).map(|it| it.portable()) {
        Some(ColumnType::Text) => *kind = DataType::Text,
        Some(ColumnType::Int) => *kind = DataType::Int(None),
        Some(ColumnType::Double) => *kind = DataType::DoublePrecision,
        Some(ColumnType::Timestamp) => *kind = DataType::Timestamp(Some(6), TimezoneInfo::None),
        _ => {}
    }
}

fn skip_attributes(input: &mut Input<'_>) -> Result<(), SqlError> {
    loop {
        if input.take("LANGUAGE") {
            let hint =
                "write RETURN expression, or for a service: LANGUAGE HTTP WITH (url = '...')";
            input.expect("SQL").map_err(|error| error.hint(hint))?;
        } else if input.take("PARALLEL") {
            input.expect("SAFE")?;
        } else if !input.take("IMMUTABLE") && !input.take("STABLE") {
            return Ok(());
        }
    }
}

/// `RETURN expression` or `AS $$ SELECT expression $$`
fn body(input: &mut Input<'_>) -> Result<Expr, SqlError> {
    let start = input.place();
    let wrong = || {
        SqlError::new("the body of a function is one expression")
            .hint("write RETURN a + b, or AS $$ SELECT a + b $$; for STRICT, use CASE")
            .at(start)
    };
    let text = if input.take("RETURN") {
        let start = input.place();
        let parsed = input.parser.parse_expr();
        parsed.map_err(|error| input.syntax(error))?;
        format!("SELECT {}", input.since(start))
    } else {
        match (input.take("AS"), input.parser.next_token().token) {
            (true, Token::DollarQuotedString(text)) => text.value,
            (true, Token::SingleQuotedString(text)) => text,
            _ => return Err(wrong()),
        }
    };
    let mut inner = Input::elsewhere(&text, &Mainstem::Lenient, 0)?;
    let query = inner.query().map_err(|error| error.at(start))?;
    inner.take(";");
    let SetExpr::Select(select) = &*query.body else {
        return Err(wrong());
    };
    match &select.projection[..] {
        // The comparison finds any other clause.
        [item @ (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. })]
            if inner.is_at_end() && query.to_string() == format!("SELECT {item}") =>
        {
            Ok(expr.clone())
        }
        _ => Err(wrong()),
    }
}

/// Replaces the calls of `functions`, which are `CREATE FUNCTION` statements by name. Returns the names that it has used.
pub fn expand_calls(
    query: &mut Query,
    functions: &BTreeMap<&str, &str>,
) -> Result<BTreeSet<String>, SqlError> {
    if functions.is_empty() {
        return Ok(BTreeSet::new());
    }
    let mut expander = Expander {
        functions,
        used: BTreeMap::new(),
        nesting: 0,
        parts: 0,
    };
    if let ControlFlow::Break(error) = walk::visit_mut(query, &mut expander) {
        return Err(error);
    }
    if !expander.used.is_empty() {
        super::type_names::rename_in_casts(query);
        check_size(query, None)?;
    }
    Ok(expander.used.into_keys().collect())
}

struct Expander<'a> {
    functions: &'a BTreeMap<&'a str, &'a str>,
    /// Their bodies call no function of a user any more.
    used: BTreeMap<String, FunctionDefinition>,
    nesting: usize,
    /// The size of all bodies so far.
    parts: usize,
}

impl Expander<'_> {
    /// The name of a user's function, if this calls one.
    fn called(&self, expr: &Expr) -> Option<String> {
        let Expr::Function(call) = expr else {
            return None;
        };
        let parts = call.name.0.iter().filter_map(|it| it.as_ident());
        let mut parts = Vec::from_iter(parts.cloned().map(normal));
        let name = parts.pop()?;
        let is_ours = parts.is_empty() || parts == ["public"] || parts == ["mainstem", "public"];
        (is_ours && self.functions.contains_key(&*name)).then_some(name)
    }

    fn load(&mut self, name: &str) -> Result<FunctionDefinition, SqlError> {
        if let Some(known) = self.used.get(name) {
            return Ok(known.clone());
        }
        if self.nesting == CALLS_NESTED_MAX {
            return Err(SqlError::new(format!(
                "function {name} calls itself, or functions call each other more than {CALLS_NESTED_MAX} deep"
            )));
        }
        let mut function = FunctionDefinition::stored(self.functions[name])?;
        self.nesting += 1;
        if let ControlFlow::Break(error) = walk::visit_mut(&mut function.body, self) {
            return Err(error);
        }
        self.nesting -= 1;
        self.used.insert(name.to_owned(), function.clone());
        Ok(function)
    }

    fn expand(&mut self, name: &str, written: &sqlparser::ast::Function) -> Result<Expr, SqlError> {
        let (function, arguments) = (self.load(name)?, arguments_of(written));
        let mut plain = call("", arguments.iter().map(|it| (*it).clone()).collect());
        if let Expr::Function(plain) = &mut plain {
            plain.name = written.name.clone();
        }
        let wanted = function.parameters.len();
        if arguments.len() != wanted || !matches!(&plain, Expr::Function(it) if it == written) {
            let noun = if wanted == 1 { "value" } else { "values" };
            return Err(SqlError::new(format!(
                "function {name} takes {wanted} {noun}, without names or clauses"
            )));
        }
        let (sizes, mut size) = (
            Vec::from_iter(arguments.iter().map(|it| Size::of(it))),
            Size::of(&function.body),
        );
        size.deepest += sizes.iter().map(|it| it.deepest + 1).max().unwrap_or(0);
        let _ = walk::expressions(&function.body, |expr| {
            size.parts += function.parameter(expr).map_or(0, |at| sizes[at].parts);
            ControlFlow::<()>::Continue(())
        });
        self.parts += size.parts;
        let limits = [
            (size.parts, CALL_PARTS_MAX, "parts in one call"),
            (size.deepest, CALL_DEPTH_MAX, "levels in one call"),
            (self.parts, CALLED_PARTS_MAX, "parts in all calls"),
        ];
        if let Some((_, limit, what)) = limits.into_iter().find(|it| it.0 > it.1) {
            let message = format!(
                "the query is too large with the body of function {name} in it: the limit is {limit} {what}"
            );
            return Err(SqlError::new(message).hint("compute its arguments in a subquery"));
        }
        let mut body = function.body.clone();
        let _ = walk::expressions_mut(&mut body, |expr| {
            if let Some(at) = function.parameter(expr) {
                *expr = cast(arguments[at].clone(), function.parameters[at].1.clone());
            }
            ControlFlow::<()>::Continue(())
        });
        Ok(body)
    }
}

impl VisitorMut for Expander<'_> {
    type Break = SqlError;

    /// A column has the name of its function, as in PostgreSQL.
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<SqlError> {
        let mut names = BTreeSet::new();
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr) = item
                && let Some(name) = self.called(expr)
            {
                let alias = match names.insert(name.clone()) {
                    true => Ident::with_quote('"', name),
                    false => Ident::with_quote('"', expr.to_string()),
                };
                let expr = super::take(expr);
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        if let (Some(name), Expr::Function(written)) = (self.called(expr), &*expr) {
            match self.expand(&name, written) {
                Ok(body) => *expr = body,
                Err(error) => return ControlFlow::Break(error.at(place(written.name.span()))),
            }
        }
        ControlFlow::Continue(())
    }
}

#[derive(Default)]
struct Size {
    parts: usize,
    depth: usize,
    deepest: usize,
}

impl Size {
    fn of(expr: &Expr) -> Self {
        let mut size = Self::default();
        let _ = walk::visit(expr, &mut size);
        size
    }
}

impl Visitor for Size {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let text = super::constant(expr).map_or(0, str::len);
        self.parts += 1 + text / crate::limits::PART_BYTES;
        self.depth += 1;
        self.deepest = self.deepest.max(self.depth);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &Expr) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
}
