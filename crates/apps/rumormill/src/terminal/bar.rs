//! The progress bar on standard error, which any thread may have to hide while it prints.

use std::io;

use console::Term;
use indicatif::{ProgressBar, ProgressDrawTarget, TermLike, WeakProgressBar};
use parking_lot::Mutex;

const REDRAWS_PER_SECOND: u8 = 20;

static CURRENT: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

/// Draws `bar` on standard error from now on.
pub(super) fn show(bar: &ProgressBar) {
    let terminal = Box::new(Terminal(Term::buffered_stderr()));
    bar.set_draw_target(ProgressDrawTarget::term_like_with_hz(terminal, REDRAWS_PER_SECOND));
    *CURRENT.lock() = Some(bar.downgrade());
}

/// Hides the bar while `print` runs. The bar erases itself by counting lines, so any other output would leave
/// a part of it behind.
pub(super) fn suspend(print: impl FnOnce()) {
    match current() {
        Some(bar) => bar.suspend(print),
        None => print(),
    }
}

/// Erases the bar before the process exits.
pub(super) fn erase() {
    if let Some(bar) = current() {
        bar.finish_and_clear();
    }
}

fn current() -> Option<ProgressBar> {
    CURRENT.lock().as_ref()?.upgrade()
}

/// Leaves the cursor at the start of the bar's last line. indicatif leaves it in the last column, where the echo
/// of a key such as Ctrl-C starts a line that it doesn't count.
#[derive(Debug)]
struct Terminal(Term);

impl TermLike for Terminal {
    fn flush(&self) -> io::Result<()> {
        self.0.write_str("\r")?;
        self.0.flush()
    }

    fn width(&self) -> u16 {
        self.0.width()
    }

    fn height(&self) -> u16 {
        self.0.height()
    }

    fn move_cursor_up(&self, lines: usize) -> io::Result<()> {
        self.0.move_cursor_up(lines)
    }

    fn move_cursor_down(&self, lines: usize) -> io::Result<()> {
        self.0.move_cursor_down(lines)
    }

    fn move_cursor_right(&self, columns: usize) -> io::Result<()> {
        self.0.move_cursor_right(columns)
    }

    fn move_cursor_left(&self, columns: usize) -> io::Result<()> {
        self.0.move_cursor_left(columns)
    }

    fn write_line(&self, line: &str) -> io::Result<()> {
        self.0.write_line(line)
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.0.write_str(text)
    }

    fn clear_line(&self) -> io::Result<()> {
        self.0.clear_line()
    }
}
