//! Prints expressions for Flink. Operators get brackets, so the precedence of the two dialects doesn't matter.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, CaseWhen, CastKind, CeilFloorKind, DataType, DateTimeField, Expr,
    Ident, Interval, Subscript, UnaryOperator, Value,
};
use mainstem_rows::schema::ColumnType;
use mainstem_syntax::statement::{span, type_meaning};

use super::calls::unit;
use super::fields::{has_path, json_text};
use super::{Difference, LOCAL, Printer, Sql, bounded, interval, refusal, text, type_name};

impl Printer {
    pub(super) fn expr(&mut self, expr: &Expr) -> Sql {
        bounded(match expr {
            Expr::Identifier(word) => self.path(std::slice::from_ref(word)),
            Expr::CompoundIdentifier(words) => self.path(words),
            Expr::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain)?,
            Expr::Nested(inner) => self.expr(inner)?,
            Expr::Value(value) => constant(&value.value)?,
            Expr::TypedString(typed) => {
                self.cast("CAST", &Expr::Value(typed.value.clone()), &typed.data_type)?
            }
            Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type,
                ..
            } => self.cast("CAST", expr, data_type)?,
            Expr::Cast {
                expr, data_type, ..
            } => self.cast("TRY_CAST", expr, data_type)?,
            Expr::Interval(length) => length_of(length)?,
            Expr::BinaryOp {
                left,
                op: BinaryOperator::LongArrow,
                right,
            } => self.json_part(left, right)?,
            Expr::BinaryOp { left, op, right } => self.binary(left, op, right)?,
            Expr::UnaryOp {
                op: op @ (UnaryOperator::Not | UnaryOperator::Minus | UnaryOperator::Plus),
                expr,
            } => format!("({op} {})", self.expr(expr)?),
            Expr::Case {
                operand,
                conditions,
                else_result,
                ..
            } => self.case(operand.as_deref(), conditions, else_result.as_deref())?,
            Expr::Function(call) => self.call(call)?,
            Expr::Subquery(query) => format!("({})", self.subquery(query)?),
            Expr::Array(array) => format!("ARRAY[{}]", self.list(&array.elem, Self::expr)?),
            Expr::Extract { .. }
            | Expr::Ceil { .. }
            | Expr::Floor { .. }
            | Expr::Position { .. }
            | Expr::Substring { .. }
            | Expr::Trim { .. } => self.worded_call(expr)?,
            other => format!("({})", self.predicate(other)?),
        })
    }

    fn path(&self, words: &[Ident]) -> String {
        let mut parts: Vec<String> = words.iter().map(|it| self.ident(it)).collect();
        if let Some(value) = words
            .first()
            .and_then(|first| self.columns.get(&self.spelling(first)))
        {
            parts[0] = format!("({value})");
        }
        parts.join(".")
    }

    fn access(&mut self, root: &Expr, chain: &[AccessExpr]) -> Sql {
        chain
            .iter()
            .try_fold(self.expr(root)?, |whole, part| match part {
                AccessExpr::Dot(Expr::Identifier(field)) => {
                    Ok(format!("{whole}.{}", self.ident(field)))
                }
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    Ok(format!("{whole}[{}]", self.expr(index)?))
                }
                other => Err(refusal(other)),
            })
    }

    /// `json ->> key`, also after a chain of `->`.
    fn json_part<'a>(&mut self, mut json: &'a Expr, mut key: &'a Expr) -> Sql {
        let mut path = String::new();
        loop {
            let step = match (string(key), key.to_string().parse::<u32>()) {
                (Some(field), _) if has_path(field) => format!("[\"{field}\"]"),
                (_, Ok(index)) => format!("[{index}]"),
                _ => return Err(refusal(format!("the key {key} of ->>"))),
            };
            path.insert_str(0, &step);
            let Expr::BinaryOp {
                left,
                op: BinaryOperator::Arrow,
                right,
            } = json
            else {
                break;
            };
            (json, key) = (left, right);
        }
        self.differences.insert(Difference::Functions);
        Ok(json_text(&self.expr(json)?, &text(&format!("lax ${path}"))))
    }

    fn cast(&mut self, function: &str, value: &Expr, to: &DataType) -> Sql {
        // As types of columns, these are TEXT.
        let is_other = matches!(
            to,
            DataType::Time(..) | DataType::Interval { .. } | DataType::Bytea
        );
        let meant = type_meaning(to)
            .filter(|_| !is_other)
            .ok_or_else(|| refusal(format!("a CAST to {to}")))?;
        let micros = string(value)
            .filter(|_| meant == ColumnType::Timestamp)
            .and_then(mainstem_rows::scalar::timestamp);
        if let Some(time) = micros.and_then(|it| jiff::Timestamp::from_microsecond(it).ok()) {
            return Ok(format!(
                "TIMESTAMP '{}'",
                time.strftime("%Y-%m-%d %H:%M:%S%.6f")
            ));
        }
        self.differences.extend([
            Difference::Overflow,
            Difference::Rounding,
            Difference::Functions,
        ]);
        let to = match to {
            DataType::Varchar(Some(_)) => to.to_string(),
            DataType::Timestamp(Some(digits), _) => format!("TIMESTAMP({digits})"),
            _ => type_name(&meant, LOCAL),
        };
        Ok(format!("{function}({} AS {to})", self.expr(value)?))
    }

    fn binary(&mut self, left: &Expr, op: &BinaryOperator, right: &Expr) -> Sql {
        use BinaryOperator::{
            And, BitwiseXor, Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Or,
            Plus, StringConcat,
        };
        let is_arithmetic = matches!(op, Plus | Minus | Multiply | Divide | Modulo);
        self.note_if(is_arithmetic, Difference::Overflow);
        self.note_if(*op == Divide, Difference::Rounding);
        self.note_if(*op == StringConcat, Difference::Functions);
        let mut operand = |expr: &Expr| match expr {
            // Our whole constants have 64 bits, and Flink's 32.
            Expr::Value(value)
                if matches!(op, Plus | Minus | Multiply)
                    && value.to_string().parse::<i32>().is_ok() =>
            {
                Ok(format!("CAST({value} AS BIGINT)"))
            }
            _ => self.expr(expr),
        };
        let (left, right) = (operand(left)?, operand(right)?);
        match op {
            Plus | Minus | Multiply | Divide | Modulo | Eq | NotEq | Lt | LtEq | Gt | GtEq
            | And | Or => Ok(format!("({left} {op} {right})")),
            StringConcat => Ok(format!(
                "(CAST({left} AS STRING) || CAST({right} AS STRING))"
            )),
            BitwiseXor => Ok(format!("POWER({left}, {right})")),
            other => Err(refusal(format!("the operator {other}"))),
        }
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        conditions: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Sql {
        let mut sql = format!("CASE {}", self.list(operand, Self::expr)?)
            .trim_end()
            .to_owned();
        for case in conditions {
            sql = bounded(
                sql + &self.clause("WHEN", [&case.condition])?
                    + &self.clause("THEN", [&case.result])?,
            )?;
        }
        Ok(sql + &self.clause("ELSE", otherwise)? + " END")
    }

    /// A call with keywords between its arguments.
    fn worded_call(&mut self, call: &Expr) -> Sql {
        self.differences.insert(Difference::Functions);
        Ok(match call {
            Expr::Extract { field, expr, .. } => self.extract(&field.to_string(), expr)?,
            Expr::Ceil {
                expr,
                field: CeilFloorKind::DateTimeField(field),
            }
            | Expr::Floor {
                expr,
                field: CeilFloorKind::DateTimeField(field),
            } => {
                let function = if matches!(call, Expr::Ceil { .. }) {
                    "CEIL"
                } else {
                    "FLOOR"
                };
                match field {
                    DateTimeField::NoDateTime => format!("{function}({})", self.expr(expr)?),
                    field => format!(
                        "{function}({} TO {})",
                        self.expr(expr)?,
                        unit(&field.to_string())?
                    ),
                }
            }
            Expr::Position { expr, r#in } => {
                format!("POSITION({} IN {})", self.expr(expr)?, self.expr(r#in)?)
            }
            Expr::Substring {
                expr,
                substring_from: Some(from),
                substring_for,
                ..
            } => {
                format!(
                    "SUBSTRING({} FROM {}{})",
                    self.expr(expr)?,
                    self.expr(from)?,
                    self.clause("FOR", substring_for.as_deref())?
                )
            }
            Expr::Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters: None,
            } => {
                let side = trim_where
                    .as_ref()
                    .map_or("BOTH".to_owned(), ToString::to_string);
                format!(
                    "TRIM({side} {} FROM {})",
                    self.list(trim_what.as_deref(), Self::expr)?,
                    self.expr(expr)?
                )
            }
            other => return Err(refusal(other)),
        })
    }

    fn predicate(&mut self, predicate: &Expr) -> Sql {
        let not = |negated: &bool| if *negated { "NOT " } else { "" };
        let (value, test) = match predicate {
            Expr::IsNull(value) | Expr::IsUnknown(value) => (value, "IS NULL".to_owned()),
            Expr::IsNotNull(value) | Expr::IsNotUnknown(value) => (value, "IS NOT NULL".to_owned()),
            Expr::IsTrue(value) => (value, "IS TRUE".to_owned()),
            Expr::IsNotTrue(value) => (value, "IS NOT TRUE".to_owned()),
            Expr::IsFalse(value) => (value, "IS FALSE".to_owned()),
            Expr::IsNotFalse(value) => (value, "IS NOT FALSE".to_owned()),
            Expr::IsDistinctFrom(value, other) => {
                (value, format!("IS DISTINCT FROM {}", self.expr(other)?))
            }
            Expr::IsNotDistinctFrom(value, other) => {
                (value, format!("IS NOT DISTINCT FROM {}", self.expr(other)?))
            }
            Expr::InList {
                expr,
                list,
                negated,
            } => (
                expr,
                format!("{}IN ({})", not(negated), self.list(list, Self::expr)?),
            ),
            Expr::InSubquery {
                expr,
                subquery,
                negated,
            } => (
                expr,
                format!("{}IN ({})", not(negated), self.subquery(subquery)?),
            ),
            Expr::Between {
                expr,
                negated,
                low,
                high,
            } => (
                expr,
                format!(
                    "{}BETWEEN {} AND {}",
                    not(negated),
                    self.expr(low)?,
                    self.expr(high)?
                ),
            ),
            Expr::Exists { subquery, negated } => {
                return Ok(format!(
                    "{}EXISTS ({})",
                    not(negated),
                    self.subquery(subquery)?
                ));
            }
            other => return self.like(other),
        };
        Ok(format!("{} {test}", self.expr(value)?))
    }

    fn like(&mut self, predicate: &Expr) -> Sql {
        let (Expr::Like {
            negated,
            any: false,
            expr,
            pattern,
            escape_char,
        }
        | Expr::ILike {
            negated,
            any: false,
            expr,
            pattern,
            escape_char,
        }) = predicate
        else {
            return Err(refusal(predicate));
        };
        let fold = if matches!(predicate, Expr::ILike { .. }) {
            "LOWER"
        } else {
            ""
        };
        let like = if *negated { "NOT LIKE" } else { "LIKE" };
        // Flink has no escape character by default.
        let escape = escape_char
            .as_ref()
            .map_or(Ok(text("\\")), |it| constant(&it.value))?;
        Ok(format!(
            "{fold}({}) {like} {fold}({}) ESCAPE {escape}",
            self.expr(expr)?,
            self.expr(pattern)?
        ))
    }
}

/// The text of a constant.
pub(super) fn string(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}

fn constant(value: &Value) -> Sql {
    match value {
        Value::Number(digits, false) if digits.parse::<f64>().is_ok() => Ok(digits.clone()),
        Value::Boolean(_) | Value::Null => Ok(value.to_string()),
        Value::SingleQuotedString(words)
        | Value::EscapedStringLiteral(words)
        | Value::UnicodeStringLiteral(words) => Ok(text(words)),
        other => Err(refusal(other)),
    }
}

fn length_of(length: &Interval) -> Sql {
    let count = string(&length.value).map_or_else(|| length.value.to_string(), str::to_owned);
    let unit = length
        .leading_field
        .as_ref()
        .map(ToString::to_string)
        .unwrap_or_default();
    let written = format!("{count} {unit}").to_lowercase();
    match Vec::from_iter(written.split_whitespace())[..] {
        _ if length.last_field.is_some() => Err(refusal(length).hint("use one unit")),
        [count, unit @ ("month" | "months" | "year" | "years")] if count.parse::<i8>().is_ok() => {
            Ok(format!("INTERVAL '{count}' {}", unit.trim_end_matches('s')))
        }
        _ => interval(
            span(written.trim(), None)
                .map_err(|_| refusal(length).hint("use one unit, and no sign"))?,
        ),
    }
}
