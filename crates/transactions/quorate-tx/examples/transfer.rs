//! Atomically moves money from an account in PostgreSQL to an account in MariaDB.
//!
//! ```text
//! cargo run -p quorate-tx --example transfer -- localhost:2181 \
//!     "host=localhost user=app dbname=bank" mysql://app@localhost/shop 10
//! ```
//! Both databases need `CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL)` and a row
//! with id 1.

use mysql_async::prelude::Queryable;
use quorate_tx::{Coordinator, Error, MariaDb, Postgres};
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [servers, bank, shop, amount] = &arguments[..] else {
        return Err("expected: SERVERS POSTGRES MARIADB AMOUNT".into());
    };
    let amount: i32 = amount.parse()?;
    let bank = Postgres::new("bank", bank)?;
    let shop = MariaDb::new("shop", shop)?;
    let coordinator = Coordinator::at(servers).database(&bank).database(&shop).start().await?;

    let mut transfer = coordinator.begin(Duration::from_secs(5)).await?;
    let account = transfer.on(&bank).await?;
    let take = "UPDATE accounts SET balance = balance - $1 WHERE id = 1 RETURNING balance";
    let rest: i32 = account.query_one(take, &[&amount]).await?.get(0);
    if rest < 0 {
        // Dropping the transaction rolls it back.
        return Err(format!("the account has only {}", rest + amount).into());
    }
    let account = transfer.on(&shop).await?;
    let give = "UPDATE accounts SET balance = balance + ? WHERE id = 1";
    account.exec_drop(give, (amount,)).await?;

    let id = transfer.id();
    match transfer.commit().await {
        Ok(_) => println!("{amount} moved in transaction {id}; {rest} are left"),
        Err(Error::Aborted(why)) => println!("nothing has moved: {why}"),
        Err(error) => println!("{error}"),
    }
    coordinator.close(Duration::from_secs(5)).await;
    Ok(())
}
