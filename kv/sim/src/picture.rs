//! Visualizations of a run: the client history as HTML, and the message sequence as SVG and text.

mod history;
mod sequence;
mod text;

pub use history::history_html;
pub use sequence::sequence_svg;
pub use text::sequence_text;

/// Escapes text for HTML or SVG.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
