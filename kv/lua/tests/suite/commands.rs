//! The exchange with the host: inputs, commands, replies and flags.

use lua::Script;
use proto::resp::Value;
use proto::resp::Version::{V2, V3};

use crate::harness::{Recorder, eval, run, script, show, with_interpreter};

#[test]
fn keys_and_arguments_are_binary_strings() {
    with_interpreter(|lua| {
        let (keys, arguments) = (["k".into()], ["1".into(), b"\0\xff"[..].into()]);
        let reply = lua.run(
            &script("return {KEYS, ARGV}"),
            &keys,
            &arguments,
            V2,
            Box::new(Recorder::default()),
        );
        assert_eq!(show(&reply.unwrap()), r"[[`k`], [`1`, `\x00\xff`]]");
        assert_eq!(eval(lua, "return #KEYS + #ARGV"), "0");
    });
}

#[test]
fn the_host_receives_commands_and_messages() {
    with_interpreter(|lua| {
        let host = Recorder::default();
        let source = "redis.call('a', 1, 0.1, 2^53, 1e17, -1/0) redis.setresp(3) redis.pcall('b') redis.log(2, 'x', 1)";
        run(lua, source, V2, &host).unwrap();
        run(lua, "redis.call('c')", V3, &host).unwrap();
        let expected =
            ["V2 a 1 0.10000000000000001 9007199254740992 1e+17 -inf", "V3 b", "log 2 x 1", "V2 c"];
        assert_eq!(*host.events.borrow(), expected);
        assert_eq!(
            eval(lua, "return {redis.acl_check_cmd('get'), redis.acl_check_cmd('set')}"),
            "[1, nil]"
        );
        assert_eq!(
            eval(lua, "redis.acl_check_cmd('nosuch')"),
            "-ERR Invalid command script: SHA, on @user_script:1."
        );
        assert!(eval(lua, "redis.set_repl(redis.REPL_NONE)").contains("supports only REPL_ALL"));
    });
}

#[test]
fn resp3_replies_pass_through_and_degrade_to_resp2() {
    with_interpreter(|lua| {
        for (reply, in_resp2) in [
            (Value::Simple("OK".into()), "+OK"),
            (Value::Null, "nil"),
            (Value::Boolean(false), "0"),
            (Value::Double(1.5), "`1.5`"),
            (Value::BigNumber("123".into()), "`123`"),
            (Value::Verbatim { format: *b"txt", text: "a".into() }, "`a`"),
            (Value::Set(vec![Value::Integer(7)]), "[7]"),
            (
                Value::Map(vec![(Value::Bulk("k".into()), Value::Array(vec![Value::Integer(1)]))]),
                "[`k`, [1]]",
            ),
        ] {
            let host = Recorder { reply: Some(reply.clone()), ..Recorder::default() };
            let source = "redis.setresp(3) return redis.call('x')";
            assert_eq!(run(lua, source, V3, &host), Ok(reply));
            assert_eq!(show(&run(lua, source, V2, &host).unwrap()), in_resp2);
        }
        assert_eq!(eval(lua, "return redis.call('x') == false"), "1");
    });
}

#[test]
fn call_raises_an_error_reply_and_pcall_returns_it() {
    with_interpreter(|lua| {
        let host =
            Recorder { reply: Some(Value::Error("WRONGTYPE no".into())), ..Recorder::default() };
        let source = "#!lua\n\nredis.call('x')";
        let expected =
            format!("-WRONGTYPE no script: {}, on @user_script:3.", script(source).digest());
        assert_eq!(show(&run(lua, source, V2, &host).unwrap()), expected);
        assert_eq!(
            show(&run(lua, "return redis.pcall('x').err", V2, &host).unwrap()),
            "`WRONGTYPE no`"
        );
        assert_eq!(eval(lua, "error({})"), "-ERR unknown error script: SHA, on @user_script:1.");
    });
}

#[test]
fn the_shebang_is_validated() {
    assert_eq!(script("return 1+1").digest(), "a27e7e8a43702b7046d4f6a7ccf5b60cef6b9bd9");
    assert!(script("#!lua flags=allow-oom,no-writes\n").is_read_only());
    assert!(!script("#!lua flags=\n").is_read_only());
    for (source, error) in [
        ("#!lua", "ERR Invalid script shebang"),
        ("#!foo\n", "ERR Unexpected engine in script shebang: #!foo"),
        ("#!lua x=1\n", "ERR Unknown lua shebang option: x=1"),
        ("#!lua flags=a\n", "ERR Unexpected flag in script shebang: a"),
    ] {
        assert_eq!(Script::new(source.into()).unwrap_err(), error);
    }
}

#[test]
fn check_compiles_without_running() {
    with_interpreter(|lua| {
        assert_eq!(lua.check(&script("error('x')")), Ok(()));
        let expected =
            "ERR Error compiling script (new function): user_script:1: unexpected symbol near '#'";
        assert_eq!(lua.check(&script("# x\nreturn 1")), Err(expected.into()));
    });
}
