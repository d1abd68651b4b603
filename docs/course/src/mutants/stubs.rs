//! Measures a stage's suite by mutating the solution of its stubs: `cargo course mutants --stubs 4b`.
//!
//! A mutant is a plausible wrong solution, so the suite of its own stage should fail. All mutants are woven into one
//! build, like the known bugs. A mutant that makes a test time out counts as caught, because a learner would not see
//! green either; the summary counts those separately.
//!
//! A survivor needs a new test, or an entry with the reason under `[survivors.STAGE]` in a `mutants.toml`. The run
//! fails on a survivor without an entry, and on an entry whose mutant is caught or no longer exists.

mod generate;
mod mutant;
#[cfg(test)]
mod tests;
mod viable;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use rayon::prelude::*;

use super::suite::{self, Verdict};
use super::{Lists, Options};
use crate::files::Files;
use crate::stages;
use crate::workspace::Metadata;
use mutant::{Mutant, hash};

/// The reasons why mutants of a stage survive, by their names.
type Reasons<'a> = BTreeMap<&'a str, &'a str>;

/// Tries the mutants of the stages that the options name; true if the survivors are exactly the listed ones.
pub(super) fn run(
    metadata: &Metadata,
    tree: &Files,
    lists: &Lists,
    options: &Options,
) -> Result<bool> {
    let mutants = mutants(tree, &options.stubs)?;
    let is_named = |mutant: &&Mutant| {
        let names = |it: &String| mutant.stage == *it || mutant.name.contains(it);
        options.names.is_empty() || options.names.iter().any(names)
    };
    // All stages are woven in even if few are tried, so that runs with different names share one build.
    let stages: BTreeSet<&str> = mutants.iter().filter(is_named).map(|it| &*it.stage).collect();
    ensure!(!stages.is_empty(), "no mutant has such a stage or name; `--list` shows them all");
    if options.list {
        mutants.iter().filter(is_named).for_each(|it| println!("{} {}", it.stage, describe(it)));
        return Ok(true);
    }
    let arguments = selection(metadata, tree, &stages, &options.package)?;
    let (programs, unviable) = viable::build(metadata, tree, &mutants, &arguments)?;
    let mut is_good = true;
    for stage in stages {
        let suites = programs.iter().filter(|it| it.name == format!("stage_{stage}"));
        let tests = suite::survey(suites, None)?;
        ensure!(tests.iter().all(|it| it.passes), "the suite of {stage} fails without a mutant");
        let all: Vec<&Mutant> = mutants.iter().filter(|it| it.stage == stage).collect();
        let viable: Vec<_> =
            all.iter().copied().filter(|it| !unviable.contains(&it.id())).collect();
        println!("{stage}: {} mutants, {} viable, {} tests", all.len(), viable.len(), tests.len());
        let chosen = viable.iter().copied().filter(is_named).collect();
        let chosen = sample(chosen, options.sample, options.seed);
        let tried = chosen.par_iter().map(|it| Ok((*it, suite::try_mutant(&it.id(), &tests)?)));
        let tried = tried.collect::<Result<Vec<_>>>()?;
        let listed = lists.all.iter().filter_map(|(_, list)| list.survivors.get(stage)).flatten();
        let reasons: Reasons<'_> = listed.map(|(name, reason)| (&**name, &**reason)).collect();
        let (lines, is_explained) = report(stage, &viable, &tried, &reasons);
        lines.iter().for_each(|line| println!("{line}"));
        is_good &= is_explained;
    }
    Ok(is_good)
}

/// Generates the mutants of some stages, and numbers those whose names repeat.
fn mutants(tree: &Files, stages: &[String]) -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for (file, regions) in stages::regions(tree)? {
        if regions.iter().any(|it| stages.contains(&it.stage)) {
            mutants.extend(generate::generate(file, std::str::from_utf8(&tree[file])?, &regions)?);
        }
    }
    mutants.retain(|it| stages.contains(&it.stage));
    for stage in stages {
        let has_code = mutants.iter().any(|it| it.stage == *stage);
        ensure!(has_code, "no stub belongs to a stage `{stage}`; see `cargo course stages`");
    }
    let mut counts = BTreeMap::new();
    for mutant in &mut mutants {
        let count = counts.entry((mutant.stage.clone(), mutant.name.clone())).or_insert(0);
        *count += 1;
        if *count > 1 {
            mutant.name.push_str(&format!(" #{count}"));
        }
    }
    Ok(mutants)
}

/// Returns the arguments with which cargo builds the suites of some stages: in all packages, or only in the named ones.
fn selection(
    metadata: &Metadata,
    tree: &Files,
    stages: &BTreeSet<&str>,
    only: &[String],
) -> Result<Vec<String>> {
    let mut arguments = BTreeSet::new();
    for stage in stages {
        let suite = format!("tests/stage_{stage}.rs");
        let packages = metadata.ours().filter(|it| only.is_empty() || only.contains(&it.name));
        let packages = packages.filter(|it| tree.contains_key(&metadata.folder(it).join(&suite)));
        let packages: Vec<String> = packages.map(|it| format!("--package={}", it.name)).collect();
        ensure!(!packages.is_empty(), "none of these packages has a suite for {stage}");
        arguments.extend(packages.into_iter().chain([format!("--test=stage_{stage}")]));
    }
    Ok(arguments.into_iter().collect())
}

/// Chooses `size` mutants, or all. The choice depends only on the seed and on each name, so most of a sample
/// survives an edit of the solution.
fn sample(mut mutants: Vec<&Mutant>, size: Option<usize>, seed: u64) -> Vec<&Mutant> {
    if let Some(size) = size {
        mutants.sort_by_key(|it| hash(seed, it.name.as_bytes()));
        mutants.truncate(size);
    }
    mutants.sort_by_key(|it| (&it.file, it.line));
    mutants
}

/// Returns the lines that report on a stage, and whether its survivors are exactly the listed ones.
fn report(
    stage: &str,
    viable: &[&Mutant],
    tried: &[(&Mutant, Verdict)],
    reasons: &Reasons<'_>,
) -> (Vec<String>, bool) {
    let mut lines = Vec::new();
    let (mut timed_out, mut listed, mut unlisted) = (0, 0, 0);
    let mut stale: BTreeSet<&str> =
        reasons.keys().copied().filter(|name| viable.iter().all(|it| it.name != *name)).collect();
    for (mutant, verdict) in tried {
        timed_out += usize::from(matches!(verdict, Verdict::Hung { .. }));
        match (verdict, reasons.get(&*mutant.name)) {
            (Verdict::Passed, Some(reason)) => {
                listed += 1;
                lines.push(format!("  listed   {} ({reason})", describe(mutant)));
            }
            (Verdict::Passed, None) => {
                unlisted += 1;
                lines.push(format!("  SURVIVES {}", describe(mutant)));
            }
            (_, Some(_)) => drop(stale.insert(&mutant.name)),
            (_, None) => {}
        }
    }
    lines.extend(stale.iter().map(|name| format!("  STALE    listed, but caught or gone: {name}")));
    let (count, caught) = (tried.len(), tried.len() - listed - unlisted);
    let permille = 1000 * caught / count.max(1);
    lines.push(format!(
        "{stage}: {caught} of {count} caught ({}.{} %), {timed_out} of them by a timeout; \
         survivors: {listed} listed, {unlisted} not listed",
        permille / 10,
        permille % 10
    ));
    (lines, unlisted == 0 && stale.is_empty())
}

fn describe(mutant: &Mutant) -> String {
    format!("{}:{}: {}", mutant.file.display(), mutant.line, mutant.name)
}
