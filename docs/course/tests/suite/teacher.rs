//! `start --no-solution`, `grade`, and the gate's check of a chapter's steps.

use crate::miniature::{CHAPTER, DOUBLE, HALF, LIB, SUITE, Tree, assert_has};

#[test]
fn a_tree_without_the_solution_never_gets_it() {
    let source = Tree::source();
    let tree = source.start("class", "--no-solution");
    source.replace(LIB, "numbr", "number");
    source.ok("cargo course update --into ../class");
    tree.commit();
    assert!(!tree.root.join("docs/course/solution.pack").exists());
    let given = std::fs::read(tree.root.join("docs/course/given.pack")).unwrap();
    let given = String::from_utf8_lossy(&given);
    assert!(given.contains(DOUBLE) && !given.contains("x << 1"));
    assert_has(&tree.ok("cargo course hint double 4"), "Shift left.");
    assert_has(&tree.ok("cargo course progress 0a"), "NEW");
    for command in ["hint double 5", "diff 0a", "skip 0a", "start --at 0a", "mutants"] {
        assert_has(&tree.fails(&format!("cargo course {command}")), "made without it");
    }
}

#[test]
fn a_submission_is_graded_by_the_original_tests() {
    let source = Tree::source();
    let [class, right, wrong] =
        ["class", "right", "wrong"].map(|name| source.start(name, "--no-solution"));
    for (tree, double) in [(&right, "x * 2"), (&wrong, "x * 3")] {
        tree.replace(LIB, DOUBLE, double);
        tree.replace(LIB, HALF, "x / 2");
    }
    wrong.replace(SUITE, "double(2), 4", "double(2), 6");
    right.ok("rm -rf .git");
    assert_has(&class.ok("cargo course grade ../right 0a --strict"), "0a   PASS");
    let graded = class.fails("cargo course grade ../wrong 0a --strict");
    assert_has(&graded, "0a   FAIL        1/2");
    assert_has(&graded, "stage_0a.rs differs; the original is used");
    assert_has(&source.ok("cargo course grade ../right 0a --json"), "\"complete\": true");
    assert_has(&class.fails("cargo course grade ../nobody"), "has no folder kv/sums/src");

    // The learner's own `check` is not fooled either, even after the changed test was built.
    for _ in 0..2 {
        assert_has(&wrong.fails("cargo course check 0a --seeds 1"), "0 of 1 seeds pass");
        wrong.ok("touch kv/sums/tests/stage_0a.rs && make project0a");
    }
}

#[test]
fn the_gate_compares_each_step_with_its_chapter() {
    let source = Tree::source();
    let gate = "cargo course gate --steps";
    let passed = source.ok(gate);
    assert_has(&passed, "0a step 1: 1 of 2 tests pass, 0 are wrong");
    assert_has(&passed, "the steps of 1a, 1b were not tried");
    source.replace(CHAPTER, "`two_doubles`", "`four_halves` and `gone`");
    let failed = source.fails(gate);
    assert_has(&failed, "0a step 1: two_doubles passes, but is not listed so far");
    assert_has(&failed, "0a step 1: four_halves is listed, but does not pass");
    assert_has(&failed, "0a step 1: the suite has no test `gone`");
    source.replace("docs/course/steps.toml", "]\n", "]\naccidental.0a = [\"two_doubles\"]\n");
    let failed = source.fails(gate);
    assert!(!failed.contains("two_doubles passes") && failed.contains("`gone`"), "{failed}");
    source.replace(CHAPTER, "Write `half`.", "Rest.");
    assert_has(&source.fails(gate), "no step asks for the stub half");
}
