//! Writes a failure bundle to a folder of its own.

use std::fs;
use std::io;
use std::path::Path;

use tinykv_sim::bundle::bundle;
use tinykv_sim::outcome::Failure;
use tinykv_sim::scenario::Scenario;
use tinykv_sim::store::Store;

use crate::Arguments;

/// Writes the failure bundle of a scenario and returns its path.
pub(crate) fn write(
    arguments: &Arguments,
    scenario: &Scenario,
    failure: &Failure,
) -> io::Result<String> {
    let folder = Path::new(&arguments.out).join(format!("seed-{}", scenario.seed));
    fs::create_dir_all(&folder)?;
    for (name, content) in bundle::<Store>(scenario, failure)? {
        fs::write(folder.join(name), content)?;
    }
    Ok(folder.display().to_string())
}
