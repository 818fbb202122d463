//! The grammar: turns a text into a tree.
//!
//! The next word always decides which rule applies, so the parser never goes back. So an error is at the place of the
//! mistake, and says what was expected there.

use winnow::ascii::{digit1, escaped, multispace0};
use winnow::combinator::{alt, cut_err, delimited, eof, fail, not, opt, peek, preceded, repeat, separated, terminated};
use winnow::error::{ContextError, ErrMode};
use winnow::prelude::*;
use winnow::stream::{LocatingSlice, Stateful};
use winnow::token::{none_of, one_of, rest, take, take_till, take_while};

use super::mistake::FilterSyntaxError;
use crate::limits;

#[derive(Debug)]
pub enum FilterExpression {
    /// At least one of these is true.
    Any(Vec<FilterExpression>),
    /// All of these are true.
    All(Vec<FilterExpression>),
    Not(Box<FilterExpression>),
    Match(FieldMatch),
}

/// A condition on a field.
#[derive(Debug, Clone)]
pub struct FieldMatch {
    /// The path to the field, such as `Service.Port`.
    pub path: Vec<FilterToken>,
    pub relation: MatchOperator,
    /// Whether the opposite was asked.
    pub negated: bool,
    /// The value to compare with. Empty for `is empty`.
    pub value: FilterToken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MatchOperator {
    /// `==`
    Equal,
    /// `contains`, or `in` with the value in front.
    Contains,
    /// `matches`
    Matches,
    /// `is empty`
    Empty,
}

/// A name or a value.
#[derive(Debug, Clone, Default)]
pub struct FilterToken {
    /// Its position in the text, in bytes.
    pub at: usize,
    /// Without quotes.
    pub text: String,
}

type FilterInput<'a> = Stateful<LocatingSlice<&'a str>, FilterLimitCounters>;
/// An error says what was expected.
type ExpectedSyntax = ErrMode<ContextError<&'static str>>;
type ParseResult<T> = Result<T, ExpectedSyntax>;

/// Counts what has a limit.
#[derive(Debug, Default)]
struct FilterLimitCounters {
    depth: usize,
    patterns: usize,
}

const OPERAND: &str = "a field, such as Node or Meta.zone";
const VALUE: &str = "a value: a word, a number, or any text in \"…\" or `…`";
const QUOTES: &str = "the end of the value: put it in quotes if it has more than letters, digits and _";

pub fn parse(text: &str) -> Result<FilterExpression, FilterSyntaxError> {
    let end = eof.context("and, or, or the end");
    let input = Stateful { input: LocatingSlice::new(text), state: FilterLimitCounters::default() };
    delimited(multispace0, any, cut_err(end)).parse(input).map_err(|error| {
        let expected = error.inner().context().next().copied().unwrap_or(VALUE);
        FilterSyntaxError { at: error.offset(), said: format!("expected {expected}") }
    })
}

fn any(input: &mut FilterInput<'_>) -> ParseResult<FilterExpression> {
    separated(1.., all, word("or")).map(|parts| joined(parts, FilterExpression::Any)).parse_next(input)
}

fn all(input: &mut FilterInput<'_>) -> ParseResult<FilterExpression> {
    separated(1.., one, word("and")).map(|parts| joined(parts, FilterExpression::All)).parse_next(input)
}

fn joined(mut parts: Vec<FilterExpression>, join: fn(Vec<FilterExpression>) -> FilterExpression) -> FilterExpression {
    match parts.pop() {
        Some(only) if parts.is_empty() => only,
        last => join(parts.into_iter().chain(last).collect()),
    }
}

fn one(input: &mut FilterInput<'_>) -> ParseResult<FilterExpression> {
    if opt(word("not")).parse_next(input)?.is_some() {
        return nested(one, input).map(|inner| FilterExpression::Not(Box::new(inner)));
    }
    if opt(('(', multispace0)).parse_next(input)?.is_some() {
        let inner = nested(any, input)?;
        cut_err((')', multispace0)).context("and, or, or \")\"").parse_next(input)?;
        return Ok(inner);
    }
    field_match(input).map(FilterExpression::Match)
}

fn nested(
    inner: fn(&mut FilterInput<'_>) -> ParseResult<FilterExpression>,
    input: &mut FilterInput<'_>,
) -> ParseResult<FilterExpression> {
    if input.state.depth == limits::FILTER_DEPTH {
        return cut_err(fail).context("fewer \"not\" and parentheses inside each other").parse_next(input);
    }
    input.state.depth += 1;
    let inner = inner(input)?;
    input.state.depth -= 1;
    Ok(inner)
}

/// `Port == 80`, or with the value first: `eu in Tags`.
fn field_match(input: &mut FilterInput<'_>) -> ParseResult<FieldMatch> {
    let value_alone = opt(alt((quoted, number))).parse_next(input)?;
    let names = match value_alone {
        Some(_) => Vec::new(),
        None => cut_err(path).context(OPERAND).parse_next(input)?,
    };
    if let Some(negated) = opt(negatable(word("in"))).parse_next(input)? {
        // Until here, a word at the beginning could be a field.
        let value = value_alone.unwrap_or_else(|| FilterToken {
            at: names.first().map_or(0, |name| name.at),
            text: names.iter().map(|name| name.text.as_str()).collect::<Vec<_>>().join("."),
        });
        let path = cut_err(path).context(OPERAND).parse_next(input)?;
        return Ok(FieldMatch { path, relation: MatchOperator::Contains, negated: negated.0, value });
    }
    if value_alone.is_some() {
        return cut_err(fail).context("in or not in, as a value stands in front").parse_next(input);
    }
    let (negated, relation) = cut_err(relation)
        .context("==, !=, contains, matches, in, is empty, or one of these words with not")
        .parse_next(input)?;
    if relation == MatchOperator::Matches {
        input.state.patterns += 1;
        if input.state.patterns > limits::FILTER_PATTERNS {
            return cut_err(fail).context("fewer patterns: a|b matches what a or b matches").parse_next(input);
        }
    }
    let value = match relation {
        MatchOperator::Empty => FilterToken::default(),
        _ => cut_err(alt((quoted, number, bare))).context(VALUE).parse_next(input)?,
    };
    Ok(FieldMatch { path: names, relation, negated, value })
}

fn relation(input: &mut FilterInput<'_>) -> ParseResult<(bool, MatchOperator)> {
    let sign = |sign, negated| (sign, multispace0).value((negated, MatchOperator::Equal));
    let verb = alt((word("contains").value(MatchOperator::Contains), word("matches").value(MatchOperator::Matches)));
    let empty = cut_err(negatable(word("empty").value(MatchOperator::Empty))).context("empty or not empty");
    alt((sign("==", false), sign("!=", true), preceded(word("is"), empty), negatable(verb))).parse_next(input)
}

fn negatable<'a, T>(
    verb: impl Parser<FilterInput<'a>, T, ExpectedSyntax>,
) -> impl Parser<FilterInput<'a>, (bool, T), ExpectedSyntax> {
    (opt(word("not")).map(|not| not.is_some()), verb)
}

/// `Service.Meta["disk.kind"]`
fn path(input: &mut FilterInput<'_>) -> ParseResult<Vec<FilterToken>> {
    let first = placed(name.map(String::from)).parse_next(input)?;
    let dotted = preceded('.', cut_err(placed(name.map(String::from))).context("the name of a field"));
    let key = cut_err(quoted).context("a key in quotes: [\"disk.kind\"]");
    let bracketed = delimited(('[', multispace0), key, cut_err(']').context("\"]\""));
    let mut path = vec![first];
    path.extend(repeat(0.., alt((dotted, bracketed))).parse_next(input).map(|rest: Vec<FilterToken>| rest)?);
    multispace0.void().parse_next(input)?;
    Ok(path)
}

fn quoted(input: &mut FilterInput<'_>) -> ParseResult<FilterToken> {
    let raw = delimited('`', take_till(0.., '`').map(String::from), cut_err('`').context("a closing `"));
    let escape = alt((
        one_of(['\\', '"', '/']),
        'n'.value('\n'),
        'r'.value('\r'),
        't'.value('\t'),
        preceded('u', take_while(4, |c: char| c.is_ascii_hexdigit()))
            .verify_map(|digits| char::from_u32(u32::from_str_radix(digits, 16).ok()?)),
        peek(rest).verify_map(crate::text::rare_escape).flat_map(|(c, length)| take(length).value(c)),
    ));
    let escape = cut_err(escape).context("\\\\ for a backslash, or `…` around the value");
    let plain = take_till(1.., ['"', '\\']);
    let text = delimited('"', escaped(plain, '\\', escape), cut_err('"').context("a closing \""));
    terminated(placed(alt((raw, text))), multispace0).parse_next(input)
}

fn number(input: &mut FilterInput<'_>) -> ParseResult<FilterToken> {
    unquoted((opt('-'), digit1, opt(('.', digit1))).take()).parse_next(input)
}

fn bare(input: &mut FilterInput<'_>) -> ParseResult<FilterToken> {
    unquoted(separated::<_, _, (), _, _, _, _>(1.., name, '.').take()).parse_next(input)
}

fn unquoted<'a>(
    text: impl Parser<FilterInput<'a>, &'a str, ExpectedSyntax>,
) -> impl Parser<FilterInput<'a>, FilterToken, ExpectedSyntax> {
    let end = cut_err(not(none_of([' ', '\t', '\r', '\n', ')']))).context(QUOTES);
    terminated(placed(text.map(String::from)), (end, multispace0))
}

fn name<'a>(input: &mut FilterInput<'a>) -> ParseResult<&'a str> {
    (one_of(|c: char| c.is_ascii_alphabetic()), take_while(0.., in_name)).take().parse_next(input)
}

fn in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn word<'a>(word: &'static str) -> impl Parser<FilterInput<'a>, (), ExpectedSyntax> {
    (word, peek(not(one_of(in_name))), multispace0).void()
}

fn placed<'a>(
    text: impl Parser<FilterInput<'a>, String, ExpectedSyntax>,
) -> impl Parser<FilterInput<'a>, FilterToken, ExpectedSyntax> {
    text.with_span().map(|(text, span)| FilterToken { at: span.start, text })
}
