//! The digits and signs of numbers. Each expected reply is that of Redis 7.0 on x86-64.

use super::Keys;

fn bulk(text: &str) -> String {
    format!("${} {text}", text.len())
}

#[test]
fn fractions_are_added_in_a_long_double() {
    for (number, delta, sum) in [
        ("1.5", "-1.6", "-0.1"),
        ("5000", "0.1", "5000.10000000000000009"),
        ("9223372036854775807", "2004.75", "9223372036854777812"),
        ("18446744073709551616", "1", "18446744073709551616"),
        ("1e30", "1", "1000000000000000000024696061952"),
        ("0", "0.000003814697265625", "0.00000381469726562"),
        ("0", "0.000011444091796875", "0.00001144409179688"),
        ("0", "-1e-19", "0"),
        ("0", "1e-4940", "0"),
        ("0e99999999999", "1", "1"),
        ("0x1f", "-0x1.8p1", "28"),
    ] {
        let mut keys = Keys::default();
        keys.run(&format!("hset h f {number}"));
        keys.run(&format!("incrbyfloat s {number}"));
        assert_eq!(keys.run(&format!("hincrbyfloat h f {delta}")), bulk(sum), "{number} + {delta}");
        assert_eq!(keys.run(&format!("incrbyfloat s {delta}")), bulk(sum), "{number} + {delta}");
    }
}

#[test]
fn a_fraction_that_is_malformed_or_out_of_range_is_refused() {
    let mut keys = Keys::default();
    let long = "0".repeat(5120);
    let ranges = ["1e4933", "1e-5000", "1e99999999999999999999", "0x1p32767", "0x.1p-32768", &long];
    for delta in
        ["", ".", "1e", "nan", "0x", "0x.", "0x1p", "0xé", "é", "+-1"].iter().chain(&ranges)
    {
        let reply = keys.run(&format!("incrbyfloat s {delta}"));
        assert_eq!(reply, "-ERR value is not a valid float", "{delta}");
    }
    assert!(keys.run("incrbyfloat s 1.1e4932").starts_with("$4933 1"));
    assert_eq!(keys.run("incrbyfloat s 1.1e4932"), "-ERR increment would produce NaN or Infinity");
}

#[test]
fn scores_show_whether_a_set_has_ever_been_large() {
    let mut keys = Keys::default();
    keys.run("zadd z -0 a 1e17 c");
    assert!(keys.run("zscan z 0 match c").ends_with(" 100000000000000000"));
    keys.run(&(0..126).fold("zadd z".to_owned(), |command, it| format!("{command} 1 {it}")));
    keys.run("zadd z -0 0 -0 b");
    assert_eq!(keys.run("zmscore z a 0 b"), "*3 $1 0 $1 0 $2 -0");
    keys.run("zremrangebyscore z 1 1");
    assert!(keys.run("zscan z 0 match c").ends_with(" 1e+17"));
    assert_eq!(keys.run("zrange z 1 2 withscores"), "*4 $1 a $1 0 $1 b $2 -0");
    keys.run("zunionstore small 1 z");
    assert_eq!(keys.run("zscore small b"), bulk("0"));
    keys.run("zrem z b");
    assert_eq!(keys.run("zrange z 0 -1"), "*3 $1 0 $1 a $1 c");
}

#[test]
fn a_signed_field_saturates_upwards_near_the_lowest_integer() {
    let mut keys = Keys::default();
    for (number, stored) in [(i64::MIN + 15, ":15"), (i64::MIN + 16, ":-16")] {
        let reply = keys.run(&format!("bitfield s overflow sat set i5 0 {number} get i5 0"));
        assert!(reply.ends_with(stored), "{number}: {reply}");
    }
}

#[test]
fn sort_refuses_numbers_that_are_out_of_range() {
    for (number, is_refused) in
        [("1e400", true), ("1e-400", true), ("5e-324", true), ("inf", false)]
    {
        let mut keys = Keys::default();
        keys.run(&format!("rpush l 0 {number}"));
        assert_eq!(
            keys.run("sort l").starts_with("-ERR One or more scores"),
            is_refused,
            "{number}"
        );
    }
}
