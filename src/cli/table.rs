//! Tables in the format of Consul's commands: left-aligned columns with two spaces between them.

use quorate_base::types::join_with;

use super::out::sanitize_line;

/// Formats rows as a table, one line per row. Widths are in characters.
pub(super) fn columns(rows: &[Vec<String>]) -> Vec<String> {
    let printed = |row: &Vec<String>| row.iter().map(|cell| sanitize_line(cell)).collect();
    let rows: Vec<Vec<String>> = rows.iter().map(printed).collect();
    let count = rows.iter().map(Vec::len).max().unwrap_or(0);
    let widths: Vec<usize> = (0..count).map(|column| width(&rows, column)).collect();
    rows.iter().map(|row| line(row, &widths)).collect()
}

/// Like [`columns`], below a row of headings.
pub(super) fn with_head<const N: usize>(
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> Vec<String> {
    let all = std::iter::once(head.map(str::to_owned)).chain(rows);
    columns(&all.map(Vec::from).collect::<Vec<_>>())
}

/// The width of a column's widest cell.
pub(super) fn width(rows: &[Vec<String>], column: usize) -> usize {
    let cells = rows.iter().filter_map(|row| row.get(column));
    cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
}

fn line(row: &[String], widths: &[usize]) -> String {
    let Some((last, cells)) = row.split_last() else {
        return String::new();
    };
    let padded = cells
        .iter()
        .zip(widths)
        .map(|(cell, width)| format!("{cell:<width$}  "));
    join_with(padded, "") + last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_align_with_unicode() {
        let rows = [
            vec!["Node", "State"],
            vec!["zürich-1", "alive"],
            vec!["b", "left"],
        ];
        let rows = rows.map(|row| row.into_iter().map(str::to_owned).collect());
        let lines = ["Node      State", "zürich-1  alive", "b         left"];
        assert_eq!(columns(&rows), lines);
        assert_eq!(columns(&[]), Vec::<String>::new());
    }

    #[test]
    fn cells_are_sanitised() {
        let forged = ["a\nb  alive", "\x1b[2J"].map(str::to_owned).to_vec();
        assert_eq!(columns(&[forged]), ["a\u{fffd}b  alive  \u{fffd}[2J"]);
    }
}
