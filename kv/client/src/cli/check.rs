//! `tinykv check`.

use std::path::PathBuf;
use std::process::ExitCode;

use engine::{Damage, Severity};
use serde_json::{Value, json};

use crate::cli::folder::{self, is_sound};
use crate::cli::output::Output;

/// Examines a data folder, which must not be in use
///
/// Reads everything and checks every CRC; changes nothing. Exit code 1 if stored data is damaged.
/// A write that a crash left unfinished (`tail`) and a damaged hint (`hint`) are told, but are no
/// loss: the next start mends them.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv check --path data
  tinykv check --path data --json")]
pub(crate) struct Check {
    /// The data folder of a store with the engine bitcask or lsm
    #[arg(long, visible_alias = "data-dir", value_name = "DIR")]
    path: PathBuf,
}

impl Check {
    pub(crate) fn run(self, mut out: Output) -> anyhow::Result<ExitCode> {
        let report = folder::check(&self.path)?;
        let sound = is_sound(&report.damage);
        if out.json {
            let mut object = json!({
                "path": self.path.display().to_string(),
                "sound": sound,
                "bytes": report.bytes,
                "last_seq": report.last_seq,
                "damage": damage_json(&report.damage),
            });
            report.files.iter().for_each(|&(kind, count)| object[kind] = count.into());
            out.json(&object)?;
        } else {
            damage_table(&mut out, &report.damage)?;
            let counts = report.files.iter().map(|(kind, count)| format!("{count} {kind}"));
            out.line(&format!(
                "{}: {}; {}, {} bytes, newest batch {}",
                self.path.display(),
                if sound { "no stored data is damaged" } else { "DAMAGED" },
                counts.collect::<Vec<_>>().join(", "),
                report.bytes,
                report.last_seq
            ))?;
            if !sound {
                out.line(&format!(
                    "Copy what is left with:  tinykv salvage --path {} --out NEW_DIR",
                    self.path.display()
                ))?;
            }
        }
        out.flush()?;
        Ok(if sound { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Prints the damaged places, if there are any.
pub(crate) fn damage_table(out: &mut Output, damage: &[Damage]) -> std::io::Result<()> {
    if damage.is_empty() {
        return Ok(());
    }
    let name = |place: &Damage| place.file.display().to_string();
    let width = damage.iter().map(|place| name(place).len()).max().unwrap_or(0).max(4);
    out.line(&format!("{:<6} {:<width$} {:>12}  reason", "what", "file", "offset"))?;
    for place in damage {
        let (what, file) = (severity(place.severity), name(place));
        let Damage { offset, reason, .. } = place;
        out.line(&format!("{what:<6} {file:<width$} {offset:>12}  {reason}"))?;
    }
    Ok(())
}

/// The damaged places, for programs.
pub(crate) fn damage_json(damage: &[Damage]) -> Value {
    damage
        .iter()
        .map(|place| {
            json!({
                "what": severity(place.severity),
                "file": place.file.display().to_string(),
                "offset": place.offset,
                "reason": place.reason,
            })
        })
        .collect()
}

/// Returns the label for a kind of damage.
fn severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Data => "data",
        Severity::Tail => "tail",
        Severity::Hint => "hint",
    }
}
