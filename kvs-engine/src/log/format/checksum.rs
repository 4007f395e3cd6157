//! Computes the CRC-32C of a line. The library prepares each call for a long input, which takes most of the time for a
//! short line. So this module computes short lines itself, if the CPU has the instruction.

/// From this length on, in bytes, the library is faster, because it computes three parts at once.
#[cfg(target_arch = "x86_64")]
const LONG_BYTES: usize = 768;

#[inline]
pub(super) fn crc32c(bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "x86_64")]
    if bytes.len() < LONG_BYTES && is_x86_feature_detected!("sse4.2") {
        #[expect(unsafe_code, reason = "the function needs an instruction that not every CPU has")]
        // SAFETY: this CPU has SSE 4.2.
        return unsafe { of_short(bytes) };
    }
    crc32c::crc32c(bytes)
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "sse4.2")]
fn of_short(bytes: &[u8]) -> u32 {
    use std::arch::x86_64::{_mm_crc32_u8, _mm_crc32_u64};
    let (words, rest) = bytes.as_chunks();
    let of_words = words.iter().fold(u64::from(u32::MAX), |crc, word| _mm_crc32_u64(crc, u64::from_le_bytes(*word)));
    !rest.iter().fold(u32::try_from(of_words).expect("32 bits"), |crc, byte| _mm_crc32_u8(crc, *byte))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_length_has_the_checksum_of_the_library() {
        let bytes: Vec<u8> = (0..1000_u32).map(|number| (number * number).to_le_bytes()[1]).collect();
        for start in 0..=bytes.len() {
            assert_eq!(super::crc32c(&bytes[start..]), crc32c::crc32c(&bytes[start..]), "from byte {start}");
        }
    }
}
