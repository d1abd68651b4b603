//! Functions of strings. Positions count characters from 1.

use core::net::Ipv4Addr;
use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use crc::{CRC_32_ISO_HDLC, Crc};
use md5::Md5;

use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::Class::{Characters, Strict, Total, Volatile};
use super::bitwise::bits;
use super::{BYTES, Function, INT, IS_NULL, MANY, STRING, TEXT, UNSIGNED, ok};
use crate::awaited::is_abandoned;
use crate::datum::charset::from_latin1;
use crate::datum::{Charset, Collation, PACKET_BYTES_MAX, Type, Value};
use crate::error::{Result, bail};

static CRC32: Crc<u32> = Crc::<u32>::new(&CRC_32_ISO_HDLC);

/// Bytes that fill a line of 76 characters in Base64.
const BASE64_LINE_BYTES: usize = 57;

pub(super) static ALL: &[Function] = &[
    Strict.of("concat", 1..=MANY, STRING, |a| join(b"", a)),
    Total.of("concat_ws", 2..=MANY, STRING, |a| {
        if a[0].is_null() { ok(Value::Null) } else { join(&a[0].to_bytes(), &a[1..]) }
    }),
    Strict.of("length octet_length", 1..=1, INT, |a| ok(a[0].encoded().len())),
    Characters.of("char_length character_length", 1..=1, INT, |a| ok(length(&a[0]))),
    Strict.of("upper ucase", 1..=1, STRING, |a| {
        map_text(&a[0], char::to_uppercase, str::to_ascii_uppercase)
    }),
    Strict.of("lower lcase", 1..=1, STRING, |a| {
        map_text(&a[0], char::to_lowercase, str::to_ascii_lowercase)
    }),
    Characters.of("left", 2..=2, STRING, |a| slice(&a[0], 0, count(&a[1]))),
    Characters.of("right", 2..=2, STRING, |a| {
        slice(&a[0], length(&a[0]).saturating_sub(count(&a[1])), usize::MAX)
    }),
    Characters.of("substring mid", 2..=3, STRING, substring),
    Characters.of("substring_index", 3..=3, STRING, substring_index),
    Characters.of("ltrim", 1..=2, STRING, |a| ok(a[0].to_text().trim_start_matches(&*padding(a)))),
    Characters.of("rtrim", 1..=2, STRING, |a| ok(a[0].to_text().trim_end_matches(&*padding(a)))),
    Characters.of("trim", 1..=2, STRING, |a| {
        ok(a[0].to_text().trim_start_matches(&*padding(a)).trim_end_matches(&*padding(a)))
    }),
    Characters.of("lpad", 3..=3, STRING, |a| ok(pad(a)?.map(|(text, fill)| fill + &text))),
    Characters.of("rpad", 3..=3, STRING, |a| ok(pad(a)?.map(|(text, fill)| text + &fill))),
    Characters.of("replace", 3..=3, STRING, replace),
    Characters
        .of("reverse", 1..=1, STRING, |a| ok(a[0].to_text().chars().rev().collect::<String>())),
    Strict.of("repeat", 2..=2, STRING, |a| repeat(&a[0].to_bytes(), count(&a[1]))),
    Strict.of("space", 1..=1, TEXT, |a| repeat(b" ", count(&a[0]))),
    Characters.of("locate", 2..=3, INT, |a| {
        ok(locate(&a[0], &a[1], a.get(2).map_or(1, count)).unwrap_or(0))
    }),
    Characters.of("instr", 2..=2, INT, |a| ok(locate(&a[1], &a[0], 1).unwrap_or(0))),
    Characters.of("strcmp", 2..=2, INT, |a| {
        ok(collation(a).compare(&a[0].to_text(), &a[1].to_text()) as i32)
    }),
    Characters.of("find_in_set", 2..=2, INT, |a| {
        let (word, set, collation) = (format!("{},", a[0].to_text()), a[1].to_text(), collation(a));
        // Trailing spaces count here in every collation.
        let is_word = |it: &str| collation.compare(&format!("{it},"), &word).is_eq();
        // MySQL does not search a set that has fewer bytes than the word.
        ok(set
            .split(',')
            .take_while(|_| !is_abandoned())
            .position(is_word)
            .filter(|_| a[1].encoded().len() >= a[0].encoded().len().max(1))
            .map_or(0, |at| at + 1))
    }),
    // The number of a SET value, given all members of its type.
    Strict.of("set_bits", 2..=2, UNSIGNED, |a| {
        let (chosen, all) = (a[0].to_text(), a[1].to_text());
        let bits =
            all.split(',').zip(0..64).filter(|(word, _)| chosen.split(',').any(|it| it == *word));
        ok(bits.fold(0_u64, |mask, (_, bit)| mask | 1 << bit))
    }),
    // Passes text on if it fits a character set.
    Strict.of("within_charset", 2..=2, TEXT, |a| match Charset::named(&a[1].to_text()) {
        Some(Charset::Latin1) if let Value::Bytes(bytes) = &a[0] => ok(from_latin1(bytes)),
        Some(charset) if charset.restrict(&a[0].to_text()).as_bytes() != &*a[0].to_bytes() => {
            bail!(
                CannotConvert,
                "Cannot convert string '{:.32}' to {}",
                a[0].to_text(),
                charset.name()
            )
        }
        _ => ok(a[0].clone()),
    }),
    // The bytes of a BIT value, given the number of its bits.
    Strict.of("bit_bytes", 2..=2, BYTES, |a| {
        ok(bits(&a[0]).to_be_bytes()[8 - count(&a[1]).div_ceil(8).min(8)..].to_vec())
    }),
    Total.of("elt", 2..=MANY, STRING, |a| ok(a[1..].get(count(&a[0]).wrapping_sub(1)).cloned())),
    Total.of("make_set", 2..=MANY, STRING, |a| {
        if a[0].is_null() {
            return ok(Value::Null);
        }
        let chosen = a[1..].iter().zip(0..64).filter(|(_, bit)| (bits(&a[0]) >> bit) & 1 == 1);
        join(b",", &chosen.map(|(it, _)| it.clone()).collect::<Vec<_>>())
    }),
    Characters.of("like", 2..=3, INT, |a| {
        let escape = a.get(2).map_or(Some('\\'), |it| it.to_text().chars().next());
        ok(like(&a[0].to_text(), &a[1].to_text(), escape, collation(a)))
    }),
    Characters.of("insert", 4..=4, STRING, |a| match count(&a[1]).checked_sub(1) {
        // MySQL checks the position against the length in bytes.
        Some(kept) if kept <= length(&a[0]) && kept < byte_length(&a[0]) => {
            let rest =
                usize::try_from(a[2].to_i64()).map_or(usize::MAX, |it| kept.saturating_add(it));
            let parts = [slice(&a[0], 0, kept)?, a[3].clone(), slice(&a[0], rest, usize::MAX)?];
            join(b"", &parts).map(|it| Value::of_string(&it.to_bytes()))
        }
        _ => ok(a[0].clone()),
    }),
    Total.of("quote", 1..=1, TEXT, |a| {
        check_size(2 * a[0].to_bytes().len())?;
        let escapes = [("\\", "\\\\"), ("'", "\\'"), ("\0", "\\0"), ("\x1a", "\\Z")];
        let text =
            escapes.iter().fold(a[0].to_text().into_owned(), |text, it| text.replace(it.0, it.1));
        ok(if a[0].is_null() { "NULL".to_owned() } else { format!("'{text}'") })
    }),
    Total.of("char", 1..=MANY, BYTES, |a| {
        let codes = a.iter().filter(|it| !it.is_null()).map(|it| bits(it) as u32);
        let bytes = |code: u32| {
            code.to_be_bytes().into_iter().skip((code | 1).leading_zeros() as usize / 8)
        };
        ok(codes.flat_map(bytes).collect::<Vec<u8>>())
    }),
    Strict.of("ord", 1..=1, INT, |a| {
        let bytes = a[0].encoded();
        let width = match &a[0] {
            Value::Text(text, _) if !a[0].is_latin1() => text.ceil_char_boundary(1),
            _ => 1,
        };
        ok(bytes.iter().take(width).fold(0, |code, byte| code << 8 | u32::from(*byte)))
    }),
    Strict.of("bit_length", 1..=1, INT, |a| ok(8 * a[0].encoded().len())),
    Strict.of("oct", 1..=1, TEXT, |a| ok(format!("{:o}", whole_bits(&a[0])))),
    Strict.of("crc32", 1..=1, UNSIGNED, |a| ok(CRC32.checksum(&a[0].encoded()))),
    Strict.of("to_base64", 1..=1, TEXT, |a| {
        check_size(a[0].to_bytes().len() / 2 * 3)?;
        let bytes = a[0].encoded();
        ok(bytes
            .chunks(BASE64_LINE_BYTES)
            .map(|it| BASE64_STANDARD.encode(it))
            .collect::<Vec<_>>()
            .join("\n"))
    }),
    Strict.of("from_base64", 1..=1, BYTES, |a| {
        ok(BASE64_STANDARD.decode(a[0].to_text().split_ascii_whitespace().collect::<String>()).ok())
    }),
    Strict
        .of("inet_aton", 1..=1, UNSIGNED, |a| {
            ok(a[0].to_text().parse::<Ipv4Addr>().ok().map(u32::from))
        })
        .warning_if(IS_NULL),
    Strict
        .of("inet_ntoa", 1..=1, TEXT, |a| {
            ok(u32::try_from(a[0].to_int()).ok().map(|it| Ipv4Addr::from(it).to_string()))
        })
        .warning_if(IS_NULL),
    Strict.of("ascii", 1..=1, INT, |a| ok(a[0].encoded().first().copied().unwrap_or(0))),
    Strict.of("bin", 1..=1, TEXT, |a| ok(format!("{:b}", whole_bits(&a[0])))),
    Strict.of("hex", 1..=1, TEXT, |a| {
        if Type::of(&a[0]).is_number() {
            return ok(format!("{:X}", bits(&a[0])));
        }
        check_size(2 * a[0].to_bytes().len())?;
        ok(hex::encode_upper(a[0].encoded()))
    }),
    Strict
        .of("unhex", 1..=1, BYTES, |a| {
            let digits = a[0].to_bytes();
            ok(hex::decode([&b"0"[..digits.len() % 2], &digits].concat()).ok())
        })
        .warning_if(IS_NULL),
    Strict.of("md5", 1..=1, TEXT, hash::<Md5>),
    Strict.of("sha1 sha", 1..=1, TEXT, hash::<Sha1>),
    Strict
        .of("sha2", 2..=2, TEXT, |a| match a[1].to_int() {
            0 | 256 => hash::<Sha256>(a),
            224 => hash::<Sha224>(a),
            384 => hash::<Sha384>(a),
            512 => hash::<Sha512>(a),
            _ => ok(Value::Null),
        })
        .warning_if(IS_NULL),
    Volatile.of("random_bytes", 1..=1, BYTES, |a| match count(&a[0]) {
        len @ 1..=1024 => ok((0..len).map(|_| rand::random()).collect::<Vec<u8>>()),
        _ => bail!(Overflow, "length value is out of range in 'random_bytes'"),
    }),
    Volatile.of("uuid", 0..=0, TEXT, |_| {
        let hex = format!("{:032x}", rand::random::<u128>());
        ok(format!(
            "{}-{}-4{}-8{}-{}",
            &hex[..8],
            &hex[8..12],
            &hex[13..16],
            &hex[17..20],
            &hex[20..]
        ))
    }),
];

/// Fails before a result is allocated that could not be sent.
pub(super) fn check_size(bytes: usize) -> Result<()> {
    if bytes > PACKET_BYTES_MAX {
        bail!(
            OutOfMemory,
            "A string would be larger than max_allowed_packet ({PACKET_BYTES_MAX} bytes)"
        );
    }
    Ok(())
}

/// Returns the bits of a number without its fraction.
fn whole_bits(value: &Value) -> u64 {
    bits(&value.to_string().into())
}

fn count(value: &Value) -> usize {
    usize::try_from(value.to_i64()).unwrap_or(0)
}

fn length(value: &Value) -> usize {
    value.to_text().chars().count()
}

/// Returns the length in bytes of an argument of a function on characters, which gets each byte of a binary one as a character.
fn byte_length(value: &Value) -> usize {
    match value {
        Value::Text(_, Collation::Binary) => length(value),
        _ => value.encoded().len(),
    }
}

fn padding(arguments: &[Value]) -> Cow<'_, str> {
    arguments.get(1).map_or(" ".into(), Value::to_text)
}

/// Returns the collation of the first two arguments. The planner has given it to both, unless one is no text.
pub(super) fn collation(arguments: &[Value]) -> Collation {
    let strings =
        arguments.iter().take(2).filter(|it| it.is_string() || matches!(it, Value::Json(_)));
    strings.map(Value::collation).max().unwrap_or_default()
}

/// Changes the case of each character that has a single counterpart: `ß` stays as it is.
fn map_text<I: ExactSizeIterator<Item = char>>(
    value: &Value,
    map: fn(char) -> I,
    map_ascii: fn(&str) -> String,
) -> Result<Value> {
    // The dot of the Turkish capital would become a second character.
    let mapped = |letter| {
        if letter == 'İ' && map('I').eq(['i']) {
            return 'i';
        }
        let single = Some(map(letter)).filter(|it| it.len() == 1).and_then(|mut it| it.next());
        // In latin1, MySQL knows only the pairs of ISO 8859-1.
        single.filter(|it| !value.is_latin1() || letter.max(*it) <= 'ÿ').unwrap_or(letter)
    };
    match value {
        Value::Bytes(_) => ok(value.clone()),
        Value::Text(text, _) if text.is_ascii() => ok(map_ascii(text)),
        other => ok(other.to_text().chars().map(mapped).collect::<String>()),
    }
}

fn hash<D: Digest>(arguments: &[Value]) -> Result<Value> {
    ok(hex::encode(D::digest(arguments[0].encoded())))
}

/// Joins the values that are not null.
pub(super) fn join(separator: &[u8], values: &[Value]) -> Result<Value> {
    let parts: Vec<_> = values.iter().filter(|it| !it.is_null()).map(Value::to_bytes).collect();
    check_size(parts.iter().map(|it| it.len() + separator.len()).sum())?;
    ok(parts.join(separator))
}

/// Prepares an argument of a function whose result is a binary string.
pub(super) fn binary_if_latin1(value: &Value) -> Value {
    if value.is_latin1() { value.encoded().into_owned().into() } else { value.clone() }
}

/// Marks [joined](join) bytes as UTF-8, where their conversion to `ty` would read them otherwise.
pub(super) fn joined_as(value: Value, ty: &Type) -> Value {
    match value {
        Value::Bytes(bytes) if ty.is_text() && ty.collation().charset() == Charset::Latin1 => {
            Value::of_string(&bytes)
        }
        other => other,
    }
}

fn repeat(bytes: &[u8], times: usize) -> Result<Value> {
    check_size(bytes.len().saturating_mul(times))?;
    ok(bytes.repeat(times))
}

fn slice(value: &Value, skip: usize, take: usize) -> Result<Value> {
    ok(value.to_text().chars().skip(skip).take(take).collect::<String>())
}

fn substring(a: &[Value]) -> Result<Value> {
    let skip = match a[1].to_i64() {
        start @ 1.. => start - 1,
        from_end => length(&a[0]) as i64 + from_end,
    };
    slice(&a[0], skip.try_into().unwrap_or(usize::MAX), a.get(2).map_or(usize::MAX, count))
}

fn substring_index(a: &[Value]) -> Result<Value> {
    let (text, delimiter, number) = (a[0].to_text(), a[1].to_text(), a[2].to_i64());
    let Some(nth) =
        (number.unsigned_abs() as usize).checked_sub(1).filter(|_| !delimiter.is_empty())
    else {
        return ok("");
    };
    let part = if number > 0 {
        text.match_indices(&*delimiter).nth(nth).map(|(at, _)| &text[..at])
    } else {
        text.rmatch_indices(&*delimiter).nth(nth).map(|(at, _)| &text[at + delimiter.len()..])
    };
    ok(part.unwrap_or(&text))
}

/// Returns the text, cut to the width, and the fill that it lacks.
fn pad(a: &[Value]) -> Result<Option<(String, String)>> {
    let Ok(width) = usize::try_from(a[1].to_i64()) else { return Ok(None) };
    check_size(width)?;
    if width > length(&a[0]) && a[2].to_text().is_empty() {
        return Ok(Some(Default::default()));
    }
    let fill = a[2].to_text().chars().cycle().take(width.saturating_sub(length(&a[0]))).collect();
    Ok(Some((a[0].to_text().chars().take(width).collect(), fill)))
}

fn replace(a: &[Value]) -> Result<Value> {
    let (text, from, to) = (a[0].to_text(), a[1].to_text(), a[2].to_text());
    if from.is_empty() {
        return ok(&*text);
    }
    check_size(text.len() + text.matches(&*from).count() * to.len().saturating_sub(from.len()))?;
    ok(text.replace(&*from, &to))
}

/// Finds a string. As in MySQL, a match has as many bytes as the needle, so `e` does not find `é`.
fn locate(needle: &Value, haystack: &Value, start: usize) -> Option<usize> {
    let collation = collation(&[needle.clone(), haystack.clone()]);
    let (needle, haystack) = (needle.to_text(), haystack.to_text());
    let mut offsets = haystack
        .char_indices()
        .map(|(at, _)| at)
        .chain([haystack.len()])
        .skip(start.checked_sub(1)?);
    if collation.is_binary() {
        let rest = &haystack[offsets.next()?..];
        return Some(start + rest[..rest.find(&*needle)?].chars().count());
    }
    // Trailing spaces count here in every collation.
    let spaces = |text: &str| text.len() - text.trim_end_matches(' ').len();
    let letters = needle.chars().count();
    let is_match = |at: usize| {
        let end = match collation.charset() {
            Charset::Latin1 => {
                at + haystack[at..].chars().take(letters).map(char::len_utf8).sum::<usize>()
            }
            _ => at + needle.len(),
        };
        haystack.get(at..end).is_some_and(|it| {
            collation.compare(it, &needle).is_eq() && spaces(it) == spaces(&needle)
        })
    };
    let begins_otherwise = |at: usize| {
        let firsts = haystack.as_bytes().get(at).zip(needle.as_bytes().first());
        firsts.is_some_and(|(a, b)| collation.is_other_ascii(*a, *b))
    };
    let candidates = offsets.enumerate().filter(|(_, at)| !begins_otherwise(*at));
    Some(start + candidates.take_while(|_| !is_abandoned()).find(|(_, at)| is_match(*at))?.0)
}

/// Matches a pattern of `LIKE`. After a mismatch only the last `%` is extended, so the time is not exponential.
#[must_use]
pub fn like(text: &str, pattern: &str, escape: Option<char>, collation: Collation) -> bool {
    let is_same = |a: Option<char>, b: Option<char>| {
        a.zip(b).is_some_and(|(a, b)| {
            let bytes = u8::try_from(a).ok().zip(u8::try_from(b).ok());
            !bytes.is_some_and(|(a, b)| collation.is_other_ascii(a, b))
                && collation.is_same_letter(a, b)
        })
    };
    let (mut text, mut pattern, mut resume) = (text.chars(), pattern.chars(), None);
    loop {
        let is_match = match pattern.next() {
            None if text.as_str().is_empty() => return true,
            None => false,
            wanted if wanted == escape => is_same(text.next(), pattern.next().or(wanted)),
            Some('%') if pattern.as_str().is_empty() => return true,
            Some('%') => {
                resume = Some((text.clone(), pattern.clone()));
                true
            }
            Some('_') => text.next().is_some(),
            wanted => is_same(text.next(), wanted),
        };
        if !is_match {
            let resume = resume.as_mut().filter(|it| !it.0.as_str().is_empty());
            let Some(resume) = resume.filter(|_| !is_abandoned()) else {
                return false;
            };
            resume.0.next();
            let is_literal =
                |it: &u8| ![Some('%'), Some('_'), escape].contains(&Some(char::from(*it)));
            if let Some(wanted) = resume.1.as_str().bytes().next().filter(is_literal) {
                let rest = resume.0.as_str();
                let others = rest.bytes().take_while(|it| collation.is_other_ascii(*it, wanted));
                resume.0 = rest[others.count()..].chars();
            }
            (text, pattern) = resume.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All words of up to four of these letters.
    fn words(letters: &str) -> Vec<String> {
        let longer = |words: &Vec<String>| {
            Some(
                words
                    .iter()
                    .flat_map(|it| letters.chars().map(move |last| format!("{it}{last}")))
                    .collect(),
            )
        };
        std::iter::successors(Some(vec![String::new()]), longer).take(5).flatten().collect()
    }

    /// The definition of `LIKE`, with `!` as its escape.
    fn matches(text: &[char], pattern: &[char], collation: Collation) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            (['%', rest @ ..], _) => {
                (0..=text.len()).any(|at| matches(&text[at..], rest, collation))
            }
            (_, []) => false,
            (['_', rest @ ..], [_, tail @ ..]) => matches(tail, rest, collation),
            (['!', wanted, rest @ ..] | [wanted, rest @ ..], [first, tail @ ..]) => {
                collation.is_same_letter(*first, *wanted) && matches(tail, rest, collation)
            }
        }
    }

    #[test]
    fn like_passes_over_no_match() {
        let (texts, patterns) = (words("Aäb%"), words("aä%_!"));
        for collation in [Collation::Uca900, Collation::Bin] {
            for (text, pattern) in texts.iter().flat_map(|it| patterns.iter().map(move |p| (it, p)))
            {
                let [letters, wanted] = [text, pattern].map(|it| Vec::from_iter(it.chars()));
                let expected = matches(&letters, &wanted, collation);
                assert_eq!(like(text, pattern, Some('!'), collation), expected, "{text} {pattern}");
            }
        }
    }
}
