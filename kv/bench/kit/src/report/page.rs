//! The page that shows all sections, with their charts inside: one file that can be sent.

use std::fmt::Write;

use super::chart::{escape, svg};
use super::group::Group;
use super::summary;
use crate::section::Section;

const HEAD: &str = r#"<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><title>tinykv benchmarks</title>
<style>body{font-family:sans-serif;max-width:900px;margin:2em auto;padding:0 1em;line-height:1.45}
svg{width:100%;height:auto;border:1px solid #ddd} section{margin-top:2em} h2{margin-top:2em;border-bottom:1px solid #ddd}
section p{margin:.4em 0} table{border-collapse:collapse;width:100%;font-size:.9em} pre{overflow-x:auto}
td+td{text-align:center;width:11%;border:1px solid #fff}</style>
</head><body><h1>tinykv benchmarks</h1>
<p>A figure is the median of its rounds. A bar starts at zero; one with a gap is cut, and its figure says how long it is.
Raised digits mark systems that lack a guarantee, which is stated below the bars. A single round on a busy machine shows
only differences of a factor.</p>
"#;

pub(super) fn html(sections: &[Section]) -> String {
    let mut out = format!("{HEAD}<ul>");
    for (place, section) in sections.iter().enumerate() {
        let _ =
            write!(out, r##"<li><a href="#suite-{place}">{}</a></li>"##, escape(&section.title));
    }
    out.push_str("</ul>\n");
    for (place, section) in sections.iter().enumerate() {
        let _ = write!(out, r#"<h2 id="suite-{place}">{}</h2>"#, escape(&section.title));
        out.push_str(&body(section));
    }
    out + "</body></html>\n"
}

fn body(section: &Section) -> String {
    let groups = Group::all(section);
    let mut out = format!("<p>{}. {}.</p>", escape(&section.setting), escape(&section.machine));
    out.push_str(&summary::html(section, &groups));
    for standing in summary::standings(section, &groups) {
        let sentence = escape(&standing.sentence);
        let _ = if standing.behind.is_empty() {
            writeln!(out, "<p>{sentence}</p>")
        } else {
            let rows = escape(&standing.behind.join("\n"));
            writeln!(out, "<details><summary>{sentence}</summary><pre>{rows}</pre></details>")
        };
    }
    for paragraph in &section.method {
        let _ = writeln!(out, "<p>{}</p>", escape(paragraph));
    }
    for group in &groups {
        let (slug, explained) = (&group.of.slug, escape(&group.of.explanation));
        let _ = writeln!(out, r#"<section id="{slug}"><p>{explained}</p>{}</section>"#, svg(group));
    }
    if !section.output.is_empty() {
        let (open, output) =
            (if groups.is_empty() { " open" } else { "" }, escape(&section.output));
        let _ =
            writeln!(out, "<details{open}><summary>Output</summary><pre>{output}</pre></details>");
    }
    out
}
