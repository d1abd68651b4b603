//! Inserts into a table with `AUTO_INCREMENT` and a unique key. They check their own results, so the history has no steps of theirs.
//!
//! An explicit id is the next multiple of [`STRIDE`], which no server has reserved. So all later ids must be greater.

use sql::Kind;

use super::{SqlProgram, text};

pub(super) const SET_UP: &str =
    "CREATE TABLE IF NOT EXISTS tickets (id BIGINT AUTO_INCREMENT PRIMARY KEY, name BIGINT UNIQUE)";

/// More than all servers of a run reserve.
const STRIDE: u64 = 100_000_000;

const REPEAT: &str = "INSERT INTO tickets (id, name) VALUES";

/// Whether a statement of this module expects an error that no fault explains.
pub(super) fn may_fail_with(statement: &str, kind: Kind) -> bool {
    kind == Kind::DuplicateEntry && statement.starts_with(REPEAT)
}

impl SqlProgram {
    /// Inserts a row. Now and then it gives an id explicitly, or tries one of the row's keys again.
    pub(super) async fn issue_ticket(&mut self) -> sql::Result<()> {
        let given =
            self.number_of("SELECT IFNULL(MAX(id), 0) FROM tickets").await? / STRIDE * STRIDE;
        if self.random(6) == 0 {
            let give = format!("INSERT IGNORE INTO tickets (id) VALUES ({})", given + STRIDE);
            return self.connection.query(&give).await.map(drop);
        }
        if self.random(4) == 0 {
            self.begin_either().await?;
        }
        let name = self.number;
        self.connection.query(&format!("INSERT INTO tickets (name) VALUES ({name})")).await?;
        self.connection.query("COMMIT").await?;
        let id = self.number_of("SELECT LAST_INSERT_ID()").await?;
        assert!(id > given, "id {id} is generated after {given} was given");
        let repeat = match self.random(8) {
            0 => format!("{REPEAT} ({id}, NULL)"),
            1 => format!("{REPEAT} (NULL, {name})"),
            _ => return Ok(()),
        };
        match self.connection.query(&repeat).await {
            Ok(_) => panic!("`{repeat}` inserts a duplicate"),
            Err(error) if error.kind == Kind::DuplicateEntry => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn number_of(&mut self, query: &str) -> sql::Result<u64> {
        let rows = self.connection.query(query).await?;
        Ok(text(&rows[0][0]).parse().expect("it is a number"))
    }
}
