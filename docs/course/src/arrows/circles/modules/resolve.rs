//! Tracing a name to the module that defines it.
//!
//! A name re-exported by `use` or `pub use` is traced to its definition, so the re-exporting module is not a
//! dependency. Nor is a path to a module; only the names taken from it count.

use std::collections::BTreeSet;

use super::Modules;

/// The target of a path.
enum Target {
    Module(usize),
    Item { module: usize, name: String },
}

/// The names that are being traced, each with its module: imports can name each other in a loop.
type Seen = BTreeSet<(usize, String)>;

impl Modules {
    /// Finds the module that defines what a path names inside `module`, and the name it has there.
    /// `None` if that is outside the crate, local to a function, or a module.
    pub(super) fn resolve(&self, module: usize, path: &[String]) -> Option<(usize, String)> {
        match self.follow(module, path, &mut Seen::new())? {
            Target::Item { module, name } => Some((module, name)),
            Target::Module(_) => None,
        }
    }

    /// Follows a path from the module in which it stands.
    fn follow(&self, from: usize, path: &[String], seen: &mut Seen) -> Option<Target> {
        let mut module = from;
        let mut rest = path;
        while let [first, others @ ..] = rest {
            match first.as_str() {
                "crate" => module = 0,
                "super" => module = self.modules[module].parent,
                "self" => {}
                _ => break,
            }
            rest = others;
        }
        let found = self.look_up(module, rest, seen);
        // A macro at the level of items may define any name.
        let explicit = rest.len() < path.len();
        found.or_else(|| explicit.then(|| self.by_macro(module, rest)).flatten())
    }

    /// Resolves a path whose first segment is a name in `module`.
    fn look_up(&self, module: usize, path: &[String], seen: &mut Seen) -> Option<Target> {
        let [name, rest @ ..] = path else { return Some(Target::Module(module)) };
        let here = &self.modules[module];
        let child = here.children.get(name).copied();
        if let (Some(child), [_, ..]) = (child, rest) {
            return self.look_up(child, rest, seen).or_else(|| self.by_macro(child, rest));
        }
        if here.content.items.contains(name) {
            return Some(Target::Item { module, name: name.clone() });
        }
        if !seen.insert((module, name.clone())) {
            return None;
        }
        for import in here.content.imports.get(name).into_iter().flatten() {
            let whole = [import, rest].concat();
            if let Some(found) = self.follow(module, &whole, seen) {
                return Some(found);
            }
        }
        if let Some(child) = child {
            return Some(Target::Module(child));
        }
        here.content.globs.iter().find_map(|glob| match self.follow(module, glob, seen)? {
            Target::Module(other) => self.look_up(other, path, seen),
            Target::Item { .. } => None,
        })
    }

    /// A name that no item of a module defines, so that a macro there must.
    fn by_macro(&self, module: usize, path: &[String]) -> Option<Target> {
        let name = path.first()?.clone();
        self.modules[module].content.has_macros.then_some(Target::Item { module, name })
    }
}
