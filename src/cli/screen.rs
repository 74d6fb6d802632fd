//! Fits output into a terminal of a given size. If the output is too wide, this module wraps text,
//! truncates values and drops table columns. It does no I/O.

use super::out::sanitize_line;
use super::table::columns;

/// Moves the cursor to the upper left corner.
const HOME: &str = "\x1b[H";
/// Clears the rest of the line.
pub(super) const END_LINE: &str = "\x1b[K";
/// Clears the rest of the screen.
const END_SCREEN: &str = "\x1b[J";

/// Replaces a tab, whose width is unknown.
const TAB: &str = "    ";

/// Marks a line that was cut.
const CUT: &str = "...";

/// A part of the screen.
#[derive(Debug, Clone)]
pub(super) enum Part {
    /// Lines that are wrapped if too wide, so that no text is lost. Continuation rows are indented.
    Text {
        lines: Vec<String>,
        /// How far to indent the continuation rows of a wrapped line, in columns. Capped at half
        /// the terminal width.
        indent: usize,
    },
    /// Lines whose beginning matters most. If a line is too wide, its end is cut off.
    Values(Vec<String>),
    /// A table. If it is too wide, the `optional` columns are dropped. If it is still too wide,
    /// each row is truncated.
    Columns {
        /// The rows, starting with the header.
        rows: Vec<Vec<String>>,
        /// The headers of the optional columns, least important first. These columns may be dropped
        /// if the terminal is too narrow.
        optional: &'static [&'static str],
    },
}

impl Part {
    /// The rows, at most `width` columns wide.
    fn rows(&self, width: usize) -> Vec<String> {
        match self {
            Self::Text { lines, indent } => {
                let indent = (*indent).min(width / 2);
                lines
                    .iter()
                    .flat_map(|line| wrapped(line, width, indent))
                    .collect()
            }
            Self::Values(lines) => lines.iter().map(|line| cut(line, width)).collect(),
            Self::Columns { rows, optional } => {
                let lines = narrowed(rows.clone(), optional, width);
                lines.iter().map(|line| cut(line, width)).collect()
            }
        }
    }
}

/// Renders `parts` and `footer` as one screen of terminal output. To keep the terminal from
/// scrolling, omits any rows that do not fit.
pub(super) fn screen(parts: &[Part], footer: &str, (rows, width): (usize, usize)) -> String {
    let mut lines: Vec<String> = parts.iter().flat_map(|part| part.rows(width)).collect();
    // Reserve three rows at the bottom: an empty line, the footer, and the line with the cursor.
    let room = rows.saturating_sub(3).max(1);
    if lines.len() > room {
        let more = lines.len() - (room - 1);
        lines.truncate(room - 1);
        lines.push(format!("... {more} more lines; enlarge the terminal"));
    }
    let mut screen = HOME.to_owned();
    for line in lines.iter().map(String::as_str).chain(["", footer]) {
        // Clear the row before writing to it. A full-width line leaves the cursor on its last
        // character, so clearing afterwards would erase that character.
        screen.push_str(END_LINE);
        screen.extend(line.chars().take(width));
        screen.push('\n');
    }
    screen.push_str(END_SCREEN);
    screen
}

/// Formats a table to fit in `width` characters. Drops the `optional` columns one at a time, until
/// the table fits or no optional column is left.
fn narrowed(mut rows: Vec<Vec<String>>, optional: &[&str], width: usize) -> Vec<String> {
    let mut optional = optional.iter();
    loop {
        let lines = columns(&rows);
        if lines.iter().all(|line| line.chars().count() <= width) {
            return lines;
        }
        let Some(least) = optional.next() else {
            return lines;
        };
        let head = rows.first();
        if let Some(at) = head.and_then(|head| head.iter().position(|name| name == least)) {
            for row in rows.iter_mut().filter(|row| row.len() > at) {
                row.remove(at);
            }
        }
    }
}

/// Splits a line into characters, after expanding tabs and replacing control characters. Each
/// character is assumed to be one column wide.
fn chars(line: &str) -> Vec<char> {
    sanitize_line(&line.replace('\t', TAB)).chars().collect()
}

/// Truncates a line to `width` columns. A truncated line ends with the `CUT` marker.
fn cut(line: &str, width: usize) -> String {
    let chars = chars(line);
    if chars.len() <= width {
        return chars.into_iter().collect();
    }
    let kept = chars.iter().take(width.saturating_sub(CUT.len()));
    kept.copied().chain(CUT.chars()).take(width).collect()
}

/// The rows of a wrapped line.
fn wrapped(line: &str, width: usize, indent: usize) -> Vec<String> {
    let chars = chars(line);
    let (first, rest) = chars.split_at(chars.len().min(width.max(1)));
    let mut rows = vec![String::from_iter(first)];
    let blank = " ".repeat(indent);
    let further = rest.chunks((width - indent).max(1));
    rows.extend(further.map(|row| blank.chars().chain(row.iter().copied()).collect()));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(lines: &[&str], indent: usize) -> Part {
        let lines = lines.iter().map(|line| (*line).to_owned()).collect();
        Part::Text { lines, indent }
    }

    #[test]
    fn text_is_wrapped_and_truncated_to_terminal() {
        let table = text(&["one", "", "four and five", "six"], 0);
        let drawn = |rows, columns| {
            let screen = screen(std::slice::from_ref(&table), "foot", (rows, columns));
            let inner = screen.strip_prefix(HOME).unwrap();
            let inner = inner.strip_suffix(END_SCREEN).unwrap();
            inner.replace(END_LINE, "")
        };
        assert_eq!(drawn(7, 80), "one\n\nfour and five\nsix\n\nfoot\n");
        assert_eq!(drawn(8, 9), "one\n\nfour and \nfive\nsix\n\nfoot\n");
        assert_eq!(drawn(7, 9), "one\n\nfour and \n... 2 mor\n\nfoot\n");
        assert_eq!(drawn(0, 5), "... 6\n\nfoot\n");
    }

    #[test]
    fn wrapped_text_keeps_its_indent() {
        let why = text(&["  to do  start the others"], 9);
        assert_eq!(why.rows(18), ["  to do  start the", "          others"]);
        assert_eq!(
            why.rows(4),
            [
                "  to", "   d", "  o ", "   s", "  ta", "  rt", "   t", "  he", "   o", "  th",
                "  er", "  s"
            ]
        );
        for width in 0..3 {
            let rows = why.rows(width);
            assert_eq!(rows.concat().replace(' ', ""), "todostarttheothers");
        }
    }

    #[test]
    fn long_value_is_truncated_to_one_row() {
        let values = Part::Values(vec!["raft:".to_owned(), "\tterm = 1234".to_owned()]);
        assert_eq!(values.rows(80), ["raft:", "    term = 1234"]);
        assert_eq!(values.rows(15), ["raft:", "    term = 1234"]);
        assert_eq!(values.rows(14), ["raft:", "    term = ..."]);
        assert_eq!(values.rows(2), ["..", ".."]);
    }

    #[test]
    fn narrow_table_drops_columns_then_truncates() {
        let rows = [
            ["Node", "State", "DC", "Part"],
            ["web-1", "alive", "dc1", "all"],
        ];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec()).to_vec();
        let optional = &["Part", "DC"];
        let table = Part::Columns { rows, optional };
        let whole = ["Node   State  DC   Part", "web-1  alive  dc1  all"];
        assert_eq!(table.rows(23), whole);
        assert_eq!(table.rows(22), ["Node   State  DC", "web-1  alive  dc1"]);
        assert_eq!(table.rows(16), ["Node   State", "web-1  alive"]);
        assert_eq!(table.rows(11), ["Node   S...", "web-1  a..."]);
    }

    #[test]
    fn row_is_cleared_before_drawing() {
        let drawn = screen(&[text(&["full"], 0)], "foot", (24, 4));
        assert_eq!(drawn, "\x1b[H\x1b[Kfull\n\x1b[K\n\x1b[Kfoot\n\x1b[J");
    }
}
