//! Prints calls of functions for Flink. A function that isn't listed here is refused.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    NamedWindowDefinition, NamedWindowExpr, WindowFrameBound, WindowSpec, WindowType,
};
use mainstem_rows::schema::ColumnType;
use mainstem_syntax::walk;

use super::expressions::string;
use super::{Difference, LOCAL, Printer, Sql, refusal, text};

/// Functions with the same name and the same results in Flink.
const EQUAL: &str = "coalesce count dense_rank hop hop_end hop_rowtime hop_start if ifnull lag max min nullif proctime rank row_number session \
    session_end session_rowtime session_start tumble tumble_end tumble_rowtime tumble_start";

/// Functions with the same name, and the same results for usual arguments.
const ALIKE: &str = "abs acos array_contains ascii asin atan atan2 btrim cardinality char_length character_length concat_ws convert_tz cos \
    date_format dayofmonth dayofweek dayofyear degrees exp greatest hour initcap json_exists json_query json_value least left ln locate log10 \
    log2 lower lpad ltrim md5 minute mod month pi power quarter radians regexp regexp_extract repeat replace reverse right round rpad rtrim second \
    sha256 sign sin split split_index sqrt tan to_timestamp_ltz unix_timestamp upper week year";

/// Our name, and Flink's.
const RENAMED: [(&str, &str); 7] = [
    ("ends_with", "ENDSWITH"),
    ("length", "CHAR_LENGTH"),
    ("nvl", "COALESCE"),
    ("pow", "POWER"),
    ("starts_with", "STARTSWITH"),
    ("strpos", "INSTR"),
    ("trunc", "TRUNCATE"),
];

/// The numeric fields of PostgreSQL's patterns, and Java's. A longer one comes before its prefix.
const PATTERN_FIELDS: [(&str, &str); 12] = [
    ("YYYY", "yyyy"),
    ("YY", "yy"),
    ("MM", "MM"),
    ("DDD", "DDD"),
    ("DD", "dd"),
    ("HH24", "HH"),
    ("HH12", "hh"),
    ("HH", "hh"),
    ("MI", "mm"),
    ("SS", "ss"),
    ("MS", "SSS"),
    ("US", "SSSSSS"),
];

impl Printer {
    pub(super) fn call(&mut self, call: &Function) -> Sql {
        let function = call.name.to_string().to_lowercase();
        let list = match &call.args {
            FunctionArguments::List(list) if call.null_treatment.is_none() => list,
            _ => return Err(refusal(call)),
        };
        let mut arguments = Vec::new();
        for argument in &list.args {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => arguments.push(expr),
                FunctionArg::Unnamed(FunctionArgExpr::Wildcard) if function == "count" => {}
                _ => return Err(refusal(call)),
            }
        }
        let distinct = list
            .duplicate_treatment
            .map(|it| format!("{it} "))
            .unwrap_or_default();
        let filter = match &call.filter {
            Some(filter) => format!(" FILTER (WHERE {})", self.expr(filter)?),
            None => String::new(),
        };
        let order = match (&list.clauses[..], &call.within_group[..]) {
            ([], []) => None,
            ([], [key]) => Some(key),
            ([FunctionArgumentClause::OrderBy(keys)], []) if keys.len() == 1 => keys.first(),
            _ => return Err(refusal(call)),
        };
        let ascends = order.is_none_or(|it| it.options.asc != Some(false));
        let sql = match (&*function, &arguments[..], order.map(|it| &it.expr)) {
            // Flink's own LISTAGG has no order.
            ("string_agg", [value, separator], key)
                if call.over.is_none() && key.is_none_or(|it| it == *value) =>
            {
                let (value, separator) = (self.expr(value)?, self.expr(separator)?);
                let values =
                    format!("ARRAY_AGG({distinct}CAST({value} AS STRING) IGNORE NULLS){filter}");
                format!("ARRAY_JOIN(ARRAY_SORT({values}, {ascends}), {separator})")
            }
            ("approx_percentile_cont", &[value, share], None)
            | ("approx_percentile_cont", &[share], Some(value))
                if ascends =>
            {
                self.differences
                    .extend([Difference::Estimates, Difference::Rounding]);
                format!(
                    "PERCENTILE({distinct}{}, {}){filter}",
                    self.expr(value)?,
                    self.expr(share)?
                )
            }
            (_, _, None) => self.function(&function, &distinct, &arguments)? + &filter,
            _ => return Err(refusal(call)),
        };
        Ok(match &call.over {
            Some(WindowType::WindowSpec(window)) => format!("{sql} OVER {}", self.window(window)?),
            Some(WindowType::NamedWindow(window)) => format!("{sql} OVER {}", self.ident(window)),
            None => sql,
        })
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each function")]
    fn function(&mut self, function: &str, distinct: &str, arguments: &[&Expr]) -> Sql {
        let (upper, is_in) = (function.to_uppercase(), |list: &str| {
            list.split(' ').any(|it| it == function)
        });
        let all = || arguments.iter().copied();
        let word = |expr: &Expr| string(expr).map_or_else(|| expr.to_string(), str::to_owned);
        let (sql, difference) = match (function, arguments) {
            ("count", []) => return Ok("COUNT(*)".to_owned()),
            _ if is_in(EQUAL) => {
                return Ok(format!(
                    "{upper}({distinct}{})",
                    self.list(all(), Self::expr)?
                ));
            }
            // In Flink, these have the type of their argument: a sum of INTs has 32 bits, and their average is whole.
            ("sum", [value]) if self.is_decimal(value) => (
                format!("SUM({distinct}{})", self.expr(value)?),
                Difference::Overflow,
            ),
            ("sum", [value]) => (
                format!("SUM({distinct}{} + CAST(0 AS BIGINT))", self.expr(value)?),
                Difference::Overflow,
            ),
            ("avg", [value]) if self.is_decimal(value) => (
                format!("AVG({distinct}{} * 1.0000)", self.expr(value)?),
                Difference::Rounding,
            ),
            ("avg" | "stddev" | "stddev_pop" | "stddev_samp" | "var_pop" | "var_samp", [value]) => {
                (
                    format!("{upper}({distinct}CAST({} AS DOUBLE))", self.expr(value)?),
                    Difference::Rounding,
                )
            }
            // Flink's CONCAT is NULL if an argument is.
            ("concat", _) => {
                let texts = self.list(all(), |this, part| {
                    Ok(format!("CAST({} AS STRING)", this.expr(part)?))
                })?;
                (format!("CONCAT_WS('', {texts})"), Difference::Functions)
            }
            ("approx_distinct", [value]) => (
                format!("COUNT(DISTINCT {})", self.expr(value)?),
                Difference::Estimates,
            ),
            ("split_part", [whole, separator, place])
                if let Ok(place @ 1..) = word(place).parse::<i32>() =>
            {
                let (whole, separator) = (self.expr(whole)?, self.expr(separator)?);
                let part = format!("SPLIT_INDEX({whole}, {separator}, {})", place - 1);
                (
                    format!("CASE WHEN {whole} IS NOT NULL THEN COALESCE({part}, '') END"),
                    Difference::Functions,
                )
            }
            ("to_char", [time, pattern]) if let Some(pattern) = string(pattern) => {
                return Ok(format!(
                    "DATE_FORMAT(CAST({} AS {LOCAL}), {})",
                    self.expr(time)?,
                    java_pattern(pattern)?
                ));
            }
            // Flink's weeks begin on Sunday.
            ("date_trunc", [field, time]) if word(field).eq_ignore_ascii_case("week") => {
                let time = format!("CAST({} AS {LOCAL})", self.expr(time)?);
                return Ok(format!(
                    "TIMESTAMPADD(DAY, -CAST(MOD(DAYOFWEEK({time}) + 5, 7) AS INT), FLOOR({time} TO DAY))"
                ));
            }
            ("date_trunc", [field, time]) => {
                return Ok(format!(
                    "FLOOR({} TO {})",
                    self.expr(time)?,
                    unit(&word(field))?
                ));
            }
            ("date_part", [field, time]) => return self.extract(&word(field), time),
            ("timestampadd" | "timestampdiff", [field, ..]) => (
                format!(
                    "{upper}({}, {})",
                    unit(&word(field))?,
                    self.list(all().skip(1), Self::expr)?
                ),
                Difference::Functions,
            ),
            _ => {
                let renamed = RENAMED
                    .iter()
                    .find(|(ours, _)| *ours == function)
                    .map(|(_, theirs)| *theirs);
                let called = renamed
                    .or(is_in(ALIKE).then_some(&upper))
                    .ok_or_else(|| refusal(format!("{function}()")))?;
                (
                    format!("{called}({})", self.list(all(), Self::expr)?),
                    Difference::Functions,
                )
            }
        };
        self.differences.insert(difference);
        Ok(sql)
    }

    pub(super) fn extract(&mut self, field: &str, time: &Expr) -> Sql {
        if field.eq_ignore_ascii_case("week") {
            return Ok(format!("WEEK({})", self.expr(time)?));
        }
        match unit(field)?.as_str() {
            "SECOND" => {
                Err(refusal("EXTRACT(SECOND ...)").hint("write SECOND(time) for whole seconds"))
            }
            field => Ok(format!("EXTRACT({field} FROM {})", self.expr(time)?)),
        }
    }

    /// The columns and fields that an expression names.
    pub(super) fn names_in(&self, expr: &Expr) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        let _ = walk::expressions(expr, |part| {
            match part {
                Expr::Identifier(word) => names.extend([self.spelling(word)]),
                Expr::CompoundIdentifier(words) => {
                    names.extend(words.last().map(|it| self.spelling(it)));
                }
                _ => {}
            }
            ControlFlow::<()>::Continue(())
        });
        names
    }

    /// True for a DECIMAL column of an input, and for arithmetic with one. A syntax tree has no other types.
    fn is_decimal(&self, expr: &Expr) -> bool {
        let is_decimal =
            |types: &Vec<ColumnType>| types.iter().all(|it| matches!(it, ColumnType::Decimal(..)));
        match expr {
            Expr::Nested(inner) => self.is_decimal(inner),
            Expr::BinaryOp { left, right, .. } => self.is_decimal(left) || self.is_decimal(right),
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => self
                .names_in(expr)
                .iter()
                .any(|it| self.known.get(it).is_some_and(is_decimal)),
            _ => false,
        }
    }

    pub(super) fn named_window(&mut self, named: &NamedWindowDefinition) -> Sql {
        match &named.1 {
            NamedWindowExpr::WindowSpec(window) => Ok(format!(
                "{} AS {}",
                self.ident(&named.0),
                self.window(window)?
            )),
            NamedWindowExpr::NamedWindow(_) => Err(refusal(named)),
        }
    }

    fn window(&mut self, window: &WindowSpec) -> Sql {
        let base = window
            .window_name
            .as_ref()
            .map(|it| self.ident(it))
            .unwrap_or_default();
        let mut sql = base
            + &self.clause("PARTITION BY", &window.partition_by)?
            + &self.order(&window.order_by)?;
        // Flink needs an order. By a part of the key, all rows of a partition are peers, so each has all in its frame.
        if window.order_by.is_empty() && window.window_frame.is_none() {
            sql += &self.clause("ORDER BY", window.partition_by.first())?;
        }
        if let Some(frame) = &window.window_frame {
            let end = frame
                .end_bound
                .as_ref()
                .unwrap_or(&WindowFrameBound::CurrentRow);
            sql = format!(
                "{sql} {} BETWEEN {} AND {}",
                frame.units,
                self.bound(&frame.start_bound)?,
                self.bound(end)?
            );
        }
        Ok(format!("({})", sql.trim_start()))
    }

    fn bound(&mut self, bound: &WindowFrameBound) -> Sql {
        Ok(match bound {
            WindowFrameBound::Preceding(Some(reach)) => self.expr(reach)? + " PRECEDING",
            WindowFrameBound::Following(Some(reach)) => self.expr(reach)? + " FOLLOWING",
            keywords => keywords.to_string(),
        })
    }
}

/// A unit of time. Weeks are left out, because Flink's begin on Sunday.
pub(super) fn unit(word: &str) -> Sql {
    let word = word.to_uppercase();
    match [
        "YEAR", "QUARTER", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND",
    ]
    .contains(&word.as_str())
    {
        true => Ok(word),
        false => Err(refusal(format!("the unit {word}"))),
    }
}

/// A pattern of `to_char` as a constant for `DATE_FORMAT`.
fn java_pattern(pattern: &str) -> Sql {
    let (mut java, mut rest) = (String::new(), pattern);
    while let Some(next) = rest.get(..1) {
        let field = PATTERN_FIELDS
            .iter()
            .find(|it| rest.starts_with(it.0))
            .copied();
        let Some((ours, theirs)) = field.or(" -/:.,_".contains(next).then_some((next, next)))
        else {
            break;
        };
        // Java would read two equal fields in a row as one.
        if field.is_some() && java.ends_with(&theirs[..1]) {
            break;
        }
        (java, rest) = (java + theirs, &rest[ours.len()..]);
    }
    match rest.is_empty() {
        true => Ok(text(&java)),
        false => {
            Err(refusal(format!("the pattern {pattern:?} of to_char")).hint("use date_format"))
        }
    }
}
