//! Checks that XML is well-formed. The library reads the tokens, and this file checks how they fit together.
//!
//! It expands no entity and reads no DTD. Prefixes need no namespace, as in Java's default parser.

use std::collections::BTreeSet;

use xmlparser::{ElementEnd, Error, Reference, StrSpan, Stream, Token, Tokenizer};

use super::InvalidValue;
use super::cost::{ValidationBudget, count};

/// An open element, an attribute or an entity, in a collection that grows.
const NAME_BYTES: usize = 128;

/// The entities that a document may refer to.
#[derive(Default)]
struct XmlEntities<'a> {
    declared: BTreeSet<&'a str>,
    /// It can declare any.
    has_external_dtd: bool,
}

pub fn check(text: &str, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
    budget.allocate(count(text, b"<=") * NAME_BYTES)?;
    let mut open = Vec::new();
    let mut attributes = BTreeSet::new();
    let mut entities = XmlEntities::default();
    let mut has_root = false;
    for token in Tokenizer::from(text) {
        let token = token.map_err(malformed)?;
        let offset = token.span().start();
        match token {
            Token::DtdStart { external_id, .. } | Token::EmptyDtd { external_id, .. } => {
                entities.has_external_dtd = external_id.is_some();
            }
            Token::EntityDeclaration { name, .. } => _ = entities.declared.insert(name.as_str()),
            Token::ElementStart { prefix, local, .. } => {
                open.push(((prefix.as_str(), local.as_str()), offset));
                attributes.clear();
                has_root = true;
            }
            Token::Attribute { prefix, local, value, .. } => {
                if !attributes.insert((prefix.as_str(), local.as_str())) {
                    return Err(InvalidValue::at(text, offset, "the element has this attribute twice"));
                }
                entities.check_references(text, value)?;
            }
            Token::ElementEnd { end: ElementEnd::Empty, .. } => _ = open.pop(),
            Token::ElementEnd { end: ElementEnd::Close(prefix, local), .. } => {
                let (name, start) = open.pop().unwrap_or_default();
                if name != (prefix.as_str(), local.as_str()) {
                    let cause =
                        format!("the end tag does not match the start tag in line {}", super::line_at(text, start));
                    return Err(InvalidValue::at(text, offset, cause));
                }
            }
            Token::ProcessingInstruction { target, content: Some(content), .. } if target.end() == content.start() => {
                return Err(InvalidValue::at(text, offset, "the processing instruction needs a space after its name"));
            }
            Token::Text { text: content } => entities.check_references(text, content)?,
            _ => {}
        }
    }
    match open.pop() {
        Some((_, start)) => Err(InvalidValue::at(text, start, "the element has no end tag")),
        None if has_root => Ok(()),
        None => Err(InvalidValue::new(1, "the document has no element")),
    }
}

impl XmlEntities<'_> {
    fn check_references(&self, text: &str, content: StrSpan<'_>) -> Result<(), InvalidValue> {
        for (offset, _) in content.as_str().match_indices('&') {
            let cause = match Stream::from(&content.as_str()[offset..]).consume_reference() {
                Ok(Reference::Entity(name)) if !self.has_external_dtd && !self.declared.contains(name) => {
                    "the entity is not declared: write its character, or its number as in &#160;"
                }
                Ok(_) => continue,
                Err(_) => "& begins no valid reference: write it as &amp;",
            };
            return Err(InvalidValue::at(text, content.start() + offset, cause));
        }
        Ok(())
    }
}

/// The library's own messages quote the value.
fn malformed(error: Error) -> InvalidValue {
    let cause = match error {
        Error::InvalidDeclaration(..) => "the XML declaration is malformed",
        Error::InvalidComment(..) => "the comment does not end, or contains --",
        Error::InvalidPI(..) => "the processing instruction is malformed",
        Error::InvalidDoctype(..) | Error::InvalidEntity(..) => "the DOCTYPE is malformed",
        Error::InvalidElement(..) => "the tag is malformed: write < in text as &lt;",
        Error::InvalidAttribute(..) => "expected the end of the tag, or name=\"value\" without <",
        Error::InvalidCdata(..) => "the CDATA section does not end, or has a control character",
        Error::InvalidCharData(..) => "the text has a control character or ]]>",
        Error::UnknownToken(_) => "expected a single root element, and nothing before the XML declaration",
    };
    InvalidValue::new(error.pos().row as usize, cause)
}
