//! Applies a compiled schema to a value. It stops at the first violation, and when its budget is used up.

use std::sync::Arc;

use quorate_api::pattern::Pattern;

use super::JsonSchema;
use super::keyword::{SchemaKeyword, SubschemaIndex, length, missing};
use super::standard::{self, StandardMetaSchema};
use crate::validation::InvalidValue;
use crate::validation::cost::ValidationBudget;
use crate::validation::tree::{DocumentNode, DocumentNodeKind};

/// Deepest nesting of subschemas during a validation, including references. Each level takes stack space.
const MAX_SCHEMA_NESTING: usize = 400;

/// The steps of a pattern's search, and the bytes of a comparison, that count as one step of a schema.
const SEARCH_STEPS: usize = 64;
const COMPARED_BYTES: usize = 512;

pub struct SchemaViolation<'a> {
    pub keyword: &'a SchemaKeyword,
    pub value: DocumentNode,
    /// From the value up to the document.
    pub reversed_path: Vec<Arc<str>>,
    /// The part of the value that the keyword objects to.
    pub detail: Option<Arc<str>>,
}

enum EvaluationFailure<'a> {
    Violation(Box<SchemaViolation<'a>>),
    /// No other alternative is tried.
    Exhausted(InvalidValue),
}

impl From<InvalidValue> for EvaluationFailure<'_> {
    fn from(invalid: InvalidValue) -> Self {
        EvaluationFailure::Exhausted(invalid)
    }
}

type EvaluationResult<'a> = Result<(), EvaluationFailure<'a>>;

pub fn first_violation<'a>(
    schema: &'a JsonSchema,
    document: &DocumentNode,
    budget: &mut ValidationBudget,
) -> Result<Option<Box<SchemaViolation<'a>>>, InvalidValue> {
    SchemaEvaluator { schema, budget, scope: Vec::new(), spelling: None }.attempt(0, document, &mut [])
}

fn violated<'a>(keyword: &'a SchemaKeyword, value: &DocumentNode, detail: Option<Arc<str>>) -> EvaluationResult<'a> {
    Err(EvaluationFailure::Violation(Box::new(SchemaViolation {
        keyword,
        value: value.clone(),
        reversed_path: Vec::new(),
        detail,
    })))
}

/// In its methods, `evaluated` has a flag for each field or item of the value. It is empty if no keyword needs them.
struct SchemaEvaluator<'a, 'b> {
    schema: &'a JsonSchema,
    budget: &'b mut ValidationBudget,
    /// The resources of the subschemas that are being applied, the outermost first.
    scope: Vec<usize>,
    /// The text that the current value was converted from.
    spelling: Option<DocumentNode>,
}

impl<'a> SchemaEvaluator<'a, '_> {
    /// Applies a subschema. It changes `evaluated` only if it succeeds.
    fn apply(&mut self, target: SubschemaIndex, value: &DocumentNode, evaluated: &mut [bool]) -> EvaluationResult<'a> {
        self.check_nesting(1)?;
        let subschema = &self.schema.subschemas[target];
        let is_tracked =
            !evaluated.is_empty() || matches!(subschema.keywords.last(), Some(SchemaKeyword::Unevaluated(..)));
        let flags = if is_tracked { value.items().len() + value.fields().len() } else { 0 };
        self.budget.spend(1 + subschema.keywords.len() / 8 + flags / 64)?;
        self.budget.allocate(flags)?;
        let mut local_flags = vec![false; flags];
        self.scope.push(subschema.resource);
        let verdict = subschema.keywords.iter().try_for_each(|keyword| self.keyword(keyword, value, &mut local_flags));
        self.scope.pop();
        self.budget.free(flags);
        verdict.map(|()| evaluated.iter_mut().zip(local_flags).for_each(|(flag, local_flag)| *flag |= local_flag))
    }

    /// Applies a subschema that the value may violate.
    fn attempt(
        &mut self,
        target: SubschemaIndex,
        value: &DocumentNode,
        evaluated: &mut [bool],
    ) -> Result<Option<Box<SchemaViolation<'a>>>, InvalidValue> {
        match self.apply(target, value, evaluated) {
            Ok(()) => Ok(None),
            Err(EvaluationFailure::Violation(violation)) => Ok(Some(violation)),
            Err(EvaluationFailure::Exhausted(invalid)) => Err(invalid),
        }
    }

    /// [`SchemaEvaluator::attempt`], and if a text does not fit, again with the value that it spells.
    fn attempt_converted(
        &mut self,
        target: SubschemaIndex,
        value: &DocumentNode,
    ) -> Result<Option<Box<SchemaViolation<'a>>>, InvalidValue> {
        let Some(violation) = self.attempt(target, value, &mut [])? else { return Ok(None) };
        self.budget.spend(value.as_str().map_or(0, str::len) / COMPARED_BYTES)?;
        let Some(converted) = value.converted() else { return Ok(Some(violation)) };
        self.spelling = Some(value.clone());
        let second = self.attempt(target, &converted, &mut []);
        self.spelling = None;
        Ok(second?.map(|second| if matches!(violation.keyword, SchemaKeyword::Type(_)) { second } else { violation }))
    }

    /// Applies a subschema to the field or the item at a position.
    fn descend(
        &mut self,
        target: SubschemaIndex,
        parent: &DocumentNode,
        position: usize,
        evaluated: &mut [bool],
    ) -> EvaluationResult<'a> {
        let field = parent.fields().get(position);
        let child = field.map_or_else(|| &parent.items()[position], |(_, child)| child);
        if let Some(mut violation) = self.attempt_converted(target, child)? {
            violation.reversed_path.push(field.map_or_else(|| position.to_string().into(), |(name, _)| name.clone()));
            return Err(EvaluationFailure::Violation(violation));
        }
        if let Some(flag) = evaluated.get_mut(position) {
            *flag = true;
        }
        Ok(())
    }

    /// A number, or the one that a text without a type spells. Otherwise `pool=500` would pass any `maximum` as a string.
    fn number(&mut self, value: &DocumentNode) -> Result<Option<f64>, InvalidValue> {
        self.budget.spend(value.as_str().map_or(0, str::len) / COMPARED_BYTES)?;
        Ok(value.as_f64().or_else(|| value.converted()?.as_f64()))
    }

    fn check_nesting(&self, more: usize) -> Result<(), InvalidValue> {
        if self.scope.len() + more <= MAX_SCHEMA_NESTING {
            return Ok(());
        }
        let cause = format!("it takes more than {MAX_SCHEMA_NESTING} subschemas inside of each other");
        Err(InvalidValue::new(1, format!("{cause}: nest less, and let no $ref lead in a circle")))
    }

    /// Applies the keywords whose subschemas apply to the value itself, and passes the others on.
    fn keyword(
        &mut self,
        keyword: &'a SchemaKeyword,
        value: &DocumentNode,
        evaluated: &mut [bool],
    ) -> EvaluationResult<'a> {
        let target = match keyword {
            SchemaKeyword::Ref(target) => Some(*target),
            SchemaKeyword::DynamicRef(name, target) => {
                self.budget.spend(self.scope.len() * (64 + name.len()) / COMPARED_BYTES)?;
                let outermost = self.scope.iter().find_map(|resource| self.schema.dynamic_anchors[*resource].get(name));
                Some(*outermost.unwrap_or(target))
            }
            SchemaKeyword::DependentSchema(trigger, target) => {
                self.budget.spend(trigger.len() / COMPARED_BYTES)?;
                value.field(trigger).map(|_| *target)
            }
            SchemaKeyword::If { condition, then, otherwise } => {
                self.attempt(*condition, value, evaluated)?.map_or(*then, |_| *otherwise)
            }
            SchemaKeyword::Not(target) => match self.attempt(*target, value, &mut [])? {
                None => return violated(keyword, value, None),
                Some(_) => None,
            },
            SchemaKeyword::AnyOf(targets) | SchemaKeyword::OneOf(targets) => {
                return self.choose(keyword, targets, value, evaluated);
            }
            _ => return self.children(keyword, value, evaluated),
        };
        target.map_or(Ok(()), |target| self.apply(target, value, evaluated))
    }

    /// If no alternative fits, reports the one that got deepest into the value.
    fn choose(
        &mut self,
        keyword: &'a SchemaKeyword,
        targets: &[SubschemaIndex],
        value: &DocumentNode,
        evaluated: &mut [bool],
    ) -> EvaluationResult<'a> {
        let is_exclusive = matches!(keyword, SchemaKeyword::OneOf(_));
        let mut has_match = false;
        let mut deepest = None::<Box<SchemaViolation<'a>>>;
        for target in targets {
            match self.attempt(*target, value, evaluated)? {
                None if is_exclusive && has_match => return violated(keyword, value, None),
                None if !is_exclusive && evaluated.is_empty() => return Ok(()),
                None => has_match = true,
                Some(new) => {
                    deepest = deepest.filter(|old| old.reversed_path.len() >= new.reversed_path.len()).or(Some(new))
                }
            }
        }
        deepest.filter(|_| !has_match).map_or(Ok(()), |violation| Err(EvaluationFailure::Violation(violation)))
    }

    /// Applies the keywords whose subschemas apply to fields or items, and passes the others on.
    fn children(
        &mut self,
        keyword: &'a SchemaKeyword,
        value: &DocumentNode,
        evaluated: &mut [bool],
    ) -> EvaluationResult<'a> {
        match (keyword, &value.kind) {
            (SchemaKeyword::Properties { named, patterns, additional }, DocumentNodeKind::Map(fields)) => {
                self.budget.spend(fields.iter().map(|(name, _)| 16 + name.len()).sum::<usize>() / 64)?;
                for (position, (name, _)) in fields.iter().enumerate() {
                    let declared = named.get(name);
                    declared.map_or(Ok(()), |target| self.descend(*target, value, position, evaluated))?;
                    let mut additional = additional.filter(|_| declared.is_none());
                    for (pattern, target) in patterns {
                        if self.is_match(pattern, name)? {
                            additional = None;
                            self.descend(*target, value, position, evaluated)?;
                        } else {
                            self.budget.spend(1)?;
                        }
                    }
                    let Some(target) = additional else { continue };
                    if matches!(self.schema.subschemas[target].keywords[..], [SchemaKeyword::False]) {
                        return violated(keyword, value, Some(name.clone()));
                    }
                    self.descend(target, value, position, evaluated)?;
                }
            }
            (SchemaKeyword::PropertyNames(target), DocumentNodeKind::Map(fields)) => {
                for (name, field) in fields.iter() {
                    if self.attempt(*target, &DocumentNode::text(field.line, name.clone()), &mut [])?.is_some() {
                        return violated(keyword, value, Some(name.clone()));
                    }
                }
            }
            (SchemaKeyword::Items { prefix, rest }, DocumentNodeKind::List(items)) => {
                for (position, target) in prefix.iter().chain(rest.iter().cycle()).take(items.len()).enumerate() {
                    self.descend(*target, value, position, evaluated)?;
                }
            }
            (SchemaKeyword::Contains { target, count, evaluates }, DocumentNodeKind::List(items)) => {
                let mut matches = 0;
                for (position, item) in items.iter().enumerate() {
                    let fits = self.attempt(*target, item, &mut [])?.is_none();
                    matches += usize::from(fits);
                    if let Some(flag) = evaluated.get_mut(position) {
                        *flag |= fits && *evaluates;
                    }
                }
                if !count.contains(&matches) {
                    return violated(keyword, value, None);
                }
            }
            (SchemaKeyword::Unevaluated(kind, target), _) if *kind == value.type_name() => {
                for (position, flag) in evaluated.iter_mut().enumerate().filter(|(_, flag)| !**flag) {
                    self.descend(*target, value, position, &mut [])?;
                    *flag = true;
                }
            }
            (SchemaKeyword::Standard(standard), _) => {
                self.check_nesting(value.depth() * StandardMetaSchema::NESTING)?;
                if let Some(pointer) =
                    standard.first_error(value, self.budget, |it| it.instance_location.to_string())?
                {
                    let shortened = &pointer[..pointer.floor_char_boundary(crate::limits::MAX_CAUSE)];
                    return violated(keyword, value, Some(shortened.into()));
                }
                // boon does not tell which fields it has evaluated.
                evaluated.fill(true);
            }
            _ => return self.assert(keyword, value),
        }
        Ok(())
    }

    /// Applies the keywords without subschemas. A keyword for another type holds.
    fn assert(&mut self, keyword: &'a SchemaKeyword, value: &DocumentNode) -> EvaluationResult<'a> {
        // A conversion must not get a value past the keywords for texts.
        let spelling = self.spelling.clone();
        let is_for_text =
            matches!(keyword, SchemaKeyword::Format(..) | SchemaKeyword::Length(..) | SchemaKeyword::Pattern(..));
        let value = spelling.as_ref().filter(|_| is_for_text).unwrap_or(value);
        let holds = match (keyword, &value.kind) {
            (SchemaKeyword::False, _) => false,
            (SchemaKeyword::Type(names), _) => {
                // The standard allows seven names, but its schema does not look into the keywords of other drafts.
                self.budget.spend(names.len() / 8)?;
                names.iter().filter_map(DocumentNode::as_str).any(|name| {
                    name == value.type_name()
                        || (name == "integer" && value.as_f64().is_some_and(|it| it.fract() == 0.0))
                })
            }
            (SchemaKeyword::Enum { values, size }, _) => {
                self.budget.spend(value.size().min(*size) / COMPARED_BYTES)?;
                spelling
                    .iter()
                    .chain([value])
                    .any(|actual| values.binary_search_by(|allowed| allowed.compare(actual)).is_ok())
            }
            (SchemaKeyword::Format(name, format), DocumentNodeKind::Text(text)) => {
                standard::has_format(text, name, *format, self.budget)?
            }
            (SchemaKeyword::Bound { limit, side, is_exclusive }, _) if let Some(number) = self.number(value)? => {
                let order = Some(number).partial_cmp(&limit.as_f64());
                order.is_some_and(|order| order == *side || (order.is_eq() && !is_exclusive))
            }
            (SchemaKeyword::MultipleOf(factor), _) => self.number(value)?.zip(factor.as_f64()).is_none_or(is_multiple),
            (SchemaKeyword::Length(kind, range), _) if *kind == value.type_name() => {
                self.budget.spend(value.as_str().map_or(0, str::len) / COMPARED_BYTES)?;
                range.contains(&length(value))
            }
            (SchemaKeyword::Pattern(_, pattern), DocumentNodeKind::Text(text)) => self.is_match(pattern, text)?,
            (SchemaKeyword::UniqueItems, DocumentNodeKind::List(items)) => {
                self.budget.spend(value.size() / size_of::<serde_json::Value>())?;
                self.budget.check_capacity(items.len() * size_of::<usize>())?;
                let mut sorted = Vec::from_iter(0..items.len());
                sorted.sort_unstable_by(|a, b| items[*a].compare(&items[*b]).then(a.cmp(b)));
                let equal = sorted.windows(2).find(|pair| items[pair[0]].compare(&items[pair[1]]).is_eq());
                return equal.map_or(Ok(()), |pair| violated(keyword, value, Some(pair[1].to_string().into())));
            }
            (SchemaKeyword::Required { names, trigger }, DocumentNodeKind::Map(_)) => {
                self.budget.spend((names.size() + trigger.as_deref().map_or(0, str::len)) / COMPARED_BYTES)?;
                trigger.as_ref().is_some_and(|it| value.field(it).is_none()) || missing(names, value).next().is_none()
            }
            _ => true,
        };
        if holds { Ok(()) } else { violated(keyword, value, None) }
    }

    fn is_match(&mut self, pattern: &Pattern, text: &str) -> Result<bool, InvalidValue> {
        let (is_match, steps) = pattern.search(text, self.budget.steps() * SEARCH_STEPS).unwrap_or((false, usize::MAX));
        self.budget.spend(steps / SEARCH_STEPS).map(|()| is_match)
    }
}

/// Allows for rounding, because in binary 19.99 is no multiple of 0.01.
fn is_multiple((number, factor): (f64, f64)) -> bool {
    let quotient = number / factor;
    let tolerance = if factor.fract() > 0.0 { quotient.abs() * 2.0 * f64::EPSILON } else { 0.0 };
    (quotient - quotient.round()).abs() <= tolerance
}
