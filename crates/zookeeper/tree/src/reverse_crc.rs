//! Runs CRC-32 backwards, to recover the value that the CRC had before the last bytes were added.
//!
//! Each step shifts the register by one byte and adds a table entry. No two entries have the same
//! high byte, so the register's value after a step shows which entry was added. Source: ISO 3309.

/// Given the CRC-32 (`crc`) of some data followed by `bytes`, returns the CRC-32 of that data
/// alone.
pub(crate) fn unwind_crc32(crc: u32, bytes: &[u8]) -> u32 {
    let mut register = !crc;
    for byte in bytes.iter().rev() {
        let index = INDEX_BY_HIGH_BYTE[(register >> 24) as usize];
        register = (register ^ TABLE[index as usize]) << 8 | u32::from(index ^ byte);
    }
    !register
}

/// The polynomial in reflected form, for a register that takes the low bits first.
const POLYNOMIAL: u32 = 0xedb8_8320;

const TABLE: [u32; 256] = {
    let mut table = [0; 256];
    let mut index = 0;
    while index < 256 {
        let (mut entry, mut bits) = (index as u32, 8);
        while bits > 0 {
            entry = if entry & 1 == 1 { entry >> 1 ^ POLYNOMIAL } else { entry >> 1 };
            bits -= 1;
        }
        table[index] = entry;
        index += 1;
    }
    table
};

/// Maps the high byte of a table entry to its index.
const INDEX_BY_HIGH_BYTE: [u8; 256] = {
    let mut indexes = [0; 256];
    let mut index = 0;
    while index < 256 {
        indexes[(TABLE[index] >> 24) as usize] = index as u8;
        index += 1;
    }
    indexes
};

#[cfg(test)]
mod tests {
    use super::unwind_crc32;

    #[test]
    fn recovers_the_crc_of_every_prefix() {
        let bytes: Vec<u8> = (0..=255).chain([0, 0, 255, 255]).collect();
        let whole = crc32fast::hash(&bytes);
        for at in 0..=bytes.len() {
            assert_eq!(unwind_crc32(whole, &bytes[at..]), crc32fast::hash(&bytes[..at]), "{at}");
        }
    }
}
