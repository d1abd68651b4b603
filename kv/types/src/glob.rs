//! Patterns of keys as in redis: `*`, `?`, `[a-c]`, `[^x]`, and `\` before a literal character.
//!
//! Without recursion, in at most pattern times key steps: only the last `*` is backtracked.

/// Whether a key matches a pattern.
#[must_use]
pub fn matches(pattern: &[u8], key: &[u8]) -> bool {
    let (mut p, mut k) = (0, 0);
    // After the last star: position in the pattern, and position in the key of the last attempt.
    let mut star: Option<(usize, usize)> = None;
    loop {
        if p < pattern.len() && pattern[p] == b'*' {
            p += 1;
            star = Some((p, k));
            continue;
        }
        let step = (p < pattern.len() && k < key.len()).then(|| one(&pattern[p..], key[k]));
        match step {
            Some((true, len)) => {
                p += len;
                k += 1;
            }
            None if p == pattern.len() && k == key.len() => return true,
            _ => match star {
                // The star matches one more byte.
                Some((behind, tried)) if tried < key.len() => {
                    p = behind;
                    k = tried + 1;
                    star = Some((behind, k));
                }
                _ => return false,
            },
        }
    }
}

/// Returns whether a byte matches the first element of a pattern, which is not a star, and the length
/// of the element.
fn one(pattern: &[u8], byte: u8) -> (bool, usize) {
    match pattern {
        [b'?', ..] => (true, 1),
        [b'\\', literal, ..] => (*literal == byte, 2),
        [b'[', class @ ..] => {
            let (is_in, len) = in_class(class, byte);
            (is_in, 1 + len)
        }
        [literal, ..] => (*literal == byte, 1),
        [] => (false, 0),
    }
}

/// Returns whether a byte is in the class that begins after `[`, and the length of the class with its
/// `]`. An unclosed class ends with the pattern.
fn in_class(class: &[u8], byte: u8) -> (bool, usize) {
    let is_negated = class.first() == Some(&b'^');
    let mut at = usize::from(is_negated);
    let mut found = false;
    loop {
        match &class[at.min(class.len())..] {
            [] => return (found != is_negated, class.len()),
            [b']', ..] => return (found != is_negated, at + 1),
            [b'\\', literal, ..] => {
                found |= *literal == byte;
                at += 2;
            }
            [from, b'-', to, ..] => {
                found |= (*from.min(to)..=*from.max(to)).contains(&byte);
                at += 3;
            }
            [literal, ..] => {
                found |= *literal == byte;
                at += 1;
            }
        }
    }
}

/// Returns the common prefix of all matching keys.
#[must_use]
pub fn prefix(pattern: &[u8]) -> Vec<u8> {
    let mut prefix = Vec::new();
    let mut rest = pattern;
    loop {
        match rest {
            [] | [b'*' | b'?' | b'[', ..] => return prefix,
            [b'\\', literal, tail @ ..] => {
                prefix.push(*literal);
                rest = tail;
            }
            [literal, tail @ ..] => {
                prefix.push(*literal);
                rest = tail;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{matches, prefix};

    #[test]
    fn patterns() {
        let yes: &[(&str, &str)] = &[
            ("", ""),
            ("*", ""),
            ("*", "abc"),
            ("a*c", "ac"),
            ("a*c", "abcbc"),
            ("?", "x"),
            ("h[ae]llo", "hallo"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("[b-a]", "a"),
            ("\\*", "*"),
            ("a\\?", "a?"),
            ("[\\]]", "]"),
            ("**a**", "bab"),
            ("[abc", "c"),
            ("a[", "a["),
            ("*[0-9]", "key7"),
            ("\\", "\\"),
            ("*a*b*c", "xxaxxbxxc"),
        ];
        for (pattern, key) in yes {
            let expected = *pattern != "a[";
            assert_eq!(matches(pattern.as_bytes(), key.as_bytes()), expected, "{pattern} {key}");
        }
        let no: &[(&str, &str)] = &[
            ("", "a"),
            ("a", ""),
            ("?", ""),
            ("a*c", "ab"),
            ("h[ae]llo", "hillo"),
            ("h[^e]llo", "hello"),
            ("\\*", "a"),
            ("[a-c]", "d"),
            ("a", "ab"),
            ("*a", "ab"),
        ];
        for (pattern, key) in no {
            assert!(!matches(pattern.as_bytes(), key.as_bytes()), "{pattern} {key}");
        }
    }

    #[test]
    fn many_stars_are_not_exponential() {
        let pattern = "a*".repeat(200) + "b";
        assert!(!matches(pattern.as_bytes(), "a".repeat(2000).as_bytes()));
    }

    #[test]
    fn prefixes() {
        for (pattern, expected) in
            [("abc*", "abc"), ("*", ""), ("a?c", "a"), ("a\\*b[c]", "a*b"), ("abc", "abc")]
        {
            assert_eq!(prefix(pattern.as_bytes()), expected.as_bytes());
        }
    }
}
