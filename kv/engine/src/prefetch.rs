//! A hint that lets the cache misses of a lookup, or of several, overlap: [`prefetch()`].

const LINE_BYTES: usize = 64;

/// Maximum bytes that one call fetches. The processor detects longer sequential reads itself.
const BYTES_MAX: usize = 16 * LINE_BYTES;

/// Starts to load a value into the processor's cache, without waiting for it. It has no effect except on x86-64.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<i8>();
    let bytes = start.addr() % LINE_BYTES + size_of_val(value).min(BYTES_MAX);
    for line in 0..bytes.div_ceil(LINE_BYTES) {
        prefetch_line(start.wrapping_add(line * LINE_BYTES));
    }
}

#[cfg(target_arch = "x86_64")]
#[inline]
fn prefetch_line(address: *const i8) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: Every x86-64 processor has SSE, and a prefetch never faults, whatever the address.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(address) }
}

#[cfg(not(target_arch = "x86_64"))]
fn prefetch_line(_: *const i8) {}
