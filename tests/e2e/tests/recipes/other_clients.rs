//! Recipes shared with Curator and kazoo programs, on our server and on the reference.

use anyhow::{Result, ensure};
use e2e::interop_client::InteropClient;
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use quorate_client::{Client, NamingScheme};
use std::time::Duration;

const KAZOO: &str = include_str!("other_clients/recipes.py");
const CURATOR: &str = include_str!("other_clients/Recipes.java");

/// Two users of the same server: a program that uses Curator or kazoo, and our client.
struct Pair {
    partner: InteropClient,
    client: Client,
    layout: NamingScheme,
    /// The parent znode of the program's nodes.
    root: &'static str,
}

impl Pair {
    async fn new(server: &Server, scheme: NamingScheme) -> Result<Pair> {
        let (mut interop_client, root) = match scheme {
            NamingScheme::Kazoo => (InteropClient::kazoo(server, KAZOO)?, "/kazoo"),
            NamingScheme::Curator => (InteropClient::curator(server, CURATOR)?, "/curator"),
        };
        ensure!(interop_client.read_line()? == "ready");
        let client = Client::connect(&server.address().to_string()).await?;
        Ok(Pair { partner: interop_client, client, layout: scheme, root })
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.root)
    }

    async fn check(&mut self) -> Result<()> {
        self.leases_are_shared().await?;
        self.barriers_block().await?;
        self.items_go_both_ways().await?;
        self.all_count_together().await
    }

    async fn leases_are_shared(&mut self) -> Result<()> {
        let semaphore = self.client.semaphore(&self.path("semaphore"), 2).layout(self.layout);
        let first = semaphore.take().await?;
        self.partner.send_and_read_line("take lease")?;
        ensure!(semaphore.try_take().await?.is_none(), "there is a third lease");
        self.partner.send_and_read_line("give lease")?;
        let second = semaphore.take().await?;
        self.partner.send_line("take lease")?;
        // Wait until the partner is queued. It may already have created its node.
        while semaphore.contenders().await?.len() < 3 {}
        ensure!(self.partner.is_silent()?, "there is a third lease");
        first.release().await?;
        self.partner.read_line()?;
        second.release().await?;
        self.partner.send_and_read_line("give lease")?;
        Ok(())
    }

    async fn barriers_block(&mut self) -> Result<()> {
        let barrier = self.client.barrier(&self.path("barrier"));
        self.partner.send_and_read_line("set barrier")?;
        ensure!(!barrier.wait_within(Duration::from_millis(50)).await?);
        self.partner.send_line("wait at barrier")?;
        ensure!(self.partner.is_silent()?, "it has passed the barrier");
        barrier.remove().await?;
        self.partner.read_line()?;
        barrier.wait().await?;

        let double_barrier = self.client.double_barrier(&self.path("double"), 2);
        for _ in 0..2 {
            self.partner.send_line("enter")?;
            ensure!(self.partner.is_silent()?, "it is inside alone");
            let inside = double_barrier.enter().await?;
            self.partner.read_line()?;
            self.partner.send_line("leave")?;
            ensure!(self.partner.is_silent()?, "it has left alone");
            inside.leave().await?;
            self.partner.read_line()?;
        }
        Ok(())
    }

    async fn items_go_both_ways(&mut self) -> Result<()> {
        let queue = self.client.queue(&self.path("queue")).layout(self.layout);
        self.partner.send_and_read_line("put item")?;
        let item = queue.take().await?;
        ensure!(item.data() == "theirs", "{item:?}");
        queue.put("ours").await?;
        // The partner skips the item that is already taken.
        ensure!(self.partner.send_and_read_line("take item")? == "ours");
        item.confirm().await?;
        ensure!(queue.try_take().await?.is_none(), "an item comes again");
        Ok(())
    }

    async fn all_count_together(&mut self) -> Result<()> {
        let counter = self.client.counter(&self.path("counter")).layout(self.layout);
        let small = self.client.counter(&self.path("small")).small();
        for (counter, command) in [(counter, "count"), (small, "count small")] {
            for sum in [1, 3, 5] {
                ensure!(self.partner.send_and_read_line(command)? == sum.to_string());
                ensure!(counter.add(1).await? == sum + 1);
            }
        }
        Ok(())
    }
}

#[test]
#[ignore = "needs ZooKeeper, Curator, kazoo"]
fn java_and_python_programs_take_part_in_recipes() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    for kind in [ServerKind::QUORATE, reference_kind()] {
        let server = Server::start(kind, Config::default())?;
        for scheme in [NamingScheme::Kazoo, NamingScheme::Curator] {
            runtime.block_on(async { Pair::new(&server, scheme).await?.check().await })?;
        }
    }
    Ok(())
}
