//! The `cjson` library, with the interface and the error texts of Lua CJSON 2.1.0.
//!
//! A JSON crate does not fit: Lua strings need not be UTF-8, and scripts rely on CJSON's number
//! format and on its lenient parser.

mod decode;
mod encode;

use std::ops::RangeInclusive;

use rilua::vm::state::LuaState;
use rilua::vm::value::Userdata;
use rilua::{LuaResult, RustFn, Val};

use crate::native::{self, argument, results};
use crate::values::{self, TableRef};

/// `cjson.null`.
const NULL: Val = Val::LightUserdata(0);

/// Maximum nesting whatever the settings say, since both directions recurse.
const DEPTH_MAX: i64 = 5000;

const POSITIVE: RangeInclusive<i64> = 1..=i32::MAX as i64;

/// The settings of one instance of the library; its functions share them as an upvalue.
#[derive(Clone, Copy)]
struct Settings {
    /// Encode an excessively sparse array as an object instead of failing.
    convert_sparse: bool,
    /// An array is excessively sparse if its highest index exceeds both `sparse_safe` and
    /// `sparse_ratio` times the number of its elements. A ratio of 0 allows any array.
    sparse_ratio: i64,
    sparse_safe: i64,
    encode_depth_max: i64,
    decode_depth_max: i64,
    /// Significant digits of an encoded number.
    precision: i64,
    /// Has no effect.
    keep_buffer: bool,
    encode_invalid_numbers: InvalidNumbers,
    decode_invalid_numbers: bool,
}

/// The encoding of NaN and infinity.
#[derive(Clone, Copy, PartialEq)]
enum InvalidNumbers {
    Refused,
    Written,
    Null,
}

const DEFAULTS: Settings = Settings {
    convert_sparse: false,
    sparse_ratio: 2,
    sparse_safe: 10,
    encode_depth_max: 1000,
    decode_depth_max: 1000,
    precision: 14,
    keep_buffer: true,
    encode_invalid_numbers: InvalidNumbers::Refused,
    decode_invalid_numbers: true,
};

pub(super) fn new_settings(state: &mut LuaState) -> Val {
    Val::Userdata(state.gc.alloc_userdata(Userdata::new(Box::new(DEFAULTS))))
}

pub(super) fn reset_settings(state: &mut LuaState, holder: Val) {
    *settings_in(state, holder) = DEFAULTS;
}

pub(super) fn open(state: &mut LuaState, settings: Val) -> LuaResult<TableRef> {
    let functions: [(&str, RustFn); 10] = [
        ("encode", |state| convert(state, encode::encode)),
        ("decode", |state| convert(state, decode::decode)),
        ("new", new),
        ("encode_sparse_array", sparse_array),
        ("encode_max_depth", |state| {
            integer_setting(state, POSITIVE, |settings| &mut settings.encode_depth_max)
        }),
        ("decode_max_depth", |state| {
            integer_setting(state, POSITIVE, |settings| &mut settings.decode_depth_max)
        }),
        ("encode_number_precision", |state| {
            integer_setting(state, 1..=14, |settings| &mut settings.precision)
        }),
        ("encode_keep_buffer", |state| switch_setting(state, |settings| &mut settings.keep_buffer)),
        ("encode_invalid_numbers", encode_invalid_numbers),
        ("decode_invalid_numbers", |state| {
            switch_setting(state, |settings| &mut settings.decode_invalid_numbers)
        }),
    ];
    let library = values::new_table(state);
    for (name, func) in functions {
        let function = native::function(state, func, &[settings]);
        values::set_field(state, library, name, function)?;
    }
    for (name, text) in [("_NAME", "cjson"), ("_VERSION", "2.1.0")] {
        let text = values::string(state, text);
        values::set_field(state, library, name, text)?;
    }
    values::set_field(state, library, "null", NULL)?;
    Ok(library)
}

fn new(state: &mut LuaState) -> LuaResult<u32> {
    let settings = new_settings(state);
    let library = open(state, settings)?;
    results(state, &[Val::Table(library)])
}

fn convert(
    state: &mut LuaState,
    direction: fn(&mut LuaState, Settings) -> LuaResult<Val>,
) -> LuaResult<u32> {
    if native::count(state) != 1 {
        return Err(state.arg_error(1, "expected 1 argument"));
    }
    let settings = *settings(state);
    let converted = direction(state, settings)?;
    results(state, &[converted])
}

fn sparse_array(state: &mut LuaState) -> LuaResult<u32> {
    let (old, range) = (*settings(state), 0..=i32::MAX.into());
    let convert_sparse = switch_argument(state)?.unwrap_or(old.convert_sparse);
    let sparse_ratio = integer_argument(state, 2, range.clone())?.unwrap_or(old.sparse_ratio);
    let sparse_safe = integer_argument(state, 3, range)?.unwrap_or(old.sparse_safe);
    *settings(state) = Settings { convert_sparse, sparse_ratio, sparse_safe, ..old };
    results(
        state,
        &[Val::Bool(convert_sparse), Val::Num(sparse_ratio as f64), Val::Num(sparse_safe as f64)],
    )
}

fn encode_invalid_numbers(state: &mut LuaState) -> LuaResult<u32> {
    if values::bytes(state, argument(state, 1)) == Some(b"null") {
        settings(state).encode_invalid_numbers = InvalidNumbers::Null;
    } else if let Some(is_on) = switch_argument(state)? {
        settings(state).encode_invalid_numbers =
            if is_on { InvalidNumbers::Written } else { InvalidNumbers::Refused };
    }
    match settings(state).encode_invalid_numbers {
        InvalidNumbers::Null => native::string_result(state, "null"),
        other => results(state, &[Val::Bool(other == InvalidNumbers::Written)]),
    }
}

fn integer_setting(
    state: &mut LuaState,
    range: RangeInclusive<i64>,
    field: fn(&mut Settings) -> &mut i64,
) -> LuaResult<u32> {
    let new = integer_argument(state, 1, range)?;
    let field = field(settings(state));
    *field = new.unwrap_or(*field);
    let current = Val::Num(*field as f64);
    results(state, &[current])
}

fn switch_setting(state: &mut LuaState, field: fn(&mut Settings) -> &mut bool) -> LuaResult<u32> {
    let new = switch_argument(state)?;
    let field = field(settings(state));
    *field = new.unwrap_or(*field);
    let current = Val::Bool(*field);
    results(state, &[current])
}

fn integer_argument(
    state: &LuaState,
    position: usize,
    range: RangeInclusive<i64>,
) -> LuaResult<Option<i64>> {
    if argument(state, position).is_nil() {
        return Ok(None);
    }
    match state.check_integer(position)? {
        integer if range.contains(&integer) => Ok(Some(integer)),
        _ => Err(state.arg_error(
            1,
            &format!("expected integer between {} and {}", range.start(), range.end()),
        )),
    }
}

fn switch_argument(state: &LuaState) -> LuaResult<Option<bool>> {
    match argument(state, 1) {
        Val::Nil => Ok(None),
        Val::Bool(is_on) => Ok(Some(is_on)),
        _ => {
            match &*native::text_argument(state, 1)? {
                b"on" => Ok(Some(true)),
                b"off" => Ok(Some(false)),
                other => Err(state
                    .arg_error(1, &format!("invalid option '{}'", String::from_utf8_lossy(other)))),
            }
        }
    }
}

/// Returns the settings of the running function.
fn settings(state: &mut LuaState) -> &mut Settings {
    let holder = native::upvalues(state)[0];
    settings_in(state, holder)
}

fn settings_in(state: &mut LuaState, holder: Val) -> &mut Settings {
    let settings = match holder {
        Val::Userdata(holder) => state.gc.userdata.get_mut(holder).and_then(Userdata::downcast_mut),
        _ => None,
    };
    settings.expect("the holder comes from new_settings")
}
