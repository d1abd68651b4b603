//! Runs SurrealDB on the cluster whose scheduler is named: `make test-surrealdb`.

use surrealdb::Surreal;
use surrealdb::engine::local::{Db, TiKv};

const TRANSFER: &str =
    "BEGIN; UPDATE account:a SET balance -= 1; UPDATE account:b SET balance += 1;";

async fn balances(db: &Surreal<Db>, source: &str) -> surrealdb::Result<Vec<i64>> {
    db.query(format!("SELECT VALUE balance FROM {source}")).await?.take(0)
}

/// Tries 25 transfers. Returns how many were committed: the others lose a conflict.
async fn transfer(db: Surreal<Db>) -> surrealdb::Result<i64> {
    let mut committed = 0;
    for _ in 0..25 {
        committed += i64::from(db.query(format!("{TRANSFER} COMMIT;")).await?.check().is_ok());
    }
    Ok(committed)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let scheduler = std::env::args().nth(1).ok_or("name a scheduler: HOST:PORT")?;
    let db = Surreal::new::<TiKv>(&*scheduler).await?;
    db.use_ns("test").use_db("test").await?;
    let create = "DEFINE INDEX by_name ON account FIELDS name UNIQUE;
        CREATE account:a SET name = 'a', balance = 100; CREATE account:b SET name = 'b', balance = 0;
        CREATE |filler:1000| SET balance = 1;";
    db.query(create).await?.check()?;
    assert_eq!(balances(&db, "filler").await?, [1; 1000]);
    assert_eq!(balances(&db, "account WHERE name = 'a'").await?, [100]);
    assert!(db.query("CREATE account:c SET name = 'a'").await?.check().is_err());

    db.query(format!("{TRANSFER} CANCEL;")).await?;
    assert_eq!(balances(&db, "account").await?, [100, 0]);

    let mut committed = 0;
    for client in [(); 4].map(|()| tokio::spawn(transfer(db.clone()))) {
        committed += client.await??;
    }
    assert!(committed > 0);
    assert_eq!(balances(&db, "account").await?, [100 - committed, committed]);

    db.query("DELETE filler").await?.check()?;
    assert!(balances(&db, "filler").await?.is_empty());
    println!("{committed} of 100 transfers were committed, and the balances agree");
    Ok(())
}
