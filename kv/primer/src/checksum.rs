//! A checksum for records: the CRC-32 of zip files and Ethernet.

/// The generator polynomial, with its bits reversed.
const POLYNOMIAL: u32 = 0xEDB8_8320;

/// The remainder of each byte value.
static TABLE: [u32; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < table.len() {
        let (mut remainder, mut bit) = (byte as u32, 0);
        while bit < 8 {
            remainder = (remainder >> 1) ^ ((remainder & 1) * POLYNOMIAL);
            bit += 1;
        }
        table[byte] = remainder;
        byte += 1;
    }
    table
};

/// Computes a checksum that changes whenever any one byte of the input does.
pub fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc = (crc >> 8) ^ TABLE[(crc as u8 ^ *byte) as usize];
    }
    !crc
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_has_the_check_value_of_the_standard() {
        assert_eq!(super::crc32(b"123456789"), 0xCBF4_3926);
    }
}
