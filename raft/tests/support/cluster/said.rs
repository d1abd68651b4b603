//! The messages sent before a test failed: as text, and as a picture with a line for each member.

use std::fmt::Write as _;

use raft::Message;

/// Messages that are shown: the last ones.
const SHOWN_MAX: usize = 40;

const ROW: usize = 22;
const COLUMN: usize = 220;
const LEFT: usize = 90;
const TOP: usize = 40;

/// A message, and whether it was lost on its way.
#[derive(Debug)]
pub(super) struct Said {
    pub(super) message: Message,
    pub(super) is_lost: bool,
}

/// Prints what was said last, and writes the picture. Called while a test panics.
#[expect(clippy::print_stdout, reason = "a failure shows how it came about")]
pub(super) fn report(said: &[Said]) {
    let shown = &said[said.len().saturating_sub(SHOWN_MAX)..];
    if shown.is_empty() {
        return;
    }
    println!("the last {} of {} messages:", shown.len(), said.len());
    for Said { message, is_lost } in shown {
        let Message { from, to, term, body } = message;
        let lost = if *is_lost { "  (lost)" } else { "" };
        println!("  {from} -> {to}  t{term} {body}{lost}");
    }
    let test = std::thread::current().name().unwrap_or("test").replace("::", "-");
    let file = testkit::output_folder().join(format!("{test}.svg"));
    if std::fs::write(&file, picture(shown)).is_ok() {
        println!("as a picture: {}", file.display());
    }
}

fn picture(shown: &[Said]) -> String {
    let last = shown.iter().flat_map(|it| [it.message.from.0, it.message.to.0]).max();
    let members = last.unwrap_or(1) as usize;
    let x = |id: u64| LEFT + (id as usize).saturating_sub(1) * COLUMN;
    let (width, height) = (2 * LEFT + (members - 1) * COLUMN, TOP + (shown.len() + 1) * ROW);
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' \
         font-family='sans-serif' font-size='12'>\n<rect width='100%' height='100%' fill='white'/>\n\
         <defs><marker id='tip' markerWidth='8' markerHeight='8' refX='7' refY='4' orient='auto'>\
         <path d='M0,0 L8,4 L0,8 z' fill='#1f6feb'/></marker></defs>\n"
    );
    for id in 1..=members as u64 {
        let x = x(id);
        let _ = writeln!(
            svg,
            "<text x='{x}' y='20' text-anchor='middle' font-weight='bold'>member {id}</text>\
             <line x1='{x}' y1='28' x2='{x}' y2='{height}' stroke='#bbb'/>"
        );
    }
    for (row, Said { message, is_lost }) in shown.iter().enumerate() {
        let (from, to, y) = (x(message.from.0), x(message.to.0), TOP + row * ROW + 10);
        let style = match is_lost {
            true => "stroke='#c33' stroke-dasharray='4 3'",
            false => "stroke='#1f6feb' marker-end='url(#tip)'",
        };
        let words = format!("t{} {}", message.term, message.body);
        let _ = writeln!(
            svg,
            "<line x1='{from}' y1='{y}' x2='{to}' y2='{y}' {style}/><text x='{}' y='{}' \
             text-anchor='middle' stroke='white' stroke-width='3' paint-order='stroke'>{words}</text>",
            (from + to) / 2,
            y - 3
        );
    }
    svg.push_str("</svg>\n");
    svg
}
