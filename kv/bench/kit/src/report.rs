//! The report: a folder with the newest results of every suite, as one page, text tables, charts and JSON.

mod chart;
mod group;
mod page;
mod summary;
mod table;

use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::{Context, Result};

use crate::section::Section;
use group::Group;

/// The file that holds all sections.
const SECTIONS: &str = "report.json";

/// Puts a section into the report in a folder, and prints its tables.
///
/// # Errors
/// If a file cannot be read or written.
pub fn add(section: &Section, folder: &Path) -> Result<()> {
    let mut sections = read(folder)?;
    match sections.iter_mut().find(|it| it.name == section.name) {
        Some(earlier) => earlier.clone_from(section),
        None => sections.push(section.clone()),
    }
    save(folder, SECTIONS, &serde_json::to_string_pretty(&sections)?)?;
    let tables: Vec<String> = sections.iter().map(table::section).collect();
    save(folder, "tables.txt", &tables.join("\n\n"))?;
    for group in Group::all(section) {
        save(folder, &format!("{}.svg", group.of.slug), &chart::svg(&group))?;
    }
    save(folder, "index.html", &page::html(&sections))?;
    let mut stdout = std::io::stdout().lock();
    if !section.comparisons.is_empty() {
        writeln!(stdout, "\n{}", table::section(section))?;
    }
    Ok(writeln!(stdout, "charts and page: {}", folder.join("index.html").display())?)
}

/// Returns the sections of the report in a folder; none if there is no report.
///
/// # Errors
/// If the report cannot be read.
pub fn read(folder: &Path) -> Result<Vec<Section>> {
    let file = folder.join(SECTIONS);
    let unreadable = || format!("cannot read {}; remove it to start a new report", file.display());
    match std::fs::read_to_string(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        text => serde_json::from_str(&text.with_context(unreadable)?).with_context(unreadable),
    }
}

/// Writes a file of the report.
///
/// # Errors
/// If the folder or the file cannot be written.
pub fn save(folder: &Path, name: &str, text: &str) -> Result<()> {
    let file = folder.join(name);
    std::fs::create_dir_all(folder)
        .and_then(|()| std::fs::write(&file, text))
        .with_context(|| format!("cannot write {}", file.display()))
}
