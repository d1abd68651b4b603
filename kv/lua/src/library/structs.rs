//! The `struct` library: binary records, with the sizes of C on a 64-bit little-endian machine.
//!
//! | option | meaning |
//! |---|---|
//! | `>`, `<`, `!n` | big-endian, little-endian, maximum alignment |
//! | `b`, `h`, `l`, `in` | signed integer of 1, 2, 8 or n bytes; unsigned in upper case, as is `T` |
//! | `f`, `d`, `x` | float, double, a byte of padding |
//! | `s`, `cn` | zero-terminated string, n bytes; `c0` takes its length from the value |

use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::memory;
use crate::native::{self, results, text_argument};
use crate::run::Run;
use crate::values::{self, TableRef};

const INTEGER_BYTES_MAX: usize = 32;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    Bytes,
    Terminated,
}

struct Field {
    kind: Kind,
    /// 0 if the size depends on the value.
    size: usize,
    /// Bytes of alignment before the field.
    padding: usize,
}

/// The unread options of a format, and the modes that earlier options set.
struct Format<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    alignment_max: usize,
}

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    native::library(state, &[("pack", pack), ("unpack", unpack), ("size", size)])
}

fn pack(state: &mut LuaState) -> LuaResult<u32> {
    let options = state.check_string(1)?;
    let (run, mut format, mut output, mut position) =
        (Run::of(state), Format::new(&options), Vec::new(), 1);
    while let Some(Field { kind, size, padding }) = format.next(state, output.len())? {
        run.admit(output.len())?;
        output.resize(output.len() + padding, 0);
        position += usize::from(kind != Kind::Padding);
        match kind {
            Kind::Padding => output.push(0),
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                let bits = match state.check_number(position)? {
                    number if kind == Kind::Float && size == 4 => (number as f32).to_bits().into(),
                    number if kind == Kind::Float => number.to_bits(),
                    number if number < 0.0 => number as i64 as u64,
                    number => number as u64,
                };
                let start = output.len();
                output
                    .extend(bits.to_le_bytes().into_iter().chain(std::iter::repeat(0)).take(size));
                if format.is_big_endian {
                    output[start..].reverse();
                }
            }
            Kind::Bytes | Kind::Terminated => {
                let text = text_argument(state, position)?;
                let text = text.get(..if size == 0 { text.len() } else { size });
                output.extend_from_slice(
                    text.ok_or_else(|| state.arg_error(position + 1, "string too short"))?,
                );
                output.extend((kind == Kind::Terminated).then_some(0));
            }
        }
    }
    native::string_result(state, output)
}

fn unpack(state: &mut LuaState) -> LuaResult<u32> {
    let (options, data) = (state.check_string(1)?, state.check_string(2)?);
    let mut offset = match state.opt_integer(3, 1)? {
        position @ 1.. => position as usize - 1,
        _ => return Err(state.arg_error(3, "offset must be 1 or greater")),
    };
    let (run, mut format, mut unpacked) = (Run::of(state), Format::new(&options), Vec::new());
    while let Some(Field { kind, mut size, padding }) = format.next(state, offset)? {
        memory::step(state, &run)?;
        if unpacked.len() >= native::RESULTS_MAX {
            return Err(runtime_error("stack overflow (too many results)"));
        }
        offset += padding;
        let rest = data.get(offset..).ok_or_else(|| state.arg_error(2, "data string too short"))?;
        if kind == Kind::Terminated {
            size = memchr::memchr(0, rest)
                .ok_or_else(|| runtime_error("unfinished string in data"))?;
        } else if kind == Kind::Bytes && size == 0 {
            let previous = unpacked.pop().and_then(Val::as_number);
            size = previous.ok_or_else(|| runtime_error("format 'c0' needs a previous size"))?
                as i64 as usize;
        }
        let bytes = rest.get(..size).ok_or_else(|| state.arg_error(2, "data string too short"))?;
        match kind {
            Kind::Padding => {}
            Kind::Bytes | Kind::Terminated => unpacked.push(values::string(state, bytes)),
            _ => unpacked.push(Val::Num(number(kind, bytes, format.is_big_endian))),
        }
        offset += size + usize::from(kind == Kind::Terminated);
    }
    unpacked.push(Val::Num(offset as f64 + 1.0));
    results(state, &unpacked)
}

fn size(state: &mut LuaState) -> LuaResult<u32> {
    let options = state.check_string(1)?;
    let (mut format, mut total) = (Format::new(&options), 0);
    while let Some(field) = format.next(state, total)? {
        match field.kind {
            Kind::Terminated => return Err(state.arg_error(1, "option 's' has no fixed size")),
            Kind::Bytes if field.size == 0 => {
                return Err(state.arg_error(1, "option 'c0' has no fixed size"));
            }
            _ => total += field.padding + field.size,
        }
    }
    results(state, &[Val::Num(total as f64)])
}

fn number(kind: Kind, bytes: &[u8], is_big_endian: bool) -> f64 {
    let append = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
    let bits = if is_big_endian {
        bytes.iter().fold(0, append)
    } else {
        bytes.iter().rev().fold(0, append)
    };
    let unused_bits = 64 - 8 * bytes.len().clamp(1, 8);
    match kind {
        Kind::Float if bytes.len() == 4 => f32::from_bits(bits as u32).into(),
        Kind::Float => f64::from_bits(bits),
        Kind::Signed => ((bits << unused_bits) as i64 >> unused_bits) as f64,
        _ => bits as f64,
    }
}

impl Format<'_> {
    fn new(options: &[u8]) -> Format<'_> {
        Format { rest: options, is_big_endian: false, alignment_max: 1 }
    }

    /// Returns the next field, which follows `offset` bytes.
    fn next(&mut self, state: &LuaState, offset: usize) -> LuaResult<Option<Field>> {
        while let Some(&option) = self.rest.split_off_first() {
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => (integer, self.integer_size()?),
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Bytes, self.count(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.set_mode(state, option)?;
                    continue;
                }
            };
            let alignment = if kind == Kind::Bytes { 1 } else { size.clamp(1, self.alignment_max) };
            return Ok(Some(Field {
                kind,
                size,
                padding: (alignment - (offset & (alignment - 1))) & (alignment - 1),
            }));
        }
        Ok(None)
    }

    fn set_mode(&mut self, state: &LuaState, option: u8) -> LuaResult<()> {
        match option {
            b' ' => {}
            b'>' | b'<' => self.is_big_endian = option == b'>',
            b'!' => match self.count(8)? {
                alignment if alignment.is_power_of_two() => self.alignment_max = alignment,
                alignment => {
                    return Err(runtime_error(format!(
                        "alignment {alignment} is not a power of 2"
                    )));
                }
            },
            _ => {
                return Err(
                    state.arg_error(1, &format!("invalid format option '{}'", char::from(option)))
                );
            }
        }
        Ok(())
    }

    fn integer_size(&mut self) -> LuaResult<usize> {
        match self.count(4)? {
            size @ 0..=INTEGER_BYTES_MAX => Ok(size),
            size => Err(runtime_error(format!(
                "integral size {size} is larger than limit of {INTEGER_BYTES_MAX}"
            ))),
        }
    }

    /// Reads the optional number after an option.
    fn count(&mut self, default: usize) -> LuaResult<usize> {
        let digits;
        (digits, self.rest) =
            self.rest.split_at(self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        if digits.is_empty() {
            return Ok(default);
        }
        let count = digits.iter().try_fold(0i32, |count, digit| {
            count.checked_mul(10)?.checked_add((digit - b'0').into())
        });
        count.map(|count| count as usize).ok_or_else(|| runtime_error("integral size overflow"))
    }
}
