//! Progress of a long command on stderr, with its total and an estimate.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Returns a bar that counts `unit`. It is drawn only on a terminal, and disappears when it is dropped.
pub(crate) fn bar(total: Option<u64>, unit: &'static str) -> ProgressBar {
    let (bar, template) = match total {
        Some(total) => (
            ProgressBar::new(total),
            "{elapsed} [{bar:30}] {human_pos} of {human_len} {msg}, about {eta} left",
        ),
        None => (ProgressBar::no_length(), "{elapsed} {human_pos} {msg}"),
    };
    let style = ProgressStyle::with_template(template).expect("a valid template");
    bar.with_style(style.progress_chars("=> "))
        .with_message(unit)
        .with_finish(ProgressFinish::AndClear)
}
