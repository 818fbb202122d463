//! The rules that make mutants: a condition is forced, a comparison is changed, or a statement is left out.
//!
//! Tests, constants and the arguments of macros are not mutated, so neither are assertions and log lines.

use std::ops::Range;

use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Stmt};

/// Stands for the number of the mutant in its code.
pub const NUMBER: &str = "__MUTANT__";

/// One change of a file.
#[derive(Debug, Clone)]
pub struct Mutation {
    pub line: usize,
    /// The bytes that `code` replaces.
    pub bytes: Range<usize>,
    pub code: String,
    /// The change in words.
    pub what: String,
}

/// All mutations of a source file.
pub fn of(text: &str) -> syn::Result<Vec<Mutation>> {
    let mut finder = Finder { text, found: Vec::new() };
    finder.visit_file(&syn::parse_file(text)?);
    Ok(finder.found)
}

struct Finder<'a> {
    text: &'a str,
    found: Vec<Mutation>,
}

/// Whether a condition binds names, so that it is no value.
fn binds(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(both) => binds(&both.left) || binds(&both.right),
        _ => false,
    }
}

fn is_for_tests(attributes: &[syn::Attribute]) -> bool {
    let names_test = |list: &syn::MetaList| list.path.is_ident("cfg") && list.tokens.to_string() == "test";
    attributes.iter().any(|attribute| attribute.meta.require_list().is_ok_and(names_test))
}

impl<'a> Finder<'a> {
    fn source(&self, node: &impl Spanned) -> &'a str {
        &self.text[node.span().byte_range()]
    }

    fn add(&mut self, node: &impl Spanned, code: String, change: &str) {
        let words = Vec::from_iter(self.source(node).split_whitespace()).join(" ");
        let (line, bytes) = (node.span().start().line, node.span().byte_range());
        self.found.push(Mutation { line, bytes, code, what: format!("{change}: {words:.100}") });
    }

    fn force(&mut self, condition: &Expr, values: &[bool]) {
        let source = self.source(condition);
        for value in values.iter().filter(|_| !binds(condition) && !source.contains("cfg!")) {
            let code = format!("crate::planted::choose({NUMBER}, {source}, {value})");
            self.add(condition, code, &format!("always {value}"));
        }
    }
}

impl Visit<'_> for Finder<'_> {
    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Const(_) | syn::Item::Static(_) => {}
            syn::Item::Mod(module) if is_for_tests(&module.attrs) => {}
            syn::Item::Fn(function) if function.sig.constness.is_some() || is_for_tests(&function.attrs) => {}
            _ => visit::visit_item(self, item),
        }
    }

    fn visit_impl_item(&mut self, item: &syn::ImplItem) {
        if matches!(item, syn::ImplItem::Fn(own) if own.sig.constness.is_none() && !is_for_tests(&own.attrs)) {
            visit::visit_impl_item(self, item);
        }
    }

    fn visit_expr_if(&mut self, branch: &syn::ExprIf) {
        self.force(&branch.cond, &[true, false]);
        visit::visit_expr_if(self, branch);
    }

    fn visit_arm(&mut self, arm: &syn::Arm) {
        arm.guard.iter().for_each(|(_, guard)| self.force(guard, &[true, false]));
        visit::visit_arm(self, arm);
    }

    fn visit_expr_binary(&mut self, both: &syn::ExprBinary) {
        let (left, old, right) = (self.source(&both.left), self.source(&both.op), self.source(&both.right));
        let mut compare = |new: &str| {
            let choice = format!("crate::planted::choose({NUMBER}, *left {old} *right, *left {new} *right)");
            self.add(
                both,
                format!("std::convert::identity(match (&({left}), &({right})) {{ (left, right) => {choice} }})"),
                &format!("with {new}"),
            );
        };
        match both.op {
            BinOp::Lt(_) => compare("<="),
            BinOp::Le(_) => compare("<"),
            BinOp::Gt(_) => compare(">="),
            BinOp::Ge(_) => compare(">"),
            BinOp::Eq(_) | BinOp::Ne(_) => {
                self.add(both, format!("crate::planted::negate({NUMBER}, {left} {old} {right})"), "negated");
            }
            // So the operand no longer counts.
            BinOp::And(_) => [&both.left, &both.right].into_iter().for_each(|operand| self.force(operand, &[true])),
            BinOp::Or(_) => [&both.left, &both.right].into_iter().for_each(|operand| self.force(operand, &[false])),
            _ => {}
        }
        visit::visit_expr_binary(self, both);
    }

    fn visit_stmt(&mut self, statement: &Stmt) {
        let source = self.source(statement);
        let is_call = |own: &Expr| matches!(own, Expr::MethodCall(_) | Expr::Call(_));
        let has_effect = |own: &Expr| match own {
            // The old value of a variable may have been moved, and then the mutant would not compile.
            Expr::Assign(both) => !(matches!(*both.left, Expr::Path(_)) && is_call(&both.right)),
            own => is_call(own) || matches!(own, Expr::Binary(_) | Expr::Try(_) | Expr::Await(_)),
        };
        // A value that is not dropped can keep a future from being `Send`.
        if matches!(statement, Stmt::Expr(own, Some(_)) if has_effect(own)) && !source.starts_with("drop(") {
            self.add(statement, format!("if crate::planted::negate({NUMBER}, true) {{ {source} }}"), "left out");
        }
        visit::visit_stmt(self, statement);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_makes_its_mutants_and_none_is_in_a_test_or_a_pattern() {
        let text = "fn é(a: u8) { if a < 1 { g(); } if let Some(b) = h() && b {} assert!(a > 0); }\n\
                    #[cfg(test)] mod tests { fn t() { g(); } }";
        let found = of(text).unwrap();
        let words = Vec::from_iter(found.iter().map(|mutation| &*mutation.what));
        assert_eq!(
            words,
            ["always true: a < 1", "always false: a < 1", "with <=: a < 1", "left out: g();", "always true: b"]
        );
        for mutation in found {
            let mut mutated = text.to_owned();
            mutated.replace_range(mutation.bytes, &mutation.code);
            assert!(syn::parse_file(&mutated).is_ok(), "{mutated}");
        }
    }
}
