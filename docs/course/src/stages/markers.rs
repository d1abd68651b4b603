//! Markers: comments in the solution that say which code belongs to which stage of the course.
//!
//! ```text
//! fn propose(&mut self, data: Bytes) -> Result<Index> {
//!     // stage 2ab
//!     self.log.append(data)                  before 2ab: todo!("2ab: Raft::propose")
//! }
//!
//! fn is_lagging(&self) -> bool {
//!     // before 2c: false
//!     self.next < self.first                 before 2c: false
//! }
//!
//! // since 2c: a follower behind the first entry needs a snapshot
//! if self.is_lagging() { .. }                before 2c: only this comment
//! ```
//!
//! - `stage` and `before` stand for the rest of the block that they are in. Outside of functions, `stage`
//!   is for the functions that follow in the same file, `impl` or `mod`, until the next marker there;
//!   `given` ends that.
//! - `since` is for the one item, statement, field or match arm that follows. Inside a stub it leaves a
//!   comment that says what a later stage adds there.
//!
//! Unit tests know the solution from the inside, so a learner's tree has none of them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::{Context as _, Result, bail};
use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

/// The effect of a marker on its code in trees before its stage.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    /// The learner writes it: a stub.
    Stage,
    /// An expression stands there, so that earlier stages run.
    Before(String),
    /// It is not there.
    Since,
    /// It stays as it is.
    Given,
}

/// A marker in a file.
#[derive(Clone, Debug)]
struct Marker {
    line: usize,
    kind: Kind,
    stage: String,
    /// The message to the learner.
    text: Option<String>,
}

/// Lines of a file that belong to a stage, and what stands there before.
#[derive(Debug)]
pub(super) struct Part {
    lines: RangeInclusive<usize>,
    stage: String,
    before: Vec<String>,
    /// The function that is a stub before; none if something else stands there, or nothing.
    stub: Option<String>,
    /// The function that the stage changes although it has no `todo!` there.
    changed: Option<String>,
}

/// Lines of the solution that a learner writes in a stage. A region may contain those of later stages.
#[derive(Debug)]
pub(crate) struct Region {
    pub(crate) lines: RangeInclusive<usize>,
    pub(crate) stage: String,
    /// Whether it is the body of a stub, rather than an addition to existing code.
    pub(crate) is_stub: bool,
}

/// A file of the solution with its markers.
#[derive(Debug)]
pub(crate) struct Marked<'a> {
    lines: Vec<&'a str>,
    /// Apart from each other, in order.
    parts: Vec<Part>,
    markers: Vec<usize>,
    tests: Vec<RangeInclusive<usize>>,
}

/// A block of code: what a marker can stand in.
#[derive(Debug)]
struct Scope {
    lines: RangeInclusive<usize>,
    /// The function that it is of; none for files, modules and `impl`s.
    function: Option<String>,
}

/// A function that may become a stub.
#[derive(Debug)]
struct Function {
    name: String,
    body: RangeInclusive<usize>,
    /// The column at which it begins and ends.
    indent: usize,
    /// `impl Trait` is a type that only the body tells.
    is_opaque: bool,
}

/// Where code begins and ends.
#[derive(Default)]
struct Layout {
    scopes: Vec<Scope>,
    functions: Vec<Function>,
    /// The last line of the longest item, statement, field or arm that begins at a line.
    ends: BTreeMap<usize, usize>,
    tests: Vec<RangeInclusive<usize>>,
    owner: Option<String>,
    function: Option<String>,
}

impl<'a> Marked<'a> {
    /// Finds the markers of a file.
    ///
    /// # Errors
    /// If a marker stands where it means nothing.
    pub(crate) fn read(text: &'a str) -> Result<Marked<'a>> {
        let lines: Vec<&str> = text.lines().collect();
        let markers: Vec<Marker> =
            lines.iter().enumerate().filter_map(|(at, line)| Marker::parse(at + 1, line)).collect();
        if markers.is_empty() && !text.contains("#[cfg(test)]") {
            return Ok(Marked { lines, parts: vec![], markers: vec![], tests: vec![] });
        }
        let layout = Layout::of(text, lines.len())?;
        let mut parts = Vec::new();
        for marker in &markers {
            let of = layout.parts(marker, &markers, &lines);
            parts.extend(of.with_context(|| format!("the marker in line {}", marker.line))?);
        }
        parts.sort_by_key(|part| *part.lines.start());
        Ok(Marked {
            lines,
            parts,
            markers: markers.iter().map(|it| it.line).collect(),
            tests: layout.tests,
        })
    }

    /// The stages that the markers name.
    pub(crate) fn stages(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().map(|part| &*part.stage)
    }

    /// Returns the regions of all stages.
    pub(crate) fn regions(&self) -> Vec<Region> {
        let region = |Part { lines, stage, stub, .. }: &Part| Region {
            lines: lines.clone(),
            stage: stage.clone(),
            is_stub: stub.is_some(),
        };
        self.parts.iter().map(region).collect()
    }

    /// Returns comments on later stages' additions to a stub, so they are neither written early nor forgotten.
    fn later(&self, stub: &Part) -> impl Iterator<Item = String> {
        let is_inside = |it: &&Part| {
            let is_in = |line| stub.lines.contains(line);
            stub.stub.is_some()
                && it.stub.is_none()
                && is_in(it.lines.start())
                && is_in(it.lines.end())
        };
        let said = self.parts.iter().filter(is_inside).flat_map(|it| &it.before);
        let first = stub.before.first().map_or("", |line| line);
        let indent = " ".repeat(first.len() - first.trim_start().len());
        let later: Vec<String> = said
            .map(|line| format!("{indent}// later, {}", line.trim_start_matches([' ', '/'])))
            .collect();
        later.into_iter()
    }

    /// The functions that are stubs before a stage.
    pub(crate) fn stubs<'m>(&'m self, stage: &'m str) -> impl Iterator<Item = &'m str> {
        let parts = self.parts.iter().filter(move |part| part.stage == stage);
        parts.filter_map(|part| part.stub.as_deref())
    }

    /// The functions that a stage changes without a `todo!`, so that no test leads a learner to them.
    pub(crate) fn changed<'m>(&'m self, stage: &'m str) -> impl Iterator<Item = &'m str> {
        let parts = self.parts.iter().filter(move |part| part.stage == stage);
        parts.filter_map(|part| part.changed.as_deref())
    }

    /// The stubs of earlier stages to which a stage adds code, each as its stage and its function.
    pub(super) fn extended<'m>(
        &'m self,
        stage: &'m str,
    ) -> impl Iterator<Item = (&'m str, &'m str)> {
        let is_extended = move |outer: &&Part| {
            let is_inside = |it: &Part| it.stage == stage && outer.lines.contains(it.lines.start());
            *outer.stage < *stage && self.parts.iter().any(is_inside)
        };
        let stubs = self.parts.iter().filter(is_extended);
        stubs.filter_map(|part| Some((&*part.stage, part.stub.as_deref()?)))
    }

    /// Returns the file with a statement at the beginning of each stub's code. `statement` gets the stub's stage,
    /// function and line.
    pub(crate) fn traced(&self, mut statement: impl FnMut(&str, &str, usize) -> String) -> String {
        let mut text = String::new();
        for (number, line) in (1..).zip(&self.lines) {
            for part in self.parts.iter().filter(|part| *part.lines.start() == number) {
                text.extend(
                    part.stub.iter().map(|stub| statement(&part.stage, stub, number) + "\n"),
                );
            }
            text.extend([line, "\n"]);
        }
        text
    }

    /// Returns the solution's code for the stubs of this name.
    pub(crate) fn code<'m>(
        &'m self,
        stage: &'m str,
        stub: &'m str,
    ) -> impl Iterator<Item = String> + 'm {
        let is_wanted =
            move |part: &&Part| part.stage == stage && part.stub.as_deref() == Some(stub);
        self.parts.iter().filter(is_wanted).map(|part| {
            let lines = part.lines.clone().filter(|line| !self.markers.contains(line));
            lines.map(|line| format!("{}\n", self.lines[line - 1])).collect()
        })
    }

    /// The number of lines that a learner writes for each stage: code, without comments.
    pub(crate) fn lines_to_write(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for part in &self.parts {
            // Lines of a later stage inside are counted there.
            let inner = self.parts.iter().filter(|it| {
                it.lines != part.lines
                    && part.lines.contains(it.lines.start())
                    && part.lines.contains(it.lines.end())
            });
            let inner: Vec<_> = inner.map(|it| it.lines.clone()).collect();
            let count = part.lines.clone().filter(|line| {
                let text = self.lines[line - 1].trim();
                !text.is_empty()
                    && !text.starts_with("//")
                    && !inner.iter().any(|lines| lines.contains(line))
            });
            *counts.entry(&*part.stage).or_default() += count.count();
        }
        counts
    }

    /// Returns the file as it is after the stages for which `is_done`, without unit tests.
    pub(crate) fn at(&self, is_done: impl Fn(&str) -> bool) -> String {
        self.with(|part| is_done(&part.stage))
    }

    /// Returns the file with the parts for which `is_written`, without unit tests.
    pub(super) fn with(&self, is_written: impl Fn(&Part) -> bool) -> String {
        let mut out: Vec<Cow<'_, str>> = Vec::new();
        let mut line = 1;
        while line <= self.lines.len() {
            let test = self.tests.iter().find(|test| *test.start() == line);
            let mut todo = self.parts.iter().filter(|part| *part.lines.start() == line);
            if let Some(test) = test {
                line = test.end() + 1;
            } else if let Some(part) = todo.find(|part| !is_written(part)) {
                out.extend(self.later(part).map(Cow::Owned));
                out.extend(part.before.iter().map(|line| Cow::Borrowed(&**line)));
                line = part.lines.end() + 1;
            } else {
                // What unit tests use in the place of such an item has gone with them.
                let is_condition = self.lines[line - 1].trim() == "#[cfg(not(test))]";
                if !self.markers.contains(&line) && !is_condition {
                    out.push(Cow::Borrowed(self.lines[line - 1]));
                }
                line += 1;
            }
        }
        let mut text = String::new();
        let mut last = "";
        for line in &out {
            // Removed code leaves no extra blank lines.
            let is_gap = line.is_empty() && (last.is_empty() || last.ends_with('{'));
            if !is_gap {
                text.push_str(line);
                text.push('\n');
                last = line;
            }
        }
        let end = text.trim_end().len();
        text.truncate(end);
        text.push('\n');
        text
    }
}

impl Part {
    pub(super) fn stage(&self) -> &str {
        &self.stage
    }

    /// The function of which it is the stub.
    pub(super) fn stub(&self) -> Option<&str> {
        self.stub.as_deref()
    }

    /// The function that it changes without a `todo!`.
    pub(super) fn changed(&self) -> Option<&str> {
        self.changed.as_deref()
    }
}

impl Marker {
    fn parse(line: usize, text: &str) -> Option<Marker> {
        let comment = text.trim_start().strip_prefix("// ")?;
        if comment == "given" {
            return Some(Marker { line, kind: Kind::Given, stage: String::new(), text: None });
        }
        let (word, rest) = comment.split_once(' ')?;
        let (stage, text) = match rest.split_once(": ") {
            Some((stage, text)) => (stage, Some(text.to_owned())),
            None => (rest, None),
        };
        let mut letters = stage.chars();
        let is_stage = letters.next().is_some_and(|c| c.is_ascii_digit())
            && (1..=2).contains(&letters.clone().count())
            && letters.all(|c| c.is_ascii_lowercase());
        let kind = match (word, &text) {
            ("stage", _) => Kind::Stage,
            ("before", Some(value)) => Kind::Before(value.clone()),
            ("since", _) => Kind::Since,
            _ => return None,
        };
        is_stage.then(|| Marker { line, kind, stage: stage.to_owned(), text })
    }
}

impl Layout {
    fn of(text: &str, lines: usize) -> Result<Layout> {
        let file = syn::parse_file(text)?;
        let mut layout = Layout::default();
        layout.scopes.push(Scope { lines: 0..=lines + 1, function: None });
        layout.visit_file(&file);
        Ok(layout)
    }

    /// The innermost scope around a line.
    fn scope(&self, line: usize) -> &Scope {
        let around = self
            .scopes
            .iter()
            .filter(|it| (*it.lines.start() + 1..*it.lines.end()).contains(&line));
        around.min_by_key(|it| it.lines.end() - it.lines.start()).unwrap_or(&self.scopes[0])
    }

    /// Returns the parts of the code that a marker applies to.
    fn parts(&self, marker: &Marker, all: &[Marker], lines: &[&str]) -> Result<Vec<Part>> {
        let scope = self.scope(marker.line);
        let stage = &marker.stage;
        let indent = &lines[marker.line - 1][..lines[marker.line - 1].find('/').unwrap_or(0)];
        let says = |text: &str| format!("{indent}// {stage}: {text}");
        let rest = marker.line..=scope.lines.end() - 1;
        let stub = |name: &str, indent: &str| format!("{indent}todo!(\"{stage}: {name}\")");
        match (&marker.kind, &scope.function) {
            (Kind::Given, None) => Ok(vec![]),
            (Kind::Given, Some(_)) => bail!("`given` is for functions, not for code in them"),
            (Kind::Since, _) => {
                let is_code = |line: &usize| {
                    let text = lines[line - 1].trim_start();
                    !text.starts_with("//") || text.starts_with("///")
                };
                let start = (marker.line + 1..=lines.len()).find(is_code);
                let end = start.and_then(|start| self.ends.get(&start));
                let end = end.context("no item, statement, field or arm follows `since`")?;
                let before = marker.text.iter().map(|text| says(text)).collect();
                Ok(vec![Part {
                    lines: marker.line..=*end,
                    stage: stage.clone(),
                    before,
                    stub: None,
                    changed: scope.function.clone(),
                }])
            }
            (Kind::Before(value), Some(name)) => {
                let before =
                    vec![says(&format!("{name} is more than this")), format!("{indent}{value}")];
                Ok(vec![Part {
                    lines: rest,
                    stage: stage.clone(),
                    before,
                    stub: Some(name.clone()),
                    changed: Some(name.clone()),
                }])
            }
            (Kind::Before(_), None) => bail!("`before` is for code in a function"),
            (Kind::Stage, Some(name)) => {
                let mut before: Vec<String> = marker.text.iter().map(|text| says(text)).collect();
                before.push(stub(name, indent));
                Ok(vec![Part {
                    lines: rest,
                    stage: stage.clone(),
                    before,
                    stub: Some(name.clone()),
                    changed: None,
                }])
            }
            (Kind::Stage, None) => self.stubs_after(marker, all, scope),
        }
    }

    /// Makes stubs of the functions that follow a marker outside of functions.
    fn stubs_after(&self, marker: &Marker, all: &[Marker], scope: &Scope) -> Result<Vec<Part>> {
        let is_next = |it: &&Marker| {
            let is_here = self.scope(it.line).lines == scope.lines;
            it.line > marker.line && it.kind != Kind::Since && is_here
        };
        let until = all.iter().find(is_next).map_or(*scope.lines.end(), |it| it.line);
        let is_meant = |it: &&Function| {
            let own = all.iter().any(|own| own.kind != Kind::Since && it.body.contains(&own.line));
            (marker.line..until).contains(it.body.start()) && !own
        };
        let parts = self.functions.iter().filter(is_meant).map(|function| {
            let Function { name, body, indent, is_opaque } = function;
            if *is_opaque {
                bail!("{name} returns an `impl Trait`, which no stub can be; mark it `given`");
            }
            let stage = marker.stage.clone();
            let before = vec![format!("{}todo!(\"{stage}: {name}\")", " ".repeat(indent + 4))];
            let lines = body.start() + 1..=body.end() - 1;
            Ok(Part { lines, stage, before, stub: Some(name.clone()), changed: None })
        });
        parts.collect()
    }

    /// Notes an item, statement, field or arm; returns whether it is only there for tests.
    fn node(&mut self, node: &impl Spanned, attributes: &[syn::Attribute]) -> bool {
        let lines = lines_of(node.span());
        let is_test = attributes.iter().any(|it| {
            it.path().is_ident("cfg")
                && it.parse_args::<syn::Ident>().is_ok_and(|condition| condition == "test")
        });
        if is_test {
            self.tests.push(lines.clone());
        }
        let end = self.ends.entry(*lines.start()).or_default();
        *end = (*end).max(*lines.end());
        is_test
    }

    fn function(&mut self, signature: &syn::Signature, block: &syn::Block) {
        let name = match &self.owner {
            Some(owner) => format!("{owner}::{}", signature.ident),
            None => signature.ident.to_string(),
        };
        let body = lines_of(block.brace_token.span.join());
        let is_opaque = match &signature.output {
            syn::ReturnType::Type(_, of) => matches!(**of, syn::Type::ImplTrait(_)),
            syn::ReturnType::Default => false,
        };
        if body.end() > &(body.start() + 1) {
            let indent = block.brace_token.span.close().start().column;
            self.functions.push(Function { name: name.clone(), body, indent, is_opaque });
        }
        let around = self.function.replace(name);
        self.visit_block(block);
        self.function = around;
    }
}

impl<'ast> Visit<'ast> for Layout {
    fn visit_item(&mut self, item: &'ast syn::Item) {
        if !self.node(item, attributes(item)) {
            visit::visit_item(self, item);
        }
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if let Some((braces, _)) = &item.content {
            self.scopes.push(Scope { lines: lines_of(braces.span.join()), function: None });
        }
        visit::visit_item_mod(self, item);
    }

    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        self.scopes.push(Scope { lines: lines_of(item.brace_token.span.join()), function: None });
        let owner = match &*item.self_ty {
            syn::Type::Path(path) => path.path.segments.last().map(|it| it.ident.to_string()),
            _ => None,
        };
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

    fn visit_impl_item(&mut self, item: &'ast syn::ImplItem) {
        let attributes: &[_] = match item {
            syn::ImplItem::Fn(item) => &item.attrs,
            _ => &[],
        };
        if !self.node(item, attributes) {
            visit::visit_impl_item(self, item);
        }
    }

    fn visit_field(&mut self, field: &'ast syn::Field) {
        self.node(field, &[]);
    }

    fn visit_field_value(&mut self, field: &'ast syn::FieldValue) {
        self.node(field, &[]);
        visit::visit_field_value(self, field);
    }

    fn visit_variant(&mut self, variant: &'ast syn::Variant) {
        self.node(variant, &[]);
    }

    fn visit_arm(&mut self, arm: &'ast syn::Arm) {
        self.node(arm, &[]);
        visit::visit_arm(self, arm);
    }

    fn visit_stmt(&mut self, statement: &'ast syn::Stmt) {
        self.node(statement, &[]);
        visit::visit_stmt(self, statement);
    }

    fn visit_block(&mut self, block: &'ast syn::Block) {
        let lines = lines_of(block.brace_token.span.join());
        self.scopes.push(Scope { lines, function: self.function.clone() });
        visit::visit_block(self, block);
    }
}

fn lines_of(span: Span) -> RangeInclusive<usize> {
    span.start().line..=span.end().line
}

fn attributes(item: &syn::Item) -> &[syn::Attribute] {
    match item {
        syn::Item::Const(item) => &item.attrs,
        syn::Item::Enum(item) => &item.attrs,
        syn::Item::Fn(item) => &item.attrs,
        syn::Item::Impl(item) => &item.attrs,
        syn::Item::Mod(item) => &item.attrs,
        syn::Item::Struct(item) => &item.attrs,
        syn::Item::Use(item) => &item.attrs,
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::Marked;

    /// The file after the stages up to `at`.
    fn at(text: &str, at: &str) -> String {
        Marked::read(text).unwrap().at(|stage| stage <= at)
    }

    #[test]
    fn the_rest_of_a_block_is_a_stub() {
        let text = "impl Raft {\n    fn f(&self) {\n        g();\n        // stage 2a: count votes\n        h();\n        i();\n    }\n}\n";
        let expected = "impl Raft {\n    fn f(&self) {\n        g();\n        // 2a: count votes\n        todo!(\"2a: Raft::f\")\n    }\n}\n";
        assert_eq!(at(text, "1a"), expected);
        assert_eq!(at(text, "2a"), text.replace("        // stage 2a: count votes\n", ""));
        assert_eq!(Marked::read(text).unwrap().lines_to_write()["2a"], 2);
    }

    #[test]
    fn a_marker_outside_is_for_the_functions_after_it() {
        let text = "fn a() {\n    x();\n}\n\n// stage 1b\n\nfn b() {\n    x();\n}\n\n// given\n\nfn c() {\n    x();\n}\n";
        let expected =
            "fn a() {\n    x();\n}\n\nfn b() {\n    todo!(\"1b: b\")\n}\n\nfn c() {\n    x();\n}\n";
        assert_eq!(at(text, "1a"), expected);
    }

    #[test]
    fn one_statement_comes_later_and_one_has_a_value_before() {
        let text = "fn a() -> bool {\n    // since 2c: cut\n    if b() {\n        c();\n    }\n    // before 2c: false\n    d()\n}\n";
        let expected =
            "fn a() -> bool {\n    // 2c: cut\n    // 2c: a is more than this\n    false\n}\n";
        assert_eq!(at(text, "2b"), expected);
        assert_eq!(Marked::read(text).unwrap().changed("2c").collect::<Vec<_>>(), ["a", "a"]);
    }

    #[test]
    fn a_later_stage_inside_an_earlier_one() {
        let text = "fn a() {\n    // stage 2a\n    b();\n    if c {\n        // stage 2c\n        d();\n    }\n}\n";
        assert_eq!(at(text, "1a"), "fn a() {\n    todo!(\"2a: a\")\n}\n");
        assert!(at(text, "2b").contains("b();\n    if c {\n        todo!(\"2c: a\")\n    }\n"));
        let lines = Marked::read(text).unwrap();
        assert_eq!((lines.lines_to_write()["2a"], lines.lines_to_write()["2c"]), (3, 1));
    }

    #[test]
    fn a_stub_says_what_is_added_later() {
        let text = "fn a() {\n    // stage 2a\n    b();\n    // since 2c: cut\n    c();\n}\n";
        assert_eq!(at(text, "1a"), "fn a() {\n    // later, 2c: cut\n    todo!(\"2a: a\")\n}\n");
        assert_eq!(at(text, "2a"), "fn a() {\n    b();\n    // 2c: cut\n}\n");
    }

    #[test]
    fn the_code_of_each_stub_is_traced() {
        let text =
            "// stage 2a\nfn a() {\n    if b {\n        // since 2c\n        c();\n    }\n}\n";
        let traced =
            Marked::read(text).unwrap().traced(|stage, f, line| format!("{stage} {f} {line}"));
        assert_eq!(traced, text.replace("{\n    if", "{\n2a a 3\n    if"));
    }

    #[test]
    fn unit_tests_stay_behind() {
        let text = "fn a() {}\n\n#[cfg(test)]\nmod tests {\n    fn b() {}\n}\n";
        assert_eq!(at(text, ""), "fn a() {}\n");
        let text = "#[cfg(not(test))]\nuse a::Lock;\n#[cfg(test)]\nuse b::Lock;\n";
        assert_eq!(at(text, ""), "use a::Lock;\n");
    }

    #[test]
    fn what_means_nothing_is_an_error() {
        assert!(Marked::read("fn a() {\n    // given\n    b();\n}\n").is_err());
        assert!(Marked::read("fn a() {\n    b();\n    // since 1a\n}\n").is_err());
        let opaque = "// stage 1a\nfn a() -> impl Iterator {\n    b()\n}\n";
        assert!(Marked::read(opaque).unwrap_err().to_string().contains("line 1"));
    }
}
