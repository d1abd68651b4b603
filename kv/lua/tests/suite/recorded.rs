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
