//! Statements on tables with a foreign key and a unique key. They check their own results, so the history has no steps of theirs.
//!
//! The parents 0 and 1 stay, and swap their names. The parents 2 and 3 come and go with their children.

use futures_util::future::join;
use sql::Kind;

use super::{Connection, SqlProgram};

/// Statements that any number of clients may run, also after one has died among them.
const SET_UP: [&str; 3] = [
    "CREATE TABLE IF NOT EXISTS parents (id INT PRIMARY KEY, name INT UNIQUE, note INT)",
    "CREATE TABLE IF NOT EXISTS children (id INT AUTO_INCREMENT PRIMARY KEY, parent INT, \
     FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE)",
    "INSERT IGNORE INTO parents (id, name) VALUES (0, 0), (1, 1)",
];

const ORPHANS: &str = "SELECT * FROM children WHERE parent NOT IN (SELECT id FROM parents)";

/// A new table with a foreign key is read only until its creator has finished, and a write would wait for that in real time. This
/// change waits in the world's time, or finishes the work of a dead creator, and then fails.
const TAKE_OVER: &str = "DROP INDEX absent ON children";

const RENAME: &str = "UPDATE parents SET name";

/// Whether a statement of this module handles an error that no fault explains by itself.
pub(super) fn may_fail_with(statement: &str, kind: Kind) -> bool {
    match kind {
        // The index does not exist, and another server may finish the table first.
        Kind::CannotDrop | Kind::TableRebuilt => statement == TAKE_OVER,
        Kind::DuplicateEntry => statement.starts_with(RENAME),
        _ => false,
    }
}

/// Creates the tables, unless they exist.
pub(super) async fn set_up(connection: &mut Connection) -> sql::Result<()> {
    for statement in SET_UP {
        connection.query(statement).await?;
    }
    match connection.query(TAKE_OVER).await {
        Err(error) if error.kind == Kind::CannotDrop => Ok(()),
        other => other.map(drop),
    }
}

impl SqlProgram {
    /// Runs one transaction on these tables.
    pub(super) async fn tend_family(&mut self) -> sql::Result<()> {
        let id = 2 + self.random(2);
        match self.random(8) {
            0..4 => self.add_children(id).await?,
            4 | 5 => self.remove_parent(id).await?,
            6 => self.count_under_lock(id).await?,
            _ => self.swap_names().await?,
        }
        self.check_families().await
    }

    pub(super) async fn check_families(&mut self) -> sql::Result<()> {
        let orphans = self.connection.query(ORPHANS).await?;
        assert!(orphans.is_empty(), "children have no parent: {orphans:?}");
        Ok(())
    }

    async fn add_children(&mut self, id: u64) -> sql::Result<()> {
        self.begin_either().await?;
        if self.random(2) == 0 {
            self.connection
                .query(&format!("INSERT IGNORE INTO parents (id) VALUES ({id})"))
                .await?;
        }
        for _ in 0..=self.random(2) {
            self.connection
                .query(&format!("INSERT IGNORE INTO children (parent) VALUES ({id})"))
                .await?;
            self.hold_locks().await;
        }
        self.connection.query("COMMIT").await.map(drop)
    }

    async fn remove_parent(&mut self, id: u64) -> sql::Result<()> {
        if self.random(2) == 0 {
            self.begin_either().await?;
        }
        self.connection.query(&format!("DELETE FROM parents WHERE id = {id}")).await?;
        self.hold_locks().await;
        self.connection.query("COMMIT").await.map(drop)
    }

    /// Checks that a locked parent gets no new children.
    async fn count_under_lock(&mut self, id: u64) -> sql::Result<()> {
        self.connection.query("BEGIN PESSIMISTIC").await?;
        let parent = format!("SELECT id FROM parents WHERE id = {id} FOR UPDATE");
        self.connection.query(&parent).await?;
        let children = format!("SELECT id FROM children WHERE parent = {id} FOR UPDATE");
        let before = self.connection.query(&children).await?;
        self.hold_locks().await;
        let after = self.connection.query(&children).await?;
        // Only the commit proves that no lock was lost.
        self.connection.query("COMMIT").await?;
        assert_eq!(before, after, "the children of a locked parent have changed");
        Ok(())
    }

    /// Swaps the names, while another session checks that each of them always has one row.
    async fn swap_names(&mut self) -> sql::Result<()> {
        let mut witness = self.another_session().await?;
        self.begin_either().await?;
        for (old, new) in [(0, 2), (1, 0), (2, 1)] {
            let rename = format!("{RENAME} = {new} WHERE name = {old}");
            match self.connection.query(&rename).await {
                // Another swap has come between two statements, which is possible only if a lock was lost.
                Err(error) if error.kind == Kind::DuplicateEntry => {
                    self.connection.query("COMMIT").await?;
                    panic!("a transaction commits after `{rename}` has found a duplicate");
                }
                renamed => drop(renamed?),
            }
        }
        let look_up = async {
            for name in [0, 1, 0, 1] {
                let query = format!("SELECT * FROM parents WHERE name = {name}");
                let rows = witness.connection.query(&query).await?;
                assert_eq!(rows.len(), 1, "`{query}` returns {rows:?}");
            }
            Ok(())
        };
        let (committed, found) = join(self.connection.query("COMMIT"), look_up).await;
        committed.and(found)
    }
}
