//! JSON Schema, drafts 4 to 2020-12. A schema can refer only to itself and to the standard's own schemas.

use std::cmp::Ordering;

use boon::{CompileError, Compiler, ErrorKind, InstanceToken, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError};
use serde_json::{Number, Value};

use super::Invalid;
use super::cost::{Budget, Plan};
use crate::error::{Error, Result};

/// The library needs an address for the schema.
const ADDRESS: &str = "quorate:///schema.json";

pub struct Schema {
    schemas: Schemas,
    root: SchemaIndex,
    plan: Plan,
}

impl Schema {
    pub fn compile(text: &str) -> Result<Schema> {
        let invalid = |cause: String| Error::Request(format!("Invalid schema: {cause}"));
        let document = serde_json::from_str(text.trim_start_matches('\u{feff}'));
        let document = document.map_err(|error| invalid(format!("it is not JSON: {error}")))?;
        let plan = Plan::new(&document, ADDRESS).map_err(invalid)?;
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        // The default loader reads files. This one knows no scheme.
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        let explain = |error| match error {
            CompileError::LoadUrlError { url, .. } | CompileError::UnsupportedUrlScheme { url } => {
                invalid(format!("it refers to {url:?}, and a schema fetches nothing: copy that part into its $defs"))
            }
            other => invalid(Vec::from_iter(format!("{other:#}").replace(ADDRESS, "").split_whitespace()).join(" ")),
        };
        compiler.add_resource(ADDRESS, document).map_err(explain)?;
        let root = compiler.compile(ADDRESS, &mut schemas).map_err(explain)?;
        plan.charge(&Value::Null, &mut Budget::full()).map_err(|refusal| invalid(refusal.cause))?;
        Ok(Schema { schemas, root, plan })
    }

    /// `line_of` finds the line of a path in the document.
    pub fn check(
        &self,
        document: &Value,
        budget: &mut Budget,
        line_of: impl Fn(&[String]) -> usize,
    ) -> Result<(), Invalid> {
        self.plan.charge(document, budget)?;
        let Err(error) = self.schemas.validate(document, self.root) else { return Ok(()) };
        let Some(cause) = first_cause(&error) else { return Ok(()) };
        let mut path = Vec::from_iter(cause.instance_location.tokens.iter().map(|token| match token {
            InstanceToken::Prop(name) => name.to_string(),
            InstanceToken::Item(number) => number.to_string(),
        }));
        let place = if path.is_empty() { "the document".into() } else { format!("/{}", path.join("/")) };
        if let ErrorKind::AdditionalProperties { got } = &cause.kind {
            path.extend(got.first().map(ToString::to_string));
        }
        // The library's own texts for these quote the value.
        let cause = match &cause.kind {
            ErrorKind::Pattern { want, .. } => format!("does not match the pattern {want:?}"),
            ErrorKind::Format { want, .. } => format!("is no valid {want}"),
            ErrorKind::Minimum { want, .. } => format!("must be at least {want}"),
            ErrorKind::Maximum { want, .. } => format!("must be at most {want}"),
            ErrorKind::ExclusiveMinimum { want, .. } => format!("must be above {want}"),
            ErrorKind::ExclusiveMaximum { want, .. } => format!("must be below {want}"),
            ErrorKind::MultipleOf { want, .. } => format!("must be a multiple of {want}"),
            other => other.to_string(),
        };
        Err(Invalid::new(line_of(&path), format!("{place}: {cause}")))
    }
}

/// The innermost cause with the first path. The library finds them in the order of a hash map. `None` if the error
/// comes only from rounding.
fn first_cause<'e, 's, 'v>(error: &'e ValidationError<'s, 'v>) -> Option<&'e ValidationError<'s, 'v>> {
    let inner = error.causes.iter().map(first_cause);
    let inner: Vec<_> = match &error.kind {
        ErrorKind::MultipleOf { got, want } if is_multiple(got, want) => return None,
        kind if error.causes.is_empty() || matches!(kind, ErrorKind::MinContains { .. }) => return Some(error),
        ErrorKind::AnyOf | ErrorKind::OneOf(_) | ErrorKind::Contains => inner.collect::<Option<_>>()?,
        _ => inner.flatten().collect(),
    };
    inner.into_iter().min_by(|a, b| compare_paths(&a.instance_location.tokens, &b.instance_location.tokens))
}

/// Many errors can share one long name, so it is neither copied nor read.
fn compare_paths(one: &[InstanceToken<'_>], other: &[InstanceToken<'_>]) -> Ordering {
    let compare = |tokens: (&InstanceToken<'_>, &InstanceToken<'_>)| match tokens {
        (InstanceToken::Prop(a), InstanceToken::Prop(b)) if !std::ptr::eq::<str>(&**a, &**b) => str::cmp(a, b),
        (InstanceToken::Item(a), InstanceToken::Item(b)) => a.cmp(b),
        _ => Ordering::Equal,
    };
    one.iter().zip(other).map(compare).find(|order| order.is_ne()).unwrap_or(one.len().cmp(&other.len()))
}

/// The library divides in binary, where 19.99 is no multiple of 0.01.
fn is_multiple(number: &Number, of: &Number) -> bool {
    let (Some(number), Some(of)) = (number.as_f64(), of.as_f64()) else { return false };
    let quotient = number / of;
    of.fract() > 0.0 && (quotient - quotient.round()).abs() <= quotient.abs() * 2.0 * f64::EPSILON
}
