//! Group membership and service discovery shared with Curator and kazoo programs, on our server and
//! on the reference.

use anyhow::{Result, ensure};
use e2e::interop_client::InteropClient;
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use quorate_client::{Client, GroupLayout, Instance, Json, MemberCache, MembershipEvent};

const KAZOO: &str = include_str!("groups/members.py");
const CURATOR: &str = include_str!("groups/Members.java");

fn names(members: &MemberCache) -> Vec<String> {
    let mut names: Vec<_> = members.now().into_iter().map(|member| member.name).collect();
    names.sort_unstable();
    names
}

async fn members_of_curator(client: &Client, interop_client: &mut InteropClient) -> Result<()> {
    let group = client.group("/group");
    let members = group.members().await?;
    let mut moves = members.events();
    interop_client.send_and_read_line("join")?;
    let joined = moves.next().await;
    ensure!(
        matches!(&joined, Some(MembershipEvent::Joined(member)) if member.name == "theirs" && member.data == "data"),
        "{joined:?}"
    );
    let member = group.join("ours", "").await?;
    while interop_client.send_and_read_line("members")? != "[ours, theirs]" {}
    ensure!(names(&members) == ["ours", "theirs"]);
    interop_client.send_and_read_line("leave")?;
    while names(&members) != ["ours"] {}
    Ok(member.release().await?)
}

async fn services_of_curator(client: &Client, interop_client: &mut InteropClient) -> Result<()> {
    let services = client.services("/services");
    let shop = services.follow("shop").await?;
    interop_client.send_and_read_line("register")?;
    while shop.instances().all.len() < 2 {}
    let found = shop.instances();
    ensure!(found.unreadable.is_empty(), "{found:?}");
    let [first, second] = &found.all[..] else { panic!("{found:?}") };
    ensure!(first.uri() == "http://shop1:80/", "{first:?}");
    ensure!(first.payload["color"] == "red", "{first:?}");
    ensure!(second.payload.to_string().contains("text"), "{second:?}");

    // Java tags a payload with its class, and cannot read a payload without that tag.
    let payload: Json = r#"{"@class":"java.util.HashMap","color":"blue"}"#.parse()?;
    let mut ours = Instance::new("shop", "ours").at("here", 443).payload(payload);
    ours.uri_spec.clone_from(&first.uri_spec);
    let registration = services.register(&ours).await?;
    let answer = interop_client.send_and_read_line("find")?;
    ensure!(answer == "http://here:443/ {color=blue}", "{answer}");
    ensure!(services.names().await? == ["shop"]);
    while shop.instances().all.len() < 3 {}
    let chosen: std::collections::BTreeSet<_> =
        (0..3).filter_map(|_| Some(shop.choose()?.id.clone())).collect();
    ensure!(chosen.len() == 3, "{chosen:?}");
    Ok(registration.release().await?)
}

async fn parties_of_kazoo(client: &Client, interop_client: &mut InteropClient) -> Result<()> {
    let party = client.group("/party").layout(GroupLayout::Party);
    let shallow = client.group("/shallow").layout(GroupLayout::ShallowParty);
    interop_client.send_and_read_line("join")?;
    let both = (party.join("ours", "").await?, shallow.join("ours", "").await?);
    let answer = interop_client.send_and_read_line("members")?;
    ensure!(answer == "['ours', 'theirs'] ['ours', 'theirs']", "{answer}");
    for group in [&party, &shallow] {
        ensure!(names(&group.members().await?) == ["ours", "theirs"]);
    }
    interop_client.send_and_read_line("leave")?;
    ensure!(names(&party.members().await?) == ["ours"]);
    both.0.release().await?;
    Ok(both.1.release().await?)
}

#[test]
#[ignore = "needs ZooKeeper, Curator, kazoo"]
fn java_and_python_programs_see_our_members_and_services() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    for kind in [ServerKind::QUORATE, reference_kind()] {
        let server = Server::start(kind, Config::default())?;
        let mut curator = InteropClient::curator(&server, CURATOR)?;
        let mut kazoo = InteropClient::kazoo(&server, KAZOO)?;
        ensure!(curator.read_line()? == "ready" && kazoo.read_line()? == "ready");
        runtime.block_on(async {
            let client = Client::connect(&server.address().to_string()).await?;
            members_of_curator(&client, &mut curator).await?;
            services_of_curator(&client, &mut curator).await?;
            parties_of_kazoo(&client, &mut kazoo).await
        })?;
    }
    Ok(())
}
