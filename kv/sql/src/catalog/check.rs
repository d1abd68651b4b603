//! The names that MySQL gives the checks of a table.

use super::{Check, Name, Table};

impl Table {
    /// Adds a check. One without a name gets the first free number after `last`.
    pub(crate) fn add_check(&mut self, check: &Check, last: u32) {
        let mut names = (u64::from(last) + 1..).map(|it| format!("{}{it}", prefix(&self.name)));
        let generated = names.find(|name| !self.has_check(name)).filter(|_| check.name.is_empty());
        let name = generated.unwrap_or_else(|| check.name.clone());
        self.checks.push(Check { name, ..check.clone() });
    }

    /// Returns the greatest number in the generated names, or 0.
    pub(crate) fn last_check_number(&self) -> u32 {
        let prefix = prefix(&self.name);
        let numbers =
            self.checks.iter().filter_map(|it| it.name.strip_prefix(&prefix)?.parse().ok());
        numbers.max().unwrap_or(0)
    }

    /// Renames every check to `<table>_chk_<number>`, as `CREATE TABLE ... LIKE` does.
    pub(crate) fn number_checks(&mut self) {
        self.checks.sort_by(|a, b| a.name.cmp(&b.name));
        for (check, number) in self.checks.iter_mut().zip(1..) {
            check.name = format!("{}{number}", prefix(&self.name));
        }
    }

    /// Replaces the table's old name with its new one in the generated names of checks.
    pub(crate) fn rename_checks(&mut self, old: &Name) {
        for at in 0..self.checks.len() {
            let number = self.checks[at].name.strip_prefix(&prefix(old));
            let name = number.map(|it| format!("{}{it}", prefix(&self.name)));
            if let Some(name) = name.filter(|it| !self.has_check(it)) {
                self.checks[at].name = name;
            }
        }
    }

    fn has_check(&self, name: &str) -> bool {
        self.checks.iter().any(|it| it.name.eq_ignore_ascii_case(name))
    }
}

/// Returns the beginning of the generated names, which leaves room for a number within 64 characters.
fn prefix(table: &Name) -> String {
    format!("{:.50}_chk_", table.table)
}
