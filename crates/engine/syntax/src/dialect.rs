//! Our dialect: the parts of sqlparser's generic one that DataFusion can plan, with PostgreSQL's precedence for `->` and `->>`.

use std::any::TypeId;

use sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, CastKind, DataType, Expr, FunctionArg, FunctionArgExpr,
    FunctionArgOperator, FunctionArgumentClause, FunctionArguments, JsonNullClause,
};
use sqlparser::dialect::{Dialect, GenericDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

#[derive(Debug)]
pub(crate) enum Mainstem {
    /// `CASE` and `NOT` always begin an expression.
    Strict,
    /// They are names of columns if no valid expression follows. That hides any error in the expression, even that it is too deep.
    Lenient,
}

macro_rules! enable {
    ($($feature:ident),+ $(,)?) => {
        $(fn $feature(&self) -> bool {
            true
        })+
    };
}

impl Dialect for Mainstem {
    /// The parser enables some syntax by the type of the dialect.
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        GenericDialect.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        GenericDialect.is_identifier_part(character)
    }

    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        matches!(
            (self, keyword),
            (Self::Strict, Keyword::CASE | Keyword::NOT)
        ) || GenericDialect.is_reserved_for_identifier(keyword)
    }

    /// The generic dialect reads `a ->> 'b' = 'c'` as `a ->> ('b' = 'c')`. Here, arrows bind like `||`.
    fn prec_value(&self, precedence: Precedence) -> u8 {
        GenericDialect.prec_value(match precedence {
            Precedence::PgOther => Precedence::MulDivModOp,
            other => other,
        })
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        is_question(parser).then(|| Ok(self.prec_value(Precedence::PgOther)))
    }

    /// `user` is a usual name of a field. The generic dialect reads it as a function.
    fn parse_prefix(&self, parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
        let calls = |name: &str| {
            matches!(&parser.peek_token_ref().token, Token::Word(word) if word.value.eq_ignore_ascii_case(name))
                && parser.peek_nth_token_ref(1).token == Token::LParen
        };
        if calls("json_object") || calls("json_objectagg") && has_one_argument(parser) {
            return Some(json_object(parser));
        }
        let casts = [
            (Keyword::CAST, CastKind::Cast),
            (Keyword::TRY_CAST, CastKind::TryCast),
        ];
        for (keyword, kind) in casts {
            if parser.parse_keyword_with_tokens(keyword, &[Token::LParen]) {
                return Some(cast(parser, kind));
            }
        }
        let is_name = parser.peek_keyword(Keyword::USER)
            && parser.peek_nth_token_ref(1).token != Token::LParen;
        is_name.then(|| parser.parse_identifier().map(Expr::Identifier))
    }

    /// `#` is the exclusive or, because `^` is the power.
    fn parse_infix(
        &self,
        parser: &mut Parser,
        left: &Expr,
        precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        if let Expr::Cast {
            kind: CastKind::DoubleColon,
            expr,
            data_type,
            ..
        } = left
            && let Some(array) = array_of(data_type, parser)
        {
            return Some(Ok(cast_of(CastKind::DoubleColon, (**expr).clone(), array)));
        }
        if let Some(op) = key_test(parser) {
            let right = parser.parse_subexpr(precedence);
            return Some(right.map(|right| Expr::BinaryOp {
                left: Box::new(left.clone()),
                op,
                right: Box::new(right),
            }));
        }
        parser.consume_token(&Token::Sharp).then(|| {
            Ok(Expr::BinaryOp {
                left: Box::new(left.clone()),
                op: BinaryOperator::PGBitwiseXor,
                right: Box::new(parser.parse_subexpr(precedence)?),
            })
        })
    }

    enable!(
        allow_extract_custom,
        allow_extract_single_quotes,
        supports_bitwise_shift_operators,
        supports_comma_separated_trim,
        supports_dictionary_syntax,
        supports_filter_during_aggregation,
        supports_group_by_expr,
        supports_limit_comma,
        supports_nested_comments,
        supports_parens_around_table_factor,
        supports_projection_trailing_commas,
        supports_select_wildcard_except,
        supports_select_wildcard_exclude,
        supports_select_wildcard_replace,
        supports_string_escape_constant,
        supports_struct_literal,
        supports_unicode_string_literal,
        supports_values_as_table_factor,
        supports_window_clause_named_window_reference,
        supports_window_function_null_treatment_arg,
    );
}

/// The tokenizer takes a question mark for a parameter, which can't follow a value.
fn is_question(parser: &Parser) -> bool {
    matches!(&parser.peek_token_ref().token, Token::Placeholder(it) if it == "?")
}

/// Takes `?`, `?|` or `?&`, which test the keys of JSON.
fn key_test(parser: &mut Parser) -> Option<BinaryOperator> {
    is_question(parser).then(|| {
        parser.advance_token();
        match () {
            () if parser.consume_token(&Token::Pipe) => BinaryOperator::QuestionPipe,
            () if parser.consume_token(&Token::Ampersand) => BinaryOperator::QuestionAnd,
            () => BinaryOperator::Question,
        }
    })
}

/// Continues after `CAST(`.
fn cast(parser: &mut Parser, kind: CastKind) -> Result<Expr, ParserError> {
    let value = parser.parse_expr()?;
    parser.expect_keyword_is(Keyword::AS)?;
    let written = parser.parse_data_type()?;
    let data_type = array_of(&written, parser).unwrap_or(written);
    parser.expect_token(&Token::RParen)?;
    Ok(cast_of(kind, value, data_type))
}

fn cast_of(kind: CastKind, value: Expr, data_type: DataType) -> Expr {
    Expr::Cast {
        kind,
        expr: Box::new(value),
        data_type,
        array: false,
        format: None,
    }
}

/// Takes one `[]` after a type. The parser's own option would let a cast ask for a huge array, and read `a[1] "b"` as a constant.
fn array_of(element: &DataType, parser: &mut Parser) -> Option<DataType> {
    let is_array = !matches!(element, DataType::Array(_))
        && parser.consume_tokens(&[Token::LBracket, Token::RBracket]);
    is_array.then(|| {
        DataType::Array(ArrayElemTypeDef::SquareBracket(
            element.clone().into(),
            None,
        ))
    })
}

/// Tells `json_objectagg(key VALUE value)` from `json_objectagg(key, value)`, without parsing the key twice.
fn has_one_argument(parser: &Parser) -> bool {
    let mut depth = 0;
    for index in parser.index().. {
        match parser.token_at(index).token {
            Token::Comma if depth == 1 => return false,
            Token::RParen if depth == 1 => break,
            Token::EOF => break,
            Token::LParen | Token::LBracket | Token::LBrace => depth += 1,
            Token::RParen | Token::RBracket | Token::RBrace => depth -= 1,
            _ => {}
        }
    }
    true
}

/// Columns may be called `key` and `value`. True for `key VALUE 1` and `key VALUE value`, but false for `KEY value VALUE 1`.
fn is_column_before_value(parser: &Parser) -> bool {
    let is_value = |token: &Token| matches!(token, Token::Word(it) if it.keyword == Keyword::VALUE);
    let [_, second, third, fourth] = parser.peek_tokens();
    is_value(&second)
        && match third {
            Token::Word(_) if is_value(&third) => matches!(fourth, Token::Comma | Token::RParen),
            Token::Word(_) | Token::Number(..) | Token::SingleQuotedString(_) | Token::LParen => {
                true
            }
            _ => false,
        }
}

/// `JSON_OBJECT([KEY] 'a' VALUE 1, ... [ABSENT ON NULL])`. The parser's own option for this reads every argument of every call twice.
fn json_object(parser: &mut Parser) -> Result<Expr, ParserError> {
    let mut call = crate::expressions::call(&parser.parse_identifier()?.value, Vec::new());
    parser.expect_token(&Token::LParen)?;
    let member = |parser: &mut Parser| {
        if !is_column_before_value(parser) {
            let _ = parser.parse_keyword(Keyword::KEY);
        }
        let name = parser.parse_expr()?;
        parser.expect_keyword_is(Keyword::VALUE)?;
        let arg = FunctionArgExpr::Expr(parser.parse_expr()?);
        Ok(FunctionArg::ExprNamed {
            name,
            arg,
            operator: FunctionArgOperator::Value,
        })
    };
    if let Expr::Function(function) = &mut call
        && let FunctionArguments::List(list) = &mut function.args
    {
        list.args = parser.parse_comma_separated0(member, Token::RParen)?;
        for (word, clause) in [
            (Keyword::NULL, JsonNullClause::NullOnNull),
            (Keyword::ABSENT, JsonNullClause::AbsentOnNull),
        ] {
            if parser.parse_keywords(&[word, Keyword::ON, Keyword::NULL]) {
                list.clauses
                    .push(FunctionArgumentClause::JsonNullClause(clause));
            }
        }
    }
    parser.expect_token(&Token::RParen)?;
    Ok(call)
}
