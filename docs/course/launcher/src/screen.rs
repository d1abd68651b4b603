//! Cuts the output of failing tests to about one screen.

/// Lines shown from the start of a long failure, and from its end.
const HEAD_LINES: usize = 24;
const TAIL_LINES: usize = 6;

/// Lines shown before the panic, which are the test's last output.
const CONTEXT_LINES: usize = 4;

/// Characters shown of a line.
const LINE_CHARS_MAX: usize = 240;

/// Further failures that get a line each.
const OTHERS_MAX: usize = 6;

/// The start of the panic message of a stub.
const STUB: &str = "not yet implemented: ";

/// Shortens the output of one test. Keeps the start of its panic, its end, and the seed that replays it.
pub fn excerpt(output: &str) -> String {
    let lines: Vec<&str> = output.trim().lines().collect();
    let panic = lines.iter().position(|line| line.contains("panicked at")).unwrap_or(0);
    let seed = lines.iter().position(|line| line.contains("SEED="));
    let start = panic.saturating_sub(CONTEXT_LINES);
    let is_shown = |at: usize| {
        lines.len() <= HEAD_LINES + TAIL_LINES
            || (start..start + HEAD_LINES).contains(&at)
            || at + TAIL_LINES >= lines.len()
            || Some(at) == seed
    };
    let (mut shown, mut skipped) = (Vec::new(), 0);
    for (at, line) in lines.iter().enumerate() {
        if !is_shown(at) {
            skipped += 1;
            continue;
        }
        if skipped > 0 {
            shown.push(format!("[{} lines left out]", std::mem::take(&mut skipped)));
        }
        shown.push(clip(line));
    }
    shown.join("\n")
}

/// Shortens the section `failures:` of a test program's output to an excerpt of one failure, and a line for each other.
///
/// A test that fails for a reason of its own comes before those that only reach a stub.
pub fn summary(section: &str) -> String {
    // The section ends with a list of the names, which were already printed as the tests ran.
    let outputs = section.rsplit_once("\nfailures:\n").map_or(section, |(outputs, _)| outputs);
    let failures = outputs.split("\n---- ").filter_map(|it| it.split_once(" stdout ----\n"));
    let mut failures: Vec<(&str, &str)> = failures.collect();
    failures.sort_by_key(|(name, output)| (output.contains(STUB), *name));
    let Some(((name, output), others)) = failures.split_first() else {
        return excerpt(section) + "\n";
    };
    let mut text = format!("---- {name} ----\n{}\n\n", excerpt(output));
    for (name, output) in others.iter().take(OTHERS_MAX) {
        text += &(clip(&format!("{name}: {}", reason(output))) + "\n");
    }
    if others.len() > OTHERS_MAX {
        text += &format!("[{} more failures]\n", others.len() - OTHERS_MAX);
    }
    text + "Add ARGS=name_of_a_test to run one test, or FULL=1 to see all output.\n"
}

/// Returns the first line of a test's panic message, or its last line if it returned an error.
fn reason(output: &str) -> &str {
    let stub = output.lines().find(|line| line.starts_with(STUB));
    let message = || output.lines().skip_while(|line| !line.contains("panicked at")).nth(1);
    stub.or_else(message).or_else(|| output.trim().lines().last()).unwrap_or_default()
}

fn clip(line: &str) -> String {
    match line.char_indices().nth(LINE_CHARS_MAX) {
        Some((end, _)) => format!("{} [{} more bytes]", &line[..end], line.len() - end),
        None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{excerpt, summary};

    #[test]
    fn a_short_failure_is_unchanged() {
        let output = "thread 'a' panicked at a.rs:1:1:\nassertion failed\n  left: 1\n right: 2";
        assert_eq!(excerpt(output), output);
    }

    #[test]
    fn a_long_failure_keeps_its_panic_its_seed_and_its_end() {
        let noise = "noise\n".repeat(500);
        let wide = "é".repeat(70_000);
        let output = format!("{noise}panicked at a.rs\n{wide}\n{noise}SEED=7 make\n{noise}the end");
        let shown = excerpt(&output);
        assert!(shown.starts_with("[496 lines left out]\n"), "{shown}");
        assert!(shown.contains("panicked at a.rs\né") && shown.contains("[139520 more bytes]"));
        assert!(shown.contains("\nSEED=7 make\n") && shown.ends_with("the end"), "{shown}");
        assert!(shown.lines().count() < 40 && shown.len() < 2_000, "{shown}");
    }

    #[test]
    fn a_real_failure_comes_before_the_stubs() {
        let stub =
            |n| format!("\n---- a{n} stdout ----\npanicked at\nnot yet implemented: 1a: f\n");
        let stubs: String = (0..9).map(stub).collect();
        let section =
            format!("{stubs}\n---- z stdout ----\nError: Io\n\nfailures:\n    a0\n    z\n");
        let shown = summary(&section);
        let start = "---- z ----\nError: Io\n\na0: not yet implemented: 1a: f\n";
        assert!(shown.starts_with(start) && shown.contains("[3 more failures]"), "{shown}");
    }
}
