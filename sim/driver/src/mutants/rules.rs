//! The rules that make mutants: a condition is forced, a comparison is changed, or a statement is left out.
//!
//! Tests, constants, assertions and the arguments of macros are not mutated. A broken assertion would find itself.

use std::ops::{Range, RangeInclusive};

use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Stmt};

/// Stands for the name of the mutant in its code.
pub const NAME: &str = "__MUTANT__";

/// One change of a file.
#[derive(Debug, Clone)]
pub struct Mutation {
    pub lines: RangeInclusive<usize>,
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
    let names_test = |list: &syn::MetaList| list.path.is_ident("cfg") && list.tokens.to_string().contains("test");
    attributes.iter().any(|attribute| attribute.meta.require_list().is_ok_and(names_test))
}

fn is_assertion(name: &syn::Ident) -> bool {
    name == "expensive_check" || name.to_string().starts_with("assert_")
}

/// Whether an expression only serves assertions.
fn asserts(expression: &Expr) -> bool {
    match expression {
        Expr::MethodCall(call) => is_assertion(&call.method) || asserts(&call.receiver),
        Expr::Call(call) => asserts(&call.func),
        Expr::Path(function) => {
            function.path.segments.last().is_some_and(|last| is_assertion(&last.ident) || last.ident == "is_observed")
        }
        Expr::If(branch) => asserts(&branch.cond),
        Expr::Binary(both) => asserts(&both.left),
        Expr::Macro(own) => own.mac.tokens.to_string() == "debug_assertions",
        _ => false,
    }
}

fn is_mutable(signature: &syn::Signature, attributes: &[syn::Attribute]) -> bool {
    signature.constness.is_none() && !is_assertion(&signature.ident) && !is_for_tests(attributes)
}

impl<'a> Finder<'a> {
    fn source(&self, node: &impl Spanned) -> &'a str {
        &self.text[node.span().byte_range()]
    }

    fn add(&mut self, node: &impl Spanned, code: String, change: &str) {
        let words = Vec::from_iter(self.source(node).split_whitespace()).join(" ");
        let (lines, bytes) = (node.span().start().line..=node.span().end().line, node.span().byte_range());
        self.found.push(Mutation { lines, bytes, code, what: format!("{change}: {words:.100}") });
    }

    fn force(&mut self, condition: &Expr, values: &[bool]) {
        let source = self.source(condition);
        for value in values.iter().filter(|_| !binds(condition) && !source.contains("cfg!")) {
            let code = format!("crate::planted::choose({NAME}, {source}, {value})");
            self.add(condition, code, &format!("always {value}"));
        }
    }
}

impl Visit<'_> for Finder<'_> {
    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Const(_) | syn::Item::Static(_) => {}
            syn::Item::Mod(module) if is_for_tests(&module.attrs) => {}
            syn::Item::Fn(function) if !is_mutable(&function.sig, &function.attrs) => {}
            syn::Item::Impl(block) if is_for_tests(&block.attrs) => {}
            _ => visit::visit_item(self, item),
        }
    }

    fn visit_impl_item(&mut self, item: &syn::ImplItem) {
        if matches!(item, syn::ImplItem::Fn(function) if is_mutable(&function.sig, &function.attrs)) {
            visit::visit_impl_item(self, item);
        }
    }

    fn visit_expr(&mut self, expression: &Expr) {
        if !asserts(expression) {
            visit::visit_expr(self, expression);
        }
    }

    fn visit_expr_if(&mut self, branch: &syn::ExprIf) {
        self.force(&branch.cond, &[true, false]);
        visit::visit_expr_if(self, branch);
    }

    fn visit_pat_guard(&mut self, guarded: &syn::PatGuard) {
        self.force(&guarded.guard, &[true, false]);
        visit::visit_pat_guard(self, guarded);
    }

    fn visit_expr_binary(&mut self, both: &syn::ExprBinary) {
        let (left, old, right) = (self.source(&both.left), self.source(&both.op), self.source(&both.right));
        let mut compare = |new: &str| {
            let choice = format!("crate::planted::choose({NAME}, *left {old} *right, *left {new} *right)");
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
                self.add(both, format!("crate::planted::negate({NAME}, {left} {old} {right})"), "negated");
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
        let is_call = |expression: &Expr| matches!(expression, Expr::MethodCall(_) | Expr::Call(_));
        let has_effect = |expression: &Expr| match expression {
            // The old value of a variable may have been moved, and then the mutant would not compile.
            Expr::Assign(both) => !(matches!(*both.left, Expr::Path(_)) && is_call(&both.right)),
            expression => is_call(expression) || matches!(expression, Expr::Binary(_) | Expr::Try(_) | Expr::Await(_)),
        };
        // A value that is not dropped can keep a future from being `Send`.
        if matches!(statement, Stmt::Expr(expression, Some(_)) if has_effect(expression) && !asserts(expression))
            && !source.starts_with("drop(")
        {
            self.add(statement, format!("if crate::planted::negate({NAME}, true) {{ {source} }}"), "left out");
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
                    fn assert_it() { g(); } fn f() { assert_it(); expensive_check(|| { g(); }); }\n\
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
