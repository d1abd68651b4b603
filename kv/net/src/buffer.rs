//! Room for the next read of a socket: [`reserve_for_read`].

use bytes::BytesMut;

/// A buffer is replaced once less than this part of the wanted room is left.
const LEFT_PART: usize = 4;

/// Makes room for a read of `bytes`, or of at least a quarter as many if that saves an allocation.
///
/// Decoded messages are slices of the buffer, and keep all of it allocated. While one is in use, `BytesMut::reserve`
/// would allocate anew for every read, so that each small message would hold `bytes` of memory.
pub fn reserve_for_read(buffer: &mut BytesMut, bytes: usize) {
    if !buffer.try_reclaim(bytes) && buffer.capacity() - buffer.len() <= bytes / LEFT_PART {
        buffer.reserve(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_messages_that_are_kept_share_their_buffers() {
        let (mut buffer, mut kept, mut allocations) = (BytesMut::new(), Vec::new(), 0);
        for _ in 0..1000 {
            let before = buffer.capacity();
            reserve_for_read(&mut buffer, 64 << 10);
            assert!(buffer.capacity() >= 16 << 10);
            allocations += usize::from(buffer.capacity() > before);
            buffer.extend_from_slice(&[0; 100]);
            kept.push(buffer.split().freeze());
        }
        assert_eq!(allocations, 3);
    }
}
