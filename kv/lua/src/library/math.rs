//! The `math` library, with the `rand48` generator of POSIX that Redis uses.

use rilua::stdlib::math;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::native;
use crate::values::{self, TableRef};

/// Returns the state of the generator for a new run, which tells nothing of the runs before it.
pub(super) fn fresh_seed() -> u64 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ()) >> 16
}

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    let library = native::library(
        state,
        &[
            ("abs", math::math_abs),
            ("acos", math::math_acos),
            ("asin", math::math_asin),
            ("atan", math::math_atan),
            ("atan2", math::math_atan2),
            ("ceil", math::math_ceil),
            ("cos", math::math_cos),
            ("cosh", math::math_cosh),
            ("deg", math::math_deg),
            ("exp", math::math_exp),
            ("floor", math::math_floor),
            ("fmod", math::math_fmod),
            ("frexp", math::math_frexp),
            ("ldexp", math::math_ldexp),
            ("log", math::math_log),
            ("log10", math::math_log10),
            ("max", math::math_max),
            ("min", math::math_min),
            ("mod", math::math_fmod),
            ("modf", integer_and_fraction),
            ("pow", math::math_pow),
            ("rad", math::math_rad),
            ("random", random),
            ("randomseed", random_seed),
            ("sin", math::math_sin),
            ("sinh", math::math_sinh),
            ("sqrt", math::math_sqrt),
            ("tan", math::math_tan),
            ("tanh", math::math_tanh),
        ],
    )?;
    values::set_field(state, library, "pi", Val::Num(std::f64::consts::PI))?;
    values::set_field(state, library, "huge", Val::Num(f64::INFINITY))?;
    Ok(library)
}

fn random(state: &mut LuaState) -> LuaResult<u32> {
    state.rng_state =
        state.rng_state.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & ((1 << 48) - 1);
    let fraction = ((state.rng_state >> 17) % i32::MAX as u64) as f64 / f64::from(i32::MAX);
    let (low, high) = match native::count(state) {
        0 => return native::results(state, &[Val::Num(fraction)]),
        1 => (1.0, state.check_number(1)?.trunc()),
        2 => (state.check_number(1)?.trunc(), state.check_number(2)?.trunc()),
        _ => return Err(runtime_error("wrong number of arguments")),
    };
    if low > high {
        return Err(state.arg_error(native::count(state), "interval is empty"));
    }
    native::results(state, &[Val::Num((fraction * (high - low + 1.0)).floor() + low)])
}

fn random_seed(state: &mut LuaState) -> LuaResult<u32> {
    state.rng_state = u64::from(state.check_integer(1)? as u32) << 16 | 0x330E;
    Ok(0)
}

fn integer_and_fraction(state: &mut LuaState) -> LuaResult<u32> {
    let number = state.check_number(1)?;
    let fraction = if number.is_infinite() { 0.0 } else { number.fract() };
    native::results(state, &[number.trunc(), fraction.copysign(number)].map(Val::Num))
}
