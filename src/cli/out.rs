//! The output of all commands.

use std::fmt;
use std::io::{self, IsTerminal, Write};

use quorate_discovery::is_plain;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::tcgetwinsize;

/// Standard output and standard error, or replacements in tests.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Out {
    stdout: Box<dyn Write + Send>,
    stderr: Box<dyn Write + Send>,
    is_broken: bool,
    /// Checks whether standard output has lost its reader, as when `head` exits in a pipeline.
    is_abandoned: fn() -> bool,
    /// Whether standard output is a terminal.
    is_terminal: bool,
    is_stderr_terminal: bool,
    /// See [`Self::print_rest_on_stderr`].
    is_stdout_finished: bool,
    last_note: String,
}

impl Out {
    /// Prints to two writers.
    pub fn new(stdout: impl Write + Send + 'static, stderr: impl Write + Send + 'static) -> Self {
        Self {
            stdout: Box::new(stdout),
            stderr: Box::new(stderr),
            is_broken: false,
            is_abandoned: || false,
            is_terminal: false,
            is_stderr_terminal: false,
            is_stdout_finished: false,
            last_note: String::new(),
        }
    }

    /// Creates an `Out` that writes to the real standard output and standard error. With
    /// `TERM=dumb`, neither stream is treated as a terminal.
    pub fn of_process() -> Self {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        Self {
            is_abandoned: has_no_reader,
            is_terminal: io::stdout().is_terminal() && !is_dumb,
            is_stderr_terminal: io::stderr().is_terminal() && !is_dumb,
            ..Self::new(io::stdout(), io::stderr())
        }
    }

    /// Whether standard output is a terminal.
    pub(super) const fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Returns the terminal size as `(rows, columns)`, or `(24, 80)` if the size is unknown.
    pub(super) fn size(&self) -> (usize, usize) {
        let size = self.is_terminal.then(|| tcgetwinsize(io::stdout()));
        match size {
            Some(Ok(size)) if size.ws_row > 0 && size.ws_col > 0 => {
                (usize::from(size.ws_row), usize::from(size.ws_col))
            }
            _ => (24, 80),
        }
    }

    /// Whether standard error is a terminal.
    pub(super) const fn is_stderr_terminal(&self) -> bool {
        self.is_stderr_terminal
    }

    /// Whether standard output is unusable, because a write failed or the reader closed the pipe.
    ///
    /// This polls the pipe instead of relying on write errors. An idle `-watch` writes nothing, so
    /// it would never notice that its reader has exited.
    pub(super) fn is_broken(&mut self) -> bool {
        self.is_broken |= (self.is_abandoned)();
        self.is_broken
    }

    /// Prints a progress message on standard error, with no trailing newline. Ignores write errors.
    pub(super) fn status(&mut self, text: &str) {
        let shown = self.stderr.write_all(text.as_bytes());
        drop(shown.and_then(|()| self.stderr.flush()));
    }

    /// Writes buffered output.
    pub(super) fn flush(&mut self) {
        self.is_broken |= self.stdout.flush().is_err();
    }

    /// Prints a line on standard output. Terminal control characters are replaced, because parts of
    /// the line may come from other agents.
    pub fn line(&mut self, line: impl AsRef<str>) {
        self.raw_line(sanitize(line.as_ref()));
    }

    pub(super) fn lines(&mut self, lines: Vec<String>) {
        for line in lines {
            self.line(line);
        }
    }

    /// Prints bytes and a newline on standard output. Terminal control characters are passed
    /// through unchanged.
    pub(super) fn raw_line(&mut self, bytes: impl AsRef<[u8]>) {
        self.raw(bytes);
        self.raw("\n");
    }

    /// Prints bytes on standard output unchanged, including any terminal control characters.
    pub fn raw(&mut self, bytes: impl AsRef<[u8]>) {
        let stream = if self.is_stdout_finished {
            &mut self.stderr
        } else {
            &mut self.stdout
        };
        self.is_broken |= stream.write_all(bytes.as_ref()).is_err();
    }

    /// Sends all further lines to standard error, so that a pipe gets only what was printed so far.
    pub(super) fn print_rest_on_stderr(&mut self) {
        self.flush();
        self.is_stdout_finished = true;
    }

    /// Prints a line on standard error, replacing control characters as [`Out::line`] does. Write
    /// errors are ignored, because there is nowhere left to report them.
    pub fn problem(&mut self, line: impl fmt::Display) {
        let line = sanitize(&quorate_base::types::hide_secrets(&line.to_string()));
        drop(writeln!(self.stderr, "{line}"));
    }

    /// Prints a note on standard error, unless it repeats the last one.
    pub(super) fn note_once(&mut self, note: String) {
        if note != self.last_note {
            self.problem(&note);
            self.last_note = note;
        }
    }

    /// Writes buffered output. Returns false if some of the result could not be printed, for
    /// example because the reader of a pipe is gone.
    pub(super) fn finish(&mut self) -> bool {
        self.flush();
        !self.is_broken
    }
}

impl fmt::Debug for Out {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Out")
            .field("is_broken", &self.is_broken)
            .finish_non_exhaustive()
    }
}

/// Returns whether standard output is a pipe or socket that its reader has closed.
fn has_no_reader() -> bool {
    let stdout = io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::empty())];
    let seen = poll(&mut polled, Some(&Timespec::default()));
    let gone = PollFlags::ERR | PollFlags::HUP;
    seen.is_ok() && polled.iter().any(|one| one.revents().intersects(gone))
}

/// Replaces terminal control characters with U+FFFD. Newlines and tabs are kept.
pub(super) fn sanitize(text: &str) -> String {
    text.replace(|c| !is_plain(c) && c != '\n' && c != '\t', "\u{fffd}")
}

/// Like [`sanitize`], and also replaces line ends.
pub(super) fn sanitize_line(text: &str) -> String {
    text.replace(|c| !is_plain(c), "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_sanitised() {
        let word = "a\x1b[2J\tb\n\u{9b}c\u{202e}d";
        assert_eq!(sanitize(word), "a\u{fffd}[2J\tb\n\u{fffd}c\u{fffd}d");
        assert_eq!(
            sanitize_line(word),
            "a\u{fffd}[2J\u{fffd}b\u{fffd}\u{fffd}c\u{fffd}d"
        );
    }
}
