//! Scripts that try to exhaust time, memory or the native stack.

use lua::{Interpreter, Stop};
use proto::resp::Version::V2;

use crate::harness::{Recorder, eval, run, with_interpreter};

#[test]
fn endless_scripts_stop() {
    with_interpreter(|lua| {
        for source in [
            "while true do end",
            "local function f() return f() end f()",
            "while true do pcall(function() while true do end end) end",
            "local function f() while true do xpcall(f, f) end end f()",
            "local function f() while true do pcall(f) end end f()",
            "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
            "local function f() while true do pcall(coroutine.wrap(f)) end end f()",
            "while true do pcall(string.find, ('a'):rep(99), ('a*'):rep(30) .. 'b') end",
            "string.gsub(('a'):rep(1e6), '.-b', '')",
            "table.insert({}, -2^50, 1)",
            "while true do pcall(collectgarbage) end",
            "load(function() return ' ' end)",
            "table.sort({3, 2, 1}, function() while true do end end)",
        ] {
            let host = Recorder { polls_left: Some(50), ..Recorder::default() };
            assert_eq!(run(lua, source, V2, &host), Err(Stop), "{source}");
            assert_eq!(eval(lua, "local n = 0 for i = 1, 1e4 do n = n + 1 end return n"), "10000");
        }
    });
}

#[test]
fn nothing_catches_a_stop() {
    with_interpreter(|lua| {
        for source in [
            "redis.pcall('stop')",
            "pcall(redis.call, 'stop')",
            "xpcall(function() redis.call('stop') end, function() redis.call('handler') end)",
            "coroutine.resume(coroutine.create(function() redis.call('stop') end))",
        ] {
            let host = Recorder::default();
            assert_eq!(run(lua, &format!("{source} redis.call('after')"), V2, &host), Err(Stop));
            assert_eq!(*host.events.borrow(), ["V2 stop"]);
        }
    });
}

#[test]
fn memory_bombs_fail() {
    with_interpreter(|lua| {
        let setup = "local s, t = ('x'):rep(1e6), {} local dag = {s} for i = 1, 15 do dag = {dag, dag, dag} end";
        for bomb in [
            "pcall(string.rep, s, 1e12)",
            "while true do s = s .. s end",
            &format!("return #(s{})", " .. s".repeat(150)),
            "for i = 1, 1e9 do t[i] = i end",
            "for i = 1, 1e9 do table.insert(t, i) end",
            "for i = 1, 1e9 do rawset(t, -i, i) end",
            "for i = 1, 1e9 do t[i] = s:sub(i) end",
            "while true do t = {t} end",
            "while true do local f = t t = function() return f end end",
            "local function f(n) if n > 0 then f(n - 1) end coroutine.yield() end \
             for i = 1, 1e9 do t[i] = coroutine.wrap(f) t[i](9000) end",
            "for i = 1, 1e9 do t[i] = loadstring(('f() '):rep(2000)) end",
            "for i = 1, 1e4 do t[i] = s end return #table.concat(t)",
            "for i = 1, 7000 do t[i] = s end return #('%s'):rep(7000):format(unpack(t))",
            "for i = 1, 7000 do t[i] = s end redis.call(unpack(t))",
            "for i = 1, 7000 do t[i] = s end struct.pack(('s'):rep(7000), unpack(t))",
            "s:gsub('.', s)",
            "local function f() (s .. 'y'):gsub('y', f) end f()",
            "load(function() return s end)",
            "cjson.encode(dag)",
            "cmsgpack.pack(dag)",
            "cjson.decode('[' .. ('{},'):rep(1e6) .. '1]')",
            "return dag",
            "t[1], t[2] = t, t return t",
        ] {
            let reply = eval(lua, &format!("{setup}; {bomb}"));
            assert!(reply.starts_with("-ERR not enough memory"), "{bomb}: {reply:.200}");
            assert_eq!(eval(lua, "return #('x'):rep(4e6)"), "4000000");
        }
    });
}

#[test]
fn garbage_and_cached_scripts_do_not_accumulate() {
    with_interpreter(|lua| {
        let source = "local kept = {} for i = 1, 2e4 do kept[i % 9] = {('x'):rep(2000) .. i} end return #kept[1][1]";
        assert_eq!(eval(lua, source), "2005");
        let padding = "x".repeat(50_000);
        for index in 0..300 {
            assert_eq!(eval(lua, &format!("return #'{index:03}{padding}'")), "50003");
        }
    });
}

#[test]
fn deep_recursion_is_an_error() {
    with_interpreter(|lua| {
        for (source, error) in [
            ("local function f() return 1 + f() end f()", "stack overflow"),
            ("local function f() string.gsub('a', 'a', f) end f()", "stack overflow"),
            ("local function f() coroutine.wrap(f)() end f()", "stack overflow"),
            ("local function f(...) return f(1, ...) end f(unpack({}, 1, 7999))", "stack overflow"),
            (
                "return setmetatable({}, {__index = function(t, k) return t[k] end}).x",
                "stack overflow",
            ),
            ("string.find(('a'):rep(1e5), ('a?'):rep(1e5))", "pattern too complex"),
            ("cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))", "too many nested"),
            (
                "cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)",
                "excessive nesting",
            ),
            (r"cmsgpack.unpack(('\145'):rep(1e6))", "stack overflow"),
            ("local t = {} t[1] = t return t", "[-ERR reached lua stack limit]"),
        ] {
            let reply = eval(lua, source);
            assert!(reply.contains(error), "{source}: {reply:.200}");
        }
    });
}

#[test]
fn deep_sources_do_not_compile() {
    with_interpreter(|lua| {
        for link in ["+a", ".a", "()", "''", "[1]", ":a()", " or a", "..a", "^a", "(", "{", "+-"] {
            let reply = eval(lua, &format!("return a{}", link.repeat(100_000)));
            assert!(reply.contains("too many syntax levels"), "{link}: {reply}");
        }
        let stacked =
            format!("return {}a{}", "(".repeat(100), format!("{})", "+a".repeat(1000)).repeat(100));
        assert!(eval(lua, &stacked).contains("too many syntax levels"));
        assert_eq!(
            eval(
                lua,
                &format!("local function f() return f end return type(f{})", "''".repeat(4900))
            ),
            "`function`"
        );
        assert_eq!(
            eval(
                lua,
                &format!("local function f() end {} return 1", "f() if f then end ".repeat(5100))
            ),
            "1"
        );
    });
}

#[test]
fn large_sources_compile_up_to_the_limits_of_the_bytecode() {
    with_interpreter(|lua| {
        *lua = Interpreter::new(256 << 20);
        let names: Vec<String> = (0..61).map(|it| format!("v{it}")).collect();
        let names = names.join(",");
        for (source, expected) in [
            (format!("local a = 1 return a{}", " + a".repeat(2000)), "2001"),
            (format!("local a return a{} or 7", " or a".repeat(2000)), "7"),
            (format!("local t = {{{} 9}} return t[#t] + #t", "1,".repeat(30_000)), "30010"),
            (
                format!(
                    "if KEYS[1] then {} else return 3 end",
                    "elseif KEYS[1] then ".repeat(6000)
                ),
                "3",
            ),
            (format!("local a while a do {} end", "a = 1 ".repeat(140_000)), "structure too long"),
            (format!("return {}1", "1,".repeat(300)), "too complex"),
            (
                format!("local {names} return function() local {names} = {names} end"),
                "too many upvalues",
            ),
            ("local a; a, (a) = 1".to_owned(), "syntax error"),
        ] {
            let reply = eval(lua, &source);
            let is_refusal = reply.starts_with("-ERR") && reply.contains(expected);
            assert!(
                reply == expected || (is_refusal && expected.contains(' ')),
                "{source:.60}: {reply}"
            );
        }
    });
}
