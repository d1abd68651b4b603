//! `progress`, `hint`, `watch`, `update`, `skip` and `make`.

use serde_json::Value;

use crate::miniature::{CLAMP, DOUBLE, HALF, LIB, SUITE, Tree, assert_has};

#[test]
fn progress_builds_only_the_stages_that_are_begun() {
    let tree = Tree::source().start("mine", "");
    let first = tree.run("cargo course progress");
    assert_has(&first.output, "0a   NEW");
    assert_has(&first.output, "0a: double is left to write, at kv/sums/src/lib.rs:3");
    assert!(first.succeeded && !first.errors.contains("suite of 0a"), "{first:#?}");
    assert_eq!(tree.ok("git status --porcelain"), "", "the tree must be as it was committed");

    tree.replace(LIB, DOUBLE, "x * 2");
    let ran = tree.run("cargo course progress --json --strict 0 1a");
    assert!(!ran.succeeded && !ran.errors.contains("suite of 1a"), "{ran:#?}");
    let json: Value = serde_json::from_str(&ran.output).unwrap();
    assert_eq!((&json["complete"], &json["next"]), (&false.into(), &"0a".into()));
    let (begun, new) = (&json["stages"][0], &json["stages"][1]);
    assert_eq!((&begun["state"], &begun["passed"]), (&"todo".into(), &1.into()));
    assert_has(begun["tests"][1]["message"].as_str().unwrap(), "half is left to write");
    assert_eq!(new["state"], "new");

    tree.replace(LIB, HALF, "x / 2");
    tree.replace(LIB, CLAMP, "x.min(9)");
    assert_has(&tree.ok("cargo course progress --strict"), "All that is required passes.");
    assert_has(&tree.fails("cargo course progress --strict 1b"), "left: 0\n");
}

#[test]
fn code_above_a_stub_begins_its_stage_and_project_0_may_be_left_out() {
    let tree = Tree::source().start("mine", "");
    tree.replace(LIB, CLAMP, &format!("let y: u32 = \"\";\n{CLAMP}"));
    let progress = tree.ok("cargo course progress 0 1a");
    assert_has(&progress, "0a   NEW");
    assert!(!progress.contains("double is left to write"), "{progress}");
    assert_has(&progress, "1a   BROKEN");
    assert_has(&progress, "mismatched types");
}

#[test]
fn a_hint_is_found_by_subject_test_or_function() {
    let tree = Tree::source().start("mine", "");
    for about in ["0a doubling", "0a two_doubles", "0a double", "double"] {
        let hint = tree.ok(&format!("cargo course hint {about} 2"));
        assert!(hint.contains("The result is even.") && !hint.contains("Shifts."), "{hint}");
    }
    assert_has(&tree.ok("cargo course hint 0a"), "doubling: Think of bits.");
    assert_has(&tree.ok("cargo course hint clamp"), "cargo course hint 1a Meter::clamp 5");
    assert_has(&tree.ok("cargo course hint half 5"), "x >> 1");
    assert_has(&tree.fails("cargo course hint triple"), "no hint is about `triple`");
    assert_has(&tree.fails("cargo course hint double 6"), "from 1 to 5");

    let watched = tree.ok("printf 'h\\nh\\nh\\nh\\nh\\nq\\n' | cargo course watch");
    assert_eq!(watched.matches("Think of bits.").count(), 5, "{watched}");
    assert_eq!(watched.matches("Shift left.").count(), 2, "{watched}");
    assert!(!watched.contains("x << 1"), "{watched}");
}

#[test]
fn make_cuts_a_failure_to_a_screen() {
    let tree = Tree::source().start("mine", "");
    tree.replace(LIB, DOUBLE, "panic!(\"odd\\n{}\", \"history\\n\".repeat(20_000))");
    let cut = tree.fails("make project0a");
    assert_has(&cut, "odd\nhistory\n");
    assert_has(&cut, "four_halves: not yet implemented: 0a: half");
    assert!(cut.lines().count() < 70, "{cut}");
    assert!(tree.fails("make project0a FULL=1").lines().count() > 20_000);
    tree.replace(LIB, HALF, "x / 2");
    assert_has(&tree.ok("make project0a ARGS=halves"), "1 passed");
}

#[test]
fn an_update_takes_corrections_and_keeps_the_work() {
    let source = Tree::source();
    let tree = source.start("mine", "");
    let update = "cargo course update --from ../source";
    assert_has(&tree.ok(update), "up to date");
    tree.replace(LIB, DOUBLE, "x + x");
    source.replace(LIB, "numbr", "number");
    source.replace(LIB, "x >> 1", "x.div_euclid(2)");
    source.replace(SUITE, "double(2), 4", "double(3), 6");
    assert_has(&tree.fails(update), "commit your work first");
    tree.commit();
    tree.ok(update);
    assert_has(&tree.read(LIB), "a number.\npub fn double(x: u32) -> u32 {\n    x + x\n");
    assert_has(&tree.read(LIB), HALF);
    assert_has(&tree.read(SUITE), "double(3), 6");
    assert_has(&tree.ok("cargo course hint half 5"), "div_euclid");
    tree.commit();
    assert_has(&tree.ok(update), "up to date");

    source.replace(LIB, "double(x: u32)", "double(mut x: u32)");
    assert_has(&tree.fails(update), "CONFLICT  kv/sums/src/lib.rs");
    for kept in ["<<<<<<< yours", "x + x", "mut x"] {
        assert_has(&tree.read(LIB), kept);
    }
    assert_has(&tree.fails("cargo course update --from ."), "not a clone of the project");
}

#[test]
fn a_skip_solves_one_stage_and_keeps_the_others() {
    let source = Tree::source();
    let tree = source.start("mine", "");
    tree.replace(LIB, DOUBLE, "x + 1");
    tree.replace(LIB, CLAMP, "9.min(x)");
    assert_has(&tree.fails("cargo course skip 0a"), "commit your work first");
    tree.commit();
    tree.ok("cargo course skip 0a");
    assert_has(&tree.read(LIB), "9.min(x)");
    assert_has(&tree.ok("cargo course progress --strict 0a"), "2/2  sums (provided)");
    tree.commit();
    assert_has(&tree.fails("cargo course skip 0a"), "already there");
    assert_has(&tree.ok("cargo course skip 1b"), "1b also extends your Meter::clamp");
    tree.commit();

    // A skipped stage takes corrections of its solution.
    source.replace(LIB, "x >> 1", "x / 2");
    source.ok("cargo course update --into ../mine");
    assert_has(&tree.read(LIB), "x / 2");
}
