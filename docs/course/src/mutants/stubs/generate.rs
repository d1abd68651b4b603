//! Generates the mutants of the code that a learner writes.
//!
//! The kinds are those of cargo-mutants, and deleted statements:
//!
//! - a binary operator is swapped for a related one, and a `!` or `-` is dropped;
//! - a match guard becomes `true` or `false`, and a condition beside an `if let` becomes `true`;
//! - a statement is deleted, or a match arm if a wildcard arm can take its cases;
//! - the body of a stub returns a default value.
//!
//! Macros are left alone: in stubs they assert, log and count. So is an `if` around a `mark!`, which learners do not
//! write. Nothing here knows types, so some mutants do not compile.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use anyhow::Result;
use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Pat, Stmt, Type};

use super::mutant::{Change, Mutant};
use crate::stages::Region;

/// Characters of source text that a mutant's name quotes.
const QUOTE_CHARS_MAX: usize = 60;

/// Walks a file, and collects the mutants inside its regions.
struct Generator<'a> {
    file: &'a Path,
    text: &'a str,
    regions: &'a [Region],
    /// The type of the enclosing `impl`.
    owner: Option<String>,
    /// The enclosing function: its name, and the values that may replace its body.
    function: Option<(String, Vec<String>)>,
    /// The indexes of the regions whose body has been replaced.
    replaced: BTreeSet<usize>,
    mutants: Vec<Mutant>,
}

/// Returns the mutants of a file, in the order of its text. Their names may repeat.
pub(super) fn generate(file: &Path, text: &str, regions: &[Region]) -> Result<Vec<Mutant>> {
    let (replaced, mutants) = (BTreeSet::new(), Vec::new());
    let mut generator =
        Generator { file, text, regions, owner: None, function: None, replaced, mutants };
    generator.visit_file(&syn::parse_file(text)?);
    Ok(generator.mutants)
}

impl<'a> Generator<'a> {
    fn source(&self, node: &impl Spanned) -> &'a str {
        &self.text[node.span().byte_range()]
    }

    /// Returns the beginning of a node's text on one line.
    fn quote(&self, node: &impl Spanned) -> String {
        let lines = self.source(node).lines().filter(|line| !line.trim_start().starts_with("//"));
        let words: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
        words.join(" ").chars().take(QUOTE_CHARS_MAX).collect::<String>().trim_end().to_owned()
    }

    /// Adds a mutant for the stage of the innermost region around it, if there is one.
    fn add(&mut self, span: Span, change: Change, what: &str) {
        let line = span.start().line;
        let around = self.regions.iter().filter(|it| it.lines.contains(&line));
        if let Some(region) = around.min_by_key(|it| it.lines.end() - it.lines.start()) {
            self.push(region, line, span.byte_range(), change, what);
        }
    }

    fn push(&mut self, of: &Region, line: usize, range: Range<usize>, change: Change, what: &str) {
        let Some((function, _)) = &self.function else { return };
        let (name, stage) = (format!("{function}: {what}"), of.stage.clone());
        self.mutants.push(Mutant { name, stage, file: self.file.into(), line, range, change });
    }

    fn replace(&mut self, old: &Expr, new: &str) {
        let what = format!("`{}` is {new}", self.quote(old));
        self.add(old.span(), Change::Replace(new.to_owned()), &what);
    }

    fn function(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let name = match &self.owner {
            Some(owner) => format!("{owner}::{}", signature.ident),
            None => signature.ident.to_string(),
        };
        let values = match &signature.output {
            syn::ReturnType::Type(_, of) => defaults(of),
            syn::ReturnType::Default => vec!["()".to_owned()],
        };
        let around = self.function.replace((name, values));
        self.visit_block(body);
        self.function = around;
    }

    /// Replaces the body of each stub that begins with this statement.
    fn replace_bodies(&mut self, statement: &Stmt) {
        let (line, at) = (statement.span().start().line, statement.span().byte_range().start);
        for (index, region) in self.regions.iter().enumerate() {
            if region.is_stub && region.lines.contains(&line) && self.replaced.insert(index) {
                for value in self.function.clone().into_iter().flat_map(|(_, values)| values) {
                    let what = format!("return {value}");
                    self.push(region, line, at..at, Change::Return(value), &what);
                }
            }
        }
    }

    fn swap_operator(&mut self, binary: &syn::ExprBinary) {
        let (left, old, right) =
            (self.source(&binary.left), self.source(&binary.op), self.source(&binary.right));
        for new in swaps(old) {
            let what = format!("`{old}` is `{new}` in `{}`", self.quote(binary));
            self.add(binary.span(), Change::Replace(format!("({left}) {new} ({right})")), &what);
        }
    }
}

impl<'ast> Visit<'ast> for Generator<'_> {
    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        let owner = last_segment(&item.self_ty).map(|it| it.ident.to_string());
        let around = std::mem::replace(&mut self.owner, owner);
        visit::visit_item_impl(self, item);
        self.owner = around;
    }

    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        self.function(&item.sig, &item.block);
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        self.function(&item.sig, &item.block);
    }

    fn visit_block(&mut self, block: &'ast syn::Block) {
        for (index, statement) in block.stmts.iter().enumerate() {
            self.replace_bodies(statement);
            if is_mark(statement) {
                continue;
            }
            if is_deletable(statement, index, block.stmts.len()) {
                let what = format!("delete `{}`", self.quote(statement));
                self.add(statement.span(), Change::DeleteStatement, &what);
            }
            self.visit_stmt(statement);
        }
    }

    fn visit_expr_binary(&mut self, binary: &'ast syn::ExprBinary) {
        let operands = [&*binary.left, &*binary.right];
        if operands.into_iter().any(binds) {
            // A chain with a `let` allows no other operator, and no parentheses.
            operands.into_iter().filter(|it| !binds(it)).for_each(|it| self.replace(it, "true"));
        } else {
            self.swap_operator(binary);
        }
        visit::visit_expr_binary(self, binary);
    }

    fn visit_expr_unary(&mut self, unary: &'ast syn::ExprUnary) {
        if !matches!(unary.op, syn::UnOp::Deref(_)) {
            let what = format!("drop `{}` in `{}`", self.source(&unary.op), self.quote(unary));
            self.add(unary.span(), Change::Replace(self.source(&unary.expr).to_owned()), &what);
        }
        visit::visit_expr_unary(self, unary);
    }

    fn visit_expr_match(&mut self, node: &'ast syn::ExprMatch) {
        let has_wildcard = node.arms.iter().any(|arm| matches!(arm.pat, Pat::Wild(_)));
        for arm in &node.arms {
            match &arm.pat {
                Pat::Guard(guarded) if binds(&guarded.guard) => {}
                Pat::Guard(guarded) => {
                    self.replace(&guarded.guard, "true");
                    self.replace(&guarded.guard, "false");
                }
                Pat::Wild(_) => {}
                pattern if has_wildcard => {
                    let what = format!("delete the arm `{}`", self.quote(pattern));
                    self.add(pattern.span(), Change::DeleteArm, &what);
                }
                _ => {}
            }
        }
        visit::visit_expr_match(self, node);
    }
}

/// Returns the operators that replace one.
fn swaps(operator: &str) -> &'static [&'static str] {
    match operator {
        "==" => &["!="],
        "!=" => &["=="],
        "&&" => &["||"],
        "||" => &["&&"],
        "<" => &["==", ">", "<="],
        ">" => &["==", "<", ">="],
        "<=" => &[">"],
        ">=" => &["<"],
        "+" => &["-", "*"],
        "-" | "*" => &["+", "/"],
        "/" => &["%", "*"],
        "%" => &["/", "+"],
        "<<" => &[">>"],
        ">>" => &["<<"],
        "&" => &["|", "^"],
        "|" => &["&", "^"],
        "^" => &["|", "&"],
        "+=" => &["-=", "*="],
        "-=" | "*=" => &["+=", "/="],
        "/=" => &["%=", "*="],
        "%=" => &["/=", "+="],
        "<<=" => &[">>="],
        ">>=" => &["<<="],
        "&=" => &["|="],
        "|=" => &["&="],
        "^=" => &["|=", "&="],
        _ => &[],
    }
}

/// Whether a condition binds a pattern.
fn binds(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(it) => matches!(it.op, BinOp::And(_)) && (binds(&it.left) || binds(&it.right)),
        _ => false,
    }
}

/// Whether a statement is an `if` that only sets a coverage mark for the simulators.
fn is_mark(statement: &Stmt) -> bool {
    let Stmt::Expr(Expr::If(syn::ExprIf { then_branch, else_branch: None, .. }), _) = statement
    else {
        return false;
    };
    let [Stmt::Macro(only)] = &then_branch.stmts[..] else { return false };
    only.mac.path.segments.last().is_some_and(|it| it.ident == "mark")
}

/// Whether to delete the statement at `index` of a block with `count` statements.
fn is_deletable(statement: &Stmt, index: usize, count: usize) -> bool {
    let Stmt::Expr(expression, semicolon) = statement else { return false };
    match expression {
        Expr::Macro(_) => false,
        // Deleting a lone jump is the same as deleting the `if` around it.
        Expr::Return(_) | Expr::Break(_) | Expr::Continue(_) => count > 1 && semicolon.is_some(),
        Expr::If(syn::ExprIf { else_branch: None, .. }) | Expr::ForLoop(_) | Expr::While(_) => true,
        _ => semicolon.is_some() || index + 1 < count,
    }
}

/// Returns simple values of a type, as source text.
fn defaults(of: &Type) -> Vec<String> {
    if matches!(of, Type::Tuple(tuple) if tuple.elems.is_empty()) {
        return vec!["()".to_owned()];
    }
    let segment = last_segment(of);
    let wrapped = |variant: &str| {
        let inner = match segment.map(|it| &it.arguments) {
            Some(syn::PathArguments::AngleBracketed(arguments)) => arguments.args.first(),
            _ => None,
        };
        let values = match inner {
            Some(syn::GenericArgument::Type(inner)) => defaults(inner),
            _ => vec!["Default::default()".to_owned()],
        };
        values.iter().map(|value| format!("{variant}({value})")).collect::<Vec<_>>()
    };
    match &*segment.map(|it| it.ident.to_string()).unwrap_or_default() {
        "bool" => vec!["true".to_owned(), "false".to_owned()],
        "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" => vec!["0".into(), "1".into()],
        "Result" => wrapped("Ok"),
        "Option" => [vec!["None".to_owned()], wrapped("Some")].concat(),
        _ => vec!["Default::default()".to_owned()],
    }
}

fn last_segment(of: &Type) -> Option<&syn::PathSegment> {
    match of {
        Type::Path(path) => path.path.segments.last(),
        _ => None,
    }
}
