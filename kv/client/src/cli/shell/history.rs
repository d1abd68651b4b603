//! Shell history.

use std::path::PathBuf;

use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};

use super::helper::Completion;
use crate::cli::output::complain;

/// Maximum number of lines in the history.
const LINES_MAX: usize = 1000;

/// Creates a line editor with the history loaded.
pub(super) fn editor() -> rustyline::Result<Editor<Completion, FileHistory>> {
    let config = Config::builder()
        .max_history_size(LINES_MAX)?
        .history_ignore_space(true)
        .history_ignore_dups(true)?
        .completion_type(CompletionType::List)
        .build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(Completion));
    if let Some(file) = file() {
        // The file does not exist on first use.
        let _ = editor.load_history(&file);
    }
    Ok(editor)
}

/// Saves the history. A failure only prints a warning.
pub(super) fn save(editor: &mut Editor<Completion, FileHistory>) {
    let Some(file) = file() else { return };
    let folder = file.parent().map_or(Ok(()), std::fs::create_dir_all);
    let saved = folder.map_err(Into::into).and_then(|()| editor.append_history(&file));
    if let Err(error) = saved {
        complain(&format!("tinykv: cannot keep the history in {}: {error}", file.display()));
    }
}

/// Path of the history file; `None` without a state or home directory.
fn file() -> Option<PathBuf> {
    let path = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = path("XDG_STATE_HOME").or_else(|| Some(path("HOME")?.join(".local/state")))?;
    Some(state.join("tinykv/history"))
}
