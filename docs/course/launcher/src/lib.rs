//! What the launcher shares with the course tool: the place of the prebuilt tool, and failures cut to a screen.

mod screen;

pub use screen::{excerpt, summary};

/// The file of a learner's tree that identifies the source of its course tool.
pub const TOOL_ID: &str = "docs/course/tool.id";

/// The folder of a learner's tree with the prebuilt course tool, which is named by its id.
pub const TOOL_FOLDER: &str = "target/course-tool";
