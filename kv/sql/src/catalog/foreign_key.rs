//! Definition of a foreign key: [`ForeignKey`].

use serde::{Deserialize, Serialize};

use super::{Name, quote_name};

/// A constraint of a child table: its rows refer to rows of a parent table. The parent is named, and need not exist,
/// since dumps create tables in any order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ForeignKey {
    pub(crate) name: String,
    /// The ids of the child's columns.
    pub(crate) columns: Vec<u32>,
    /// `None` means the database of the child, so that both can be restored under another name.
    pub(crate) parent_database: Option<String>,
    pub(crate) parent_table: String,
    pub(crate) parent_columns: Vec<String>,
    pub(crate) on_delete: Action,
    pub(crate) on_update: Action,
}

/// The fate of child rows when their parent row is deleted or its key changes. As in InnoDB, all but `Cascade` and
/// `SetNull` refuse the change at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Action {
    #[default]
    None,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

impl Action {
    pub(crate) const ALL: [Action; 5] =
        [Self::None, Self::Restrict, Self::Cascade, Self::SetNull, Self::SetDefault];

    pub(crate) fn name(self) -> &'static str {
        ["NO ACTION", "RESTRICT", "CASCADE", "SET NULL", "SET DEFAULT"][self as usize]
    }

    pub(crate) fn refuses(self) -> bool {
        !matches!(self, Action::Cascade | Action::SetNull)
    }
}

impl ForeignKey {
    /// Returns the name of the parent of a child.
    pub(crate) fn parent(&self, child: &Name) -> Name {
        let database = self.parent_database.as_ref().unwrap_or(&child.database).clone();
        Name { database, table: self.parent_table.clone() }
    }

    pub(crate) fn set_parent(&mut self, child: &Name, parent: Name) {
        self.parent_database = Some(parent.database).filter(|it| *it != child.database);
        self.parent_table = parent.table;
    }

    /// Whether an action assigns values to the child's columns.
    pub(crate) fn assigns(&self) -> bool {
        self.on_delete == Action::SetNull || !self.on_update.refuses()
    }

    /// Returns its clause in `CREATE TABLE`, given the names of the child's columns.
    pub(crate) fn clause<'a>(&self, columns: impl Iterator<Item = &'a str>) -> String {
        let own = columns.map(quote_name).collect::<Vec<_>>().join(", ");
        let theirs =
            self.parent_columns.iter().map(|it| quote_name(it)).collect::<Vec<_>>().join(", ");
        let parent =
            self.parent_database.iter().chain([&self.parent_table]).map(|it| quote_name(it));
        let (name, parent) = (quote_name(&self.name), parent.collect::<Vec<_>>().join("."));
        let mut clause =
            format!("CONSTRAINT {name} FOREIGN KEY ({own}) REFERENCES {parent} ({theirs})");
        for (event, action) in [("DELETE", self.on_delete), ("UPDATE", self.on_update)] {
            if action != Action::None {
                clause += &format!(" ON {event} {}", action.name());
            }
        }
        clause
    }
}
