//! Ensembles under load, with only Quorate members or a mix of Quorate and ZooKeeper.
//!
//! Members are killed, paused, and replaced by the other kind of server on the same files. In every
//! case, each acknowledged write must be applied exactly once on every member. No session may be
//! lost, and every ephemeral node must belong to a live session. `E2E_ENSEMBLE_ROUNDS` sets the
//! number of rounds, and `E2E_SEED` changes the seed.

use crate::on_each_engine;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::{self, Fault, FaultCampaign};
use e2e::load::create_open_znode;
use e2e::play::Client;
use e2e::program::{Request, RequestField};
use e2e::servers::{ServerKind, number_from_env, reference_kind};
use wire::quorum::PeerType;
use wire::quorum::PeerType::{Observer, Participant};

const ROUNDS: u64 = 7;
const OURS: ServerKind = ServerKind::QUORATE;

fn seed() -> u64 {
    number_from_env("E2E_SEED", 1)
}

fn rounds() -> u64 {
    number_from_env("E2E_ENSEMBLE_ROUNDS", ROUNDS)
}

/// Kills the leader under load, and starts it again after another member has taken over.
fn kill_leader(campaign: &mut FaultCampaign) -> Result<()> {
    let leader = campaign.leader()?;
    campaign.run_round(Fault::Kill(leader))?;
    campaign.run_round(Fault::None)?;
    let kind = campaign.ensemble.kind(leader).clone();
    campaign.run_round(Fault::Start(leader, kind))?;
    campaign.run_round(Fault::None)
}

/// Starts members of these kinds. The last member becomes leader, because all members begin with
/// the same history and it has the highest id.
fn with_leader(kinds: [ServerKind; 3]) -> Result<()> {
    let last = kinds[2].clone();
    let members = kinds.map(|kind| (kind, Participant));
    let mut campaign = FaultCampaign::start(&members, &[], seed())?;
    let leader = campaign.leader()?;
    ensure!(*campaign.ensemble.kind(leader) == last, "{leader} leads");
    campaign.run_round(Fault::None)?;
    campaign.run_round(Fault::Kill(0))?;
    let kind = campaign.ensemble.kind(0).clone();
    campaign.run_round(Fault::Start(0, kind))?;
    kill_leader(&mut campaign)?;
    let leader = campaign.leader()?;
    campaign.run_round(Fault::LeaveBehind(leader))?;
    campaign.finish()
}

#[test]
fn members_over_zab_lose_nothing_when_killed_or_paused() {
    lose_nothing(&[OURS, OURS, OURS].map(|kind| (kind, Participant)), rounds()).unwrap();
}

on_each_engine!(members_lose_nothing_when_killed_or_paused);

/// One of the members that are killed and paused is an observer.
fn members_lose_nothing_when_killed_or_paused(kind: &ServerKind) -> Result<()> {
    let mut members = vec![(kind.clone(), Participant); 3];
    members.push((kind.clone(), Observer));
    lose_nothing(&members, number_from_env("E2E_ENSEMBLE_ROUNDS", 4))
}

fn lose_nothing(members: &[(ServerKind, PeerType)], rounds: u64) -> Result<()> {
    let mut campaign = FaultCampaign::start(members, &[], seed())?;
    for _ in 0..rounds {
        campaign.run_random_round()?;
    }
    let leader = campaign.leader()?;
    campaign.ensemble.wait_until_all_serve()?;
    if campaign.ensemble.running_members().len() == members.len() {
        campaign.run_round(Fault::Pause(leader))?;
        campaign.run_round(Fault::Resume(leader))?;
    }
    campaign.finish()?;
    ensure!(campaign.load.acknowledged > 0, "the load shows nothing");
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn quorate_leads_zookeeper_followers() {
    with_leader([reference_kind(), reference_kind(), OURS]).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_leads_quorate_followers() {
    with_leader([OURS, OURS, reference_kind()]).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn mixed_members_change_kind_under_load() {
    let members = [reference_kind(), OURS, reference_kind()].map(|kind| (kind, Participant));
    let mut campaign = FaultCampaign::start(&members, &[reference_kind(), OURS], seed()).unwrap();
    for _ in 0..rounds() {
        campaign.run_random_round().unwrap();
    }
    campaign.finish().unwrap();
}

/// A rolling replacement under load, from ZooKeeper to Quorate and back.
#[test]
#[ignore = "needs ZooKeeper"]
fn a_rolling_replacement_there_and_back() {
    let members =
        [reference_kind(), reference_kind(), reference_kind()].map(|kind| (kind, Participant));
    let mut campaign = FaultCampaign::start(&members, &[], seed()).unwrap();
    for kind in [OURS, reference_kind()] {
        for n in 0..3 {
            campaign.run_round(Fault::Kill(n)).unwrap();
            campaign.run_round(Fault::Start(n, kind.clone())).unwrap();
        }
        campaign.finish().with_context(|| format!("all are {kind}")).unwrap();
    }
}

#[test]
#[ignore = "needs ZooKeeper; slow"]
fn observers_of_both_kinds_show_the_same() {
    let members = [
        (reference_kind(), Participant),
        (OURS, Participant),
        (OURS, Participant),
        (reference_kind(), Observer),
        (OURS, Observer),
    ];
    let mut campaign = FaultCampaign::start(&members, &[], seed()).unwrap();
    campaign.run_round(Fault::Kill(4)).unwrap();
    campaign.run_round(Fault::Start(4, reference_kind())).unwrap();
    campaign.run_round(Fault::Kill(3)).unwrap();
    campaign.run_round(Fault::Start(3, OURS)).unwrap();
    kill_leader(&mut campaign).unwrap();
    campaign.finish().unwrap();
}

/// A ZooKeeper follower responds to requests in the order in which it forwarded them, across all
/// sessions. If the leader responded to a sync too late, the follower would wait indefinitely.
#[test]
#[ignore = "needs ZooKeeper"]
fn syncs_between_writes_do_not_stall_a_zookeeper_follower() {
    let mut ensemble = Ensemble::new(&[reference_kind(), OURS, OURS], faults::config()).unwrap();
    ensemble.start_led_by_last_voter().unwrap();
    let mut clients: Vec<Client> = (0..4)
        .map(|n| {
            let mut client = Client::open(ensemble.address(0)).unwrap();
            create_open_znode(&mut client, &format!("/synced-{n}"), "").unwrap();
            client
        })
        .collect();
    let burst = |n: usize| -> Vec<Request> {
        let path = format!("/synced-{n}");
        let pair = [Request::sync(&path), Request::set_data(&path, RequestField::Null, -1)];
        pair.into_iter().cycle().take(100).collect()
    };
    for _ in 0..10 {
        clients.iter_mut().enumerate().for_each(|(n, c)| c.send_with_ping(&burst(n)));
        for client in &mut clients {
            client.finish_exchange().unwrap();
            assert!(client.is_connected(), "the follower no longer answers");
        }
    }
}
