//! Tests of generating, weaving, blaming, sampling and reporting.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use super::mutant::{Mutant, weave};
use super::viable::{blame, blame_deletion};
use super::{Reasons, Verdict, mutants, report, sample};
use crate::files::Files;
use crate::mutants::weave::switch;

const FILE: &str = "a/src/x.rs";

fn stub(output: &str, body: &str) -> String {
    format!("fn f() {output} {{\n// stage 1a\n{body}\n}}\n")
}

fn generated(source: &str, stage: &str) -> Vec<Mutant> {
    mutants(&Files::from([(FILE.into(), source.into())]), &[stage.to_owned()]).unwrap()
}

/// Returns the names of a stub's mutants, without the function's name and the replaced body.
fn changes(body: &str) -> Vec<String> {
    generated(&stub("", body), "1a")[1..].iter().map(|it| it.name["f: ".len()..].into()).collect()
}

/// Weaves all mutants of a stub, checks that the result parses, and shortens the switches to `ON`.
fn woven(body: &str) -> String {
    let source = stub("", body);
    let all = generated(&source, "1a");
    let text = weave(&source, &all.iter().collect::<Vec<_>>()).text;
    syn::parse_file(&text).unwrap();
    let text = all.iter().fold(text, |text, it| text.replace(&switch(&it.id()), "ON"));
    text.lines().nth(2).unwrap().to_owned()
}

fn error(message: &str, spans: &[(bool, usize)]) -> Value {
    let span = |(is_primary, at): &(bool, usize)| json!({ "file_name": FILE, "is_primary": is_primary, "byte_start": at, "byte_end": at + 1 });
    json!({ "message": message, "spans": spans.iter().map(span).collect::<Vec<_>>() })
}

#[test]
fn operators_are_swapped_and_negations_dropped() {
    let expected =
        ["`&&` is `||` in `!a && b <= c`", "drop `!` in `!a`", "`<=` is `>` in `b <= c`"];
    assert_eq!(changes("!a && b <= c"), expected);
}

#[test]
fn statements_are_deleted_but_not_bindings_macros_results_or_lone_jumps() {
    let found = changes("let a = b(); assert!(a); c(); if a { return; } d()");
    assert_eq!(found, ["delete `c();`", "delete `if a { return; }`"]);
}

#[test]
fn an_arm_is_deleted_only_if_a_wildcard_takes_its_cases() {
    assert_eq!(changes("match a { A => b, B => c }"), [""; 0]);
    let found = changes("match a { A => b, B if g => c, _ => d }");
    assert_eq!(found, ["delete the arm `A`", "`g` is true", "`g` is false"]);
}

#[test]
fn a_coverage_mark_is_left_alone_with_its_condition() {
    assert_eq!(changes("if !a { crate::mark!(\"rare\"); } b"), [""; 0]);
    assert_eq!(changes("if a { panic!(); } b"), ["delete `if a { panic!(); }`"]);
}

#[test]
fn a_let_chain_keeps_its_operators() {
    assert_eq!(changes("if let A = a && b { c } else { d }"), ["`b` is true"]);
}

#[test]
fn a_body_is_replaced_by_values_of_its_type() {
    let all = generated(&stub("-> Result<Option<bool>>", "g()"), "1a");
    let names: Vec<&str> = all.iter().map(|it| &*it.name).collect();
    assert_eq!(
        names,
        ["f: return Ok(None)", "f: return Ok(Some(true))", "f: return Ok(Some(false))"]
    );
}

#[test]
fn given_code_and_later_additions_are_not_mutated_for_a_stage() {
    let source = "fn f() {\ngiven();\n// stage 1a\na();\n// since 2b\nb();\na();\n}\n";
    let names = |stage| generated(source, stage).into_iter().map(|it| it.name).collect::<Vec<_>>();
    assert_eq!(names("1a"), ["f: return ()", "f: delete `a();`", "f: delete `a();` #2"]);
    assert_eq!(names("2b"), ["f: delete `b();`"]);
    let unknown = mutants(&Files::from([(FILE.into(), source.into())]), &["9z".to_owned()]);
    assert!(unknown.unwrap_err().to_string().contains("`9z`"));
}

#[test]
fn switches_nest_like_the_syntax() {
    assert_eq!(
        woven("g(!a == b);"),
        "if ON { return (); } if !ON { g((if ON { (!a) != (b) } else { (if ON { a } else { !a }) == b })); }"
    );
    assert_eq!(
        woven("match a { A => b, _ => c }"),
        "if ON { return (); } match a { A if !ON => b, _ => c }"
    );
}

#[test]
fn an_error_is_blamed_on_the_mutant_that_it_points_at() {
    let source = stub("", "a == b");
    let all = generated(&source, "1a");
    let file = weave(&source, &all.iter().collect::<Vec<_>>());
    let (new, old) = (file.text.find("!= (b)").unwrap(), file.text.find("a == b").unwrap());
    let files = BTreeMap::from([(Path::new(FILE), file)]);
    let id = all[1].id();
    assert_eq!(blame(&error("no such operator", &[(true, new)]), &files), Some(&*id));
    assert_eq!(blame(&error("moved", &[(true, old), (false, new)]), &files), None);
    let mismatch = error("`if` and `else` have incompatible types", &[(true, old), (false, new)]);
    assert_eq!(blame(&mismatch, &files), Some(&*id));
}

#[test]
fn an_error_in_the_original_is_blamed_on_a_deleted_jump_before_it() {
    let source = stub("", "if a { take(b); return; } other(); again(b)");
    let all = generated(&source, "1a");
    let file = weave(&source, &all.iter().collect::<Vec<_>>());
    let (early, late) = (file.text.find("take(b)").unwrap(), file.text.find("again(b)").unwrap());
    let files = BTreeMap::from([(Path::new(FILE), file)]);
    let jump = all.iter().find(|it| it.name == "f: delete `return;`").unwrap().id();
    assert_eq!(blame_deletion(&error("moved", &[(true, late)]), &files, &all), Some(&*jump));
    assert_eq!(blame_deletion(&error("moved", &[(true, early)]), &files, &all), None);
}

#[test]
fn a_borrow_that_a_destructor_holds_is_blamed_on_a_deleted_drop() {
    let source = stub("", "drop(guard); a = 1; again()");
    let all = generated(&source, "1a");
    let file = weave(&source, &all.iter().collect::<Vec<_>>());
    let mut error = error("cannot borrow", &[(true, file.text.find("again()").unwrap())]);
    error["spans"][0]["label"] = json!("when `guard` is dropped");
    let files = BTreeMap::from([(Path::new(FILE), file)]);
    assert_eq!(blame_deletion(&error, &files, &all), Some(&*all[1].id()));
}

#[test]
fn a_sample_depends_on_the_seed_and_not_on_the_order() {
    let all = generated(&stub("", &"a();\n".repeat(50)), "1a");
    let lines = |mutants: Vec<&Mutant>, seed| {
        sample(mutants, Some(5), seed).iter().map(|it| it.line).collect::<Vec<_>>()
    };
    assert_eq!(lines(all.iter().collect(), 1).len(), 5);
    assert_eq!(lines(all.iter().collect(), 1), lines(all.iter().rev().collect(), 1));
    assert_ne!(lines(all.iter().collect(), 1), lines(all.iter().collect(), 2));
}

#[test]
fn the_survivors_must_be_exactly_the_listed_ones() {
    let all = generated(&stub("", "a();\nb();"), "1a");
    let viable: Vec<&Mutant> = all.iter().collect();
    let (program, test) = (String::new, String::new);
    let tried = [
        (&all[0], Verdict::Failed { program: program(), test: test() }),
        (&all[1], Verdict::Hung { program: program(), test: test() }),
        (&all[2], Verdict::Passed),
    ];
    let judge = |names: &[&'static str]| {
        let reasons: Reasons<'_> = names.iter().map(|name| (*name, "equivalent")).collect();
        report("1a", &viable, &tried, &reasons)
    };
    let (lines, is_good) = judge(&["f: delete `b();`"]);
    assert!(is_good);
    assert_eq!(
        lines[1],
        "1a: 2 of 3 caught (66.6 %), 1 of them by a timeout; survivors: 1 listed, 0 not listed"
    );
    assert!(!judge(&[]).1, "a survivor without a reason");
    assert!(!judge(&["f: delete `b();`", "f: delete `a();`"]).1, "a listed mutant that is caught");
    assert!(!judge(&["f: delete `b();`", "f: gone"]).1, "a listed mutant that does not exist");
}
