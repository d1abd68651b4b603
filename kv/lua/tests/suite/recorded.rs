//! The language, the libraries and the error texts, compared with recorded replies of Redis.

use crate::harness::{eval, with_interpreter};

#[test]
fn replies_equal_those_of_redis() {
    with_interpreter(|lua| {
        let mut differences = Vec::new();
        for case in include_str!("../../testdata/replies.txt").trim_end().split("\n\n").skip(1) {
            let (source, expected) = case.split_once('\n').unwrap();
            let actual = eval(lua, source);
            if actual != expected {
                differences.push(format!("{source}\n  expected {expected}\n  actual   {actual}"));
            }
        }
        assert!(differences.is_empty(), "{}", differences.join("\n"));
    });
}

#[test]
fn arithmetic_is_correct_after_many_constants() {
    with_interpreter(|lua| {
        let constants: String = (1000..1300).map(|number| format!("{number},")).collect();
        assert_eq!(
            eval(lua, &format!("local t = {{{constants}}} return {{7 + #t, 8 < #t, 2 * 3 - #t}}")),
            "[307, 1, -294]"
        );
    });
}
