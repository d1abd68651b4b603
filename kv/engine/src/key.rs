//! The common prefix of two keys, which sorted structures store or compare only once.

/// Returns the length of the common prefix of two keys.
#[inline]
#[must_use]
pub fn shared_len(a: &[u8], b: &[u8]) -> usize {
    let mut len = 0;
    for (a, b) in a.as_chunks().0.iter().zip(b.as_chunks().0) {
        let differ = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if differ != 0 {
            return len + differ.trailing_zeros() as usize / 8;
        }
        len += 8;
    }
    len + a[len..].iter().zip(&b[len..]).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_starts_are_counted() {
        for len in 0..40 {
            let (a, mut b) = (vec![1; 40], vec![1; 40]);
            b[len] = 2;
            assert_eq!(shared_len(&a, &b), len);
            assert_eq!(shared_len(&a[..len], &a), len);
        }
    }
}
