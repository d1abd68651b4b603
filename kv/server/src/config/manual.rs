//! Flags that print the man page or the shell completions of a server.

use clap::Command;
use clap_complete::Shell;

/// Flags that print documentation instead of running a server.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Manual {
    /// Prints the man page, and exits.
    #[arg(long)]
    print_man: bool,

    /// Prints the completions for a shell, and exits.
    #[arg(long, value_name = "SHELL", conflicts_with = "print_man")]
    print_completions: Option<Shell>,
}

impl Manual {
    /// Returns the requested text about a command line, if any.
    pub(super) fn text(&self, mut command: Command) -> Option<String> {
        let (name, mut text) = (command.get_name().to_owned(), Vec::new());
        match self.print_completions {
            Some(shell) => clap_complete::generate(shell, &mut command, name, &mut text),
            None if self.print_man => {
                clap_mangen::Man::new(command)
                    .render(&mut text)
                    .expect("writing to memory does not fail");
            }
            None => return None,
        }
        Some(String::from_utf8_lossy_owned(text))
    }
}
