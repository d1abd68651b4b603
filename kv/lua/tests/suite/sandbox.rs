//! No script can reach the system or change what a later run sees.

use proto::resp::Version;

use crate::harness::{Recorder, eval, run, show, with_interpreter};

#[test]
fn dangerous_globals_do_not_exist() {
    with_interpreter(|lua| {
        for name in
            "io os require package dofile loadfile print debug setfenv getfenv newproxy".split(' ')
        {
            assert!(
                eval(lua, &format!("return {name}"))
                    .contains(&format!("nonexistent global variable '{name}'"))
            );
        }
        assert_eq!(eval(lua, r"return type(loadstring('\27LuaQ\0\1\4\8\4\8\0'))"), "`nil`");
        assert!(eval(lua, "\x1bLuaQ").starts_with("-ERR Error compiling script"));
    });
}

#[test]
fn shared_tables_are_read_only() {
    with_interpreter(|lua| {
        let tables = "_G redis cjson cmsgpack struct bit math string table coroutine getmetatable(_G) \
                      getmetatable(redis) getmetatable('') getmetatable('').__index rawget(_G,'redis') \
                      select(2,pairs(redis)) getmetatable(getmetatable(''))";
        let writes = [
            "t.call = 1",
            "t.new_field = 1",
            "rawset(t, 'call', 1)",
            "setmetatable(t, nil)",
            "table.insert(t, 1)",
            "table.sort(t)",
            "setmetatable({}, {__newindex = t}).call = 1",
        ];
        for table in tables.split(' ') {
            for write in writes {
                let reply = eval(lua, &format!("local t = {table} {write}"));
                assert!(
                    reply.contains("Attempt to modify a readonly table"),
                    "{table}, {write}: {reply}"
                );
            }
        }
        assert!(eval(lua, "loadstring('x = 1')()").contains("readonly table"));
    });
}

#[test]
fn settings_and_the_random_sequence_start_afresh() {
    with_interpreter(|lua| {
        let probe = "return {cjson.encode(1/3), type(KEYS.left)}";
        let fresh = "[`0.33333333333333`, `nil`]";
        assert_eq!(eval(lua, probe), fresh);
        eval(lua, "cjson.encode_number_precision(2) math.randomseed(7) KEYS.left = 1 error('x')");
        assert_eq!(eval(lua, probe), fresh);
        let draw = "local first = tostring(math.random()) math.randomseed(7) return first";
        assert_ne!(eval(lua, draw), eval(lua, draw));
        assert_eq!(
            eval(lua, "math.randomseed(10) return tostring(math.random())"),
            "`0.87885112309775`"
        );
    });
}

#[test]
fn the_interpreter_survives_a_panic() {
    with_interpreter(|lua| {
        let reply = run(lua, "redis.call('panic')", Version::V2, &Recorder::default()).unwrap();
        assert!(show(&reply).contains("internal error"));
        assert_eq!(eval(lua, "return 1"), "1");
    });
}
