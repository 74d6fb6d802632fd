//! Decides whether an unreadable record is what a power loss leaves behind.
//!
//! Of the bytes that were appended after the last sync, a file may keep any length, and any of
//! their sectors may read as zeros. Valid records may therefore follow a torn one. A power loss
//! never leaves other bytes, so a record that no such zeros explain is damaged.

use std::ops::Range;

/// The smallest unit that a disk writes, in bytes. Larger sectors and pages are multiples of it.
const SECTOR: usize = 512;

/// Every record begins with this many zeros, so they say nothing about a lost sector.
const LEADING_ZEROS: usize = 3;

/// Whether a lost sector explains why a record of `file` is unreadable. `read` is the part of the
/// file that was decoded, from the start of the record to the point of failure.
pub(super) fn has_lost_sector(file: &[u8], read: Range<usize>) -> bool {
    let rest = file.get(read.start..).unwrap_or_default();
    let mut start = read.start;
    for run in rest.chunk_by(|a, b| (*a == 0) == (*b == 0)) {
        if start >= read.end {
            break;
        }
        let end = start + run.len();
        // The sector in which the record begins keeps the earlier records.
        let is_rest_of_sector = start == read.start
            && run.len() > LEADING_ZEROS
            && end >= (start + 1).next_multiple_of(SECTOR);
        let is_lost = run.len() >= SECTOR || end == file.len() || is_rest_of_sector;
        if is_lost && run.first() == Some(&0) {
            return true;
        }
        start = end;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_zeros_that_a_lost_sector_leaves_count() {
        let rows = [
            (512..1024, 500..600, true),
            (512..1023, 500..600, false),
            (512..1024, 400..512, false),
            (500..512, 500..600, true),
            (501..512, 500..600, false),
            (509..512, 509..600, false),
            (1990..2000, 1900..2000, true),
            (1990..2000, 1900..1990, false),
        ];
        for (zeros, read, is_lost) in rows {
            let mut file = [7; 2000];
            file[zeros.clone()].fill(0);
            let found = has_lost_sector(&file, read.clone());
            assert_eq!(found, is_lost, "{zeros:?} in {read:?}");
        }
    }
}
