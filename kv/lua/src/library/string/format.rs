//! `string.format`, with the conversions of C's `printf`.

use rilua::vm::state::LuaState;
use rilua::{LuaResult, runtime_error};

use crate::native::{self, text_argument};
use crate::number;
use crate::run::Run;

/// The parts of `%[flags][width][.precision]conversion`.
struct Directive<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
    conversion: u8,
}

pub(super) fn format(state: &mut LuaState) -> LuaResult<u32> {
    let (run, template) = (Run::of(state), text_argument(state, 1)?);
    let (mut rest, mut output, mut position) = (&template[..], Vec::new(), 1);
    while let Some(&byte) = rest.split_off_first() {
        if byte != b'%' || rest.starts_with(b"%") {
            rest = &rest[usize::from(byte == b'%')..];
            output.push(byte);
            continue;
        }
        position += 1;
        if position > native::count(state) {
            return Err(state.arg_error(position, "no value"));
        }
        Directive::parse(&mut rest)?.write(state, position, &mut output)?;
        run.admit(output.len())?;
    }
    native::string_result(state, output)
}

impl<'a> Directive<'a> {
    fn parse(rest: &mut &'a [u8]) -> LuaResult<Directive<'a>> {
        let flags = take_while(rest, |byte| b"-+ #0".contains(byte));
        if flags.len() > 5 {
            return Err(runtime_error("invalid format (repeated flags)"));
        }
        let width = two_digits(rest)?;
        let mut precision = None;
        if let Some(after_point) = rest.strip_prefix(b".") {
            *rest = after_point;
            precision = Some(two_digits(rest)?);
        }
        Ok(Directive {
            flags,
            width,
            precision,
            conversion: rest.split_off_first().copied().unwrap_or(b' '),
        })
    }

    fn write(&self, state: &LuaState, position: usize, output: &mut Vec<u8>) -> LuaResult<()> {
        match self.conversion {
            b'c' => self.pad(output, "", &[state.check_integer(position)? as u8], false),
            b'd' | b'i' | b'o' | b'u' | b'x' | b'X' => {
                self.integer(state.check_number(position)?, output)
            }
            b'e' | b'E' | b'f' | b'g' | b'G' => self.float(state.check_number(position)?, output),
            b'q' => quote(&text_argument(state, position)?, output),
            b's' => {
                let text = text_argument(state, position)?;
                self.pad(
                    output,
                    "",
                    &text[..self.precision.unwrap_or(usize::MAX).min(text.len())],
                    false,
                );
            }
            other => {
                return Err(runtime_error(format!(
                    "invalid option '%{}' to 'format'",
                    char::from(other)
                )));
            }
        }
        Ok(())
    }

    fn integer(&self, number: f64, output: &mut Vec<u8>) {
        let signed = number::truncate(number);
        // As on x86-64, a number beyond the range becomes zero.
        let unsigned = match number {
            ..0.0 => signed as u64,
            _ if number < u64::MAX as f64 => number as u64,
            _ => 0,
        };
        let (radix_prefix, digits) = match self.conversion {
            b'o' => ("0", format!("{unsigned:o}")),
            b'x' => ("0x", format!("{unsigned:x}")),
            b'X' => ("0X", format!("{unsigned:X}")),
            b'u' => ("", unsigned.to_string()),
            _ => ("", signed.unsigned_abs().to_string()),
        };
        let prefix = match self.conversion {
            b'd' | b'i' => self.sign(signed < 0),
            _ if self.flags.contains(&b'#') && (unsigned != 0 || radix_prefix == "0") => {
                radix_prefix
            }
            _ => "",
        };
        // The precision is the least number of digits, so zero may have none. The prefix of octal is one of them.
        let least = self.precision.unwrap_or(1).saturating_sub(usize::from(prefix == "0"));
        let digits = format!("{:0>least$}", digits.trim_start_matches('0'));
        self.pad(output, prefix, digits.as_bytes(), self.precision.is_none());
    }

    fn float(&self, number: f64, output: &mut Vec<u8>) {
        let (magnitude, precision) = (number.abs(), self.precision.unwrap_or(6));
        let is_alternate = self.flags.contains(&b'#') && number.is_finite();
        let mut digits = match self.conversion {
            b'f' if number.is_finite() => format!("{magnitude:.precision$}"),
            b'e' | b'E' if number.is_finite() => {
                let (mantissa, exponent) = number::scientific(magnitude, precision);
                format!("{mantissa}e{exponent:+03}")
            }
            _ if is_alternate => number::format_with_zeros(magnitude, precision.max(1)),
            _ => number::format(magnitude, precision.max(1)),
        };
        if is_alternate && !digits.contains('.') {
            digits.insert(digits.find('e').unwrap_or(digits.len()), '.');
        }
        if self.conversion.is_ascii_uppercase() {
            digits.make_ascii_uppercase();
        }
        self.pad(
            output,
            self.sign(number.is_sign_negative()),
            digits.as_bytes(),
            number.is_finite(),
        );
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match () {
            () if is_negative => "-",
            () if self.flags.contains(&b'+') => "+",
            () if self.flags.contains(&b' ') => " ",
            () => "",
        }
    }

    fn pad(&self, output: &mut Vec<u8>, prefix: &str, body: &[u8], allows_zeros: bool) {
        let missing = self.width.saturating_sub(prefix.len() + body.len());
        let (before, zeros, after) = match () {
            () if self.flags.contains(&b'-') => (0, 0, missing),
            () if self.flags.contains(&b'0') && allows_zeros => (0, missing, 0),
            () => (missing, 0, 0),
        };
        output.resize(output.len() + before, b' ');
        output.extend_from_slice(prefix.as_bytes());
        output.resize(output.len() + zeros, b'0');
        output.extend_from_slice(body);
        output.resize(output.len() + after, b' ');
    }
}

fn quote(text: &[u8], output: &mut Vec<u8>) {
    output.push(b'"');
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => output.extend([b'\\', byte]),
            b'\r' => output.extend(b"\\r"),
            0 => output.extend(b"\\000"),
            _ => output.push(byte),
        }
    }
    output.push(b'"');
}

fn two_digits(rest: &mut &[u8]) -> LuaResult<usize> {
    match take_while(rest, u8::is_ascii_digit) {
        [_, _, _, ..] => Err(runtime_error("invalid format (width or precision too long)")),
        digits => {
            Ok(digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0')))
        }
    }
}

fn take_while<'a>(rest: &mut &'a [u8], is_wanted: fn(&u8) -> bool) -> &'a [u8] {
    let taken;
    (taken, *rest) = rest.split_at(rest.iter().take_while(|byte| is_wanted(byte)).count());
    taken
}
