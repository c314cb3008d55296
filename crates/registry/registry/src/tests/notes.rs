//! Tests of notes written through any agent, and of clients that move between agents.

use super::network::{MINUTE, Network, SECOND, instance, name};
use crate::model::Weights;
use crate::{
    CausalSession, Config, MembershipState, Note, NoteContext, NoteSubject, RegistrationError,
    Registry, RegistrySnapshot, ReplicaBehindError, VersionVector, WatchTopic,
};
use base::WallTime;

fn text(text: &str) -> Note {
    Note { text: text.into(), ..Note::default() }
}

fn about(service: &str) -> NoteSubject {
    NoteSubject::Service(service.into())
}

fn write(
    network: &mut Network,
    agent: usize,
    subject: &NoteSubject,
    note: Note,
    seen: &NoteContext,
) {
    write_as(network, agent, subject, note, seen, &mut CausalSession::default());
}

fn write_as(
    network: &mut Network,
    agent: usize,
    subject: &NoteSubject,
    note: Note,
    seen: &NoteContext,
    session: &mut CausalSession,
) {
    let written = network
        .with(agent, |it, now, out| it.write_service_note(now, subject, note, seen, session, out));
    written.unwrap();
}

fn texts(network: &mut Network, agent: usize, subject: &NoteSubject) -> Vec<String> {
    network.agent(agent).notes(subject).notes.into_iter().map(|note| note.text).collect()
}

#[test]
fn concurrent_notes_are_kept_until_a_write_resolves_them() {
    let mut network = Network::new(4, 1);
    let web = about("web");
    write(&mut network, 0, &web, text("first"), &NoteContext::default());
    network.converge(MINUTE);
    let seen = network.agent(0).notes(&web).context;
    network.cut(&[&[0, 1], &[2, 3]], true);
    write(&mut network, 0, &web, text("here"), &seen);
    write(&mut network, 2, &web, text("there"), &seen);
    network.run(5 * SECOND);
    assert_eq!(texts(&mut network, 1, &web), ["here"]);
    assert_eq!(texts(&mut network, 3, &web), ["there"]);
    network.cut(&[&[0, 1], &[2, 3]], false);
    network.converge(MINUTE);
    for agent in 0..4 {
        let mut both = texts(&mut network, agent, &web);
        both.sort();
        assert_eq!(both, ["here", "there"]);
    }
    assert!(network.changed[3].contains(&WatchTopic::Notes(web.clone())));
    let seen = network.agent(3).notes(&web).context;
    // Round-trip the context through text, as a header would.
    let seen: NoteContext = seen.to_string().parse().unwrap();
    write(&mut network, 3, &web, text("settled"), &seen);
    network.converge(MINUTE);
    assert!((0..4).all(|agent| texts(&mut network, agent, &web) == ["settled"]));
}

#[test]
fn notes_survive_a_full_restart_and_the_loss_of_their_writer() {
    let mut network = Network::configured(4, 2, |config| config.dead_max = 10 * MINUTE);
    let web = about("web");
    let weights = Some(Weights { passing: 7, warning: 1 });
    write(&mut network, 0, &web, Note { weights, ..text("heavy") }, &NoteContext::default());
    network.converge(MINUTE);
    let files: Vec<Vec<u8>> =
        (0..4).map(|agent| network.agent(agent).snapshot(WallTime(0)).encode()).collect();
    for (agent, file) in files.iter().enumerate() {
        let config = Config { dead_max: 10 * MINUTE, ..Config::new(&name(agent), 1) };
        let (now, rng, snapshot) =
            (network.now, network.rng.fork(), RegistrySnapshot::decode(file).unwrap());
        network.place(agent, Registry::from_snapshot(config, now, rng, snapshot, WallTime(0)));
        assert_eq!(texts(&mut network, agent, &web), ["heavy"]);
    }
    network.converge(MINUTE);
    network.stop(0, MembershipState::Failed);
    network.run(30 * MINUTE);
    assert_eq!(network.agent(1).node("agent-0").1, None, "it is forgotten");
    network.start(0);
    network.converge(MINUTE);
    assert_eq!(
        network.agent(0).notes(&web).notes[0].weights,
        weights,
        "and what it has said is not"
    );
}

#[test]
fn disabled_instance_is_not_offered_until_enabled() {
    let mut network = Network::new(2, 3);
    network.register(0, &[instance("agent-0", "a", "web"), instance("agent-0", "b", "web")]);
    network.converge(MINUTE);
    let subject = NoteSubject::Instance("agent-0".into(), "a".into());
    let off = Note { is_disabled: true, ..text("maintenance") };
    write(&mut network, 1, &subject, off.clone(), &NoteContext::default());
    network.run(SECOND);
    assert_eq!(network.offered(0, "web"), ["b"]);
    write(&mut network, 1, &about("web"), off, &NoteContext::default());
    network.run(SECOND);
    assert!(network.offered(0, "web").is_empty(), "it was said on purpose");
    for subject in [subject, about("web")] {
        let seen = network.agent(0).notes(&subject).context;
        write(&mut network, 0, &subject, Note::default(), &seen);
    }
    network.run(SECOND);
    assert_eq!(network.offered(1, "web"), ["a", "b"]);
}

#[test]
fn note_ends_with_its_instance() {
    let subject = NoteSubject::Instance("agent-0".into(), "a".into());
    let off = Note { is_disabled: true, ..Note::default() };
    // The agent that deregisters the instance has not seen a concurrent note.
    for (is_concurrent, service) in [(false, "web"), (true, "mail")] {
        let mut network = Network::new(2, 3);
        let first = instance("agent-0", "a", "web");
        network.register(0, std::slice::from_ref(&first));
        network.converge(MINUTE);
        write(&mut network, 1, &subject, off.clone(), &NoteContext::default());
        network.run(SECOND * u32::from(!is_concurrent));
        network.deregister(0, &first.0);
        network.register(0, &[instance("agent-0", "a", service)]);
        network.converge(MINUTE);
        for agent in 0..2 {
            assert_eq!(network.offered(agent, service), ["a"]);
            assert!(!network.agent(agent).notes(&subject).is_disabled());
        }
    }
}

#[test]
fn weights_in_notes_override_the_providers() {
    let mut network = Network::new(2, 3);
    network.register(0, &[instance("agent-0", "a", "web"), instance("agent-0", "b", "web")]);
    network.converge(MINUTE);
    let weights = |passing| Some(Weights { passing, warning: 1 });
    let weighing = |passing| Note { weights: weights(passing), ..Note::default() };
    let told = |network: &mut Network| {
        let view = network.agent(0).service("web");
        view.instances.iter().map(|l| l.instance.service.weights.passing).collect::<Vec<_>>()
    };
    let before = network.agent(0).service("web").index;
    write(&mut network, 1, &about("web"), weighing(7), &NoteContext::default());
    network.run(SECOND);
    assert_eq!(told(&mut network), [7, 7]);
    assert!(network.agent(0).service("web").index > before, "who waits is told");
    let one = NoteSubject::Instance("agent-0".into(), "b".into());
    write(&mut network, 1, &one, weighing(30), &NoteContext::default());
    write(&mut network, 0, &one, weighing(20), &NoteContext::default());
    network.run(SECOND);
    assert_eq!(told(&mut network), [7, 20], "one's own go first, and of two the least");
}

#[test]
fn lagging_agent_rejects_a_session() {
    let mut network = Network::new(3, 4);
    network.converge(MINUTE);
    let (web, db) = (about("web"), about("db"));
    network.cut_link(0, 2, true);
    network.cut_link(2, 0, true);
    let mut session = CausalSession::default();
    write_as(&mut network, 0, &web, text("mine"), &NoteContext::default(), &mut session);
    network.run(SECOND / 2);
    let token = session.to_string();
    let mut session: CausalSession = token.parse().unwrap();
    assert_eq!(
        network.agent(2).check_caught_up(&session),
        Err(ReplicaBehindError(web.clone())),
        "its own write"
    );
    assert_eq!(network.agent(1).check_caught_up(&session), Ok(()));
    let (now, seen, out) = (network.now, &NoteContext::default(), &mut Vec::new());
    let second =
        network.agent(2).write_service_note(now, &db, text("second"), seen, &mut session, out);
    assert_eq!(
        second,
        Err(RegistrationError::Behind(ReplicaBehindError(web.clone()))),
        "nor can it write there yet"
    );

    // A second client has only read the note, and has written nothing.
    let mut reader = CausalSession::default();
    reader.observe(&web, &network.agent(1).notes(&web).context);
    assert!(network.agent(2).check_caught_up(&reader).is_err());
    network.run(MINUTE);
    assert_eq!(network.agent(2).check_caught_up(&reader), Ok(()), "it has learned it from agent 1");
    assert_eq!(network.agent(2).check_caught_up(&session), Ok(()));
}

#[test]
fn empty_session_is_accepted_and_invalid_token_is_rejected() {
    let network = &mut Network::new(1, 5);
    assert_eq!(network.agent(0).check_caught_up(&CausalSession::default()), Ok(()));
    let error = "no hex".parse::<CausalSession>().unwrap_err().to_string();
    assert!(error.contains("a new session needs no token and can start at any agent"));
    for text in ["", "0", "zz", "ff", "a1", "ü"] {
        assert!(
            text.parse::<CausalSession>().is_err() && text.parse::<NoteContext>().is_err(),
            "{text:?}"
        );
    }
}

#[test]
fn note_is_not_shown_before_its_dependency() {
    let mut network = Network::new(3, 6);
    network.converge(MINUTE);
    let (question, answer) = (about("question"), about("answer"));
    // Agent 2 does not receive the note on `question`.
    network.cut_link(0, 2, true);
    network.cut_link(2, 0, true);
    network.closed.insert((2, 1));
    write(&mut network, 0, &question, text("which?"), &NoteContext::default());
    network.run(SECOND / 2);
    let mut session = CausalSession::default();
    session.observe(&question, &network.agent(1).notes(&question).context);
    write_as(&mut network, 1, &answer, text("this one"), &NoteContext::default(), &mut session);
    network.run(SECOND / 2);
    assert_eq!(texts(&mut network, 1, &answer), ["this one"]);
    assert!(texts(&mut network, 2, &answer).is_empty(), "the question has not come yet");
    network.closed.clear();
    network.run(30 * SECOND);
    assert_eq!(texts(&mut network, 2, &question), ["which?"]);
    assert_eq!(texts(&mut network, 2, &answer), ["this one"]);
}

#[test]
fn lost_dependency_is_reported_with_the_note() {
    let mut network = Network::new(3, 7);
    network.converge(MINUTE);
    let (question, answer) = (about("question"), about("answer"));
    let mut lost = Network::new(1, 8);
    write(&mut lost, 0, &question, text("which?"), &NoteContext::default());
    let mut session = CausalSession::default();
    write_as(&mut lost, 0, &answer, text("x"), &NoteContext::default(), &mut session);
    // An agent that has seen `question` writes `answer`, and only that write reaches the others.
    let vector = lost.agent(0).notes(&question).context;
    session.observe(&question, &vector);
    network.cut(&[&[0], &[1, 2]], true);
    let mut out = Vec::new();
    let now = lost.now;
    lost.agent(0)
        .write_service_note(
            now,
            &answer,
            text("this one"),
            &NoteContext::default(),
            &mut session,
            &mut out,
        )
        .unwrap();
    for output in out {
        if let crate::Output::Spread { bytes, .. } = output {
            network.give(1, crate::Input::RumourReceived(bytes));
        }
    }
    assert!(texts(&mut network, 1, &answer).is_empty());
    network.run(2 * MINUTE);
    let notes = network.agent(1).notes(&answer);
    assert!(notes.notes.contains(&text("this one")));
    assert_eq!(notes.misses, [question]);
}

#[test]
fn a_note_is_shown_and_cleared_under_any_spelling() {
    let mut network = Network::new(2, 9);
    network.register(0, &[instance("agent-0", "a", "shop")]);
    let off = |why| Note { is_disabled: true, ..text(why) };
    // Writes without a context leave unrelated notes for each spelling.
    write(&mut network, 0, &about("Shop"), off("first"), &NoteContext::default());
    write(&mut network, 1, &about("SHOP"), off("second"), &NoteContext::default());
    network.converge(MINUTE);
    assert_eq!(texts(&mut network, 0, &about("shop")), ["second", "first"]);
    let seen = network.agent(0).notes(&about("sHop")).context.to_string().parse().unwrap();
    write(&mut network, 1, &about("shop"), off("third"), &seen);
    network.converge(MINUTE);
    assert_eq!(texts(&mut network, 0, &about("Shop")), ["third"]);
    assert!(network.offered(0, "shop").is_empty());
    let seen = network.agent(0).notes(&about("Shop")).context;
    let mut session = CausalSession::default();
    write_as(&mut network, 0, &about("Shop"), Note::default(), &seen, &mut session);
    assert!(network.agent(1).check_caught_up(&session).is_err());
    network.converge(MINUTE);
    assert_eq!(network.agent(1).check_caught_up(&session), Ok(()));
    assert!(texts(&mut network, 1, &about("SHOP")).is_empty());
    assert_eq!(network.offered(1, "shop"), ["a"]);
}

#[test]
fn spellings_do_not_wait_for_each_other_at_a_new_agent() {
    let (mut network, mut session) = (Network::new(2, 13), CausalSession::default());
    for name in ["Shop", "shop", "Shop"] {
        let seen = network.agent(0).notes(&about(name)).context;
        write_as(&mut network, 0, &about(name), text(name), &seen, &mut session);
    }
    network.converge(MINUTE);
    network.start(1);
    network.converge(10 * SECOND);
    assert_eq!(texts(&mut network, 1, &about("shop")), ["Shop"]);
}

#[test]
fn a_write_keeps_the_notes_that_it_has_not_seen_under_another_spelling() {
    let mut network = Network::new(1, 10);
    write(&mut network, 0, &about("Shop"), text("seen"), &NoteContext::default());
    let seen = network.agent(0).notes(&about("Shop")).context;
    // This note has the same writer and counter as the first, in another register.
    write(&mut network, 0, &about("shop"), text("unseen"), &NoteContext::default());
    write(&mut network, 0, &about("shop"), text("new"), &seen);
    assert_eq!(texts(&mut network, 0, &about("SHOP")), ["unseen", "new"]);
}

#[test]
fn a_context_clears_nothing_on_another_service() {
    let mut network = Network::new(1, 11);
    write(&mut network, 0, &about("db"), text("kept"), &NoteContext::default());
    let seen = network.agent(0).notes(&about("db")).context;
    write(&mut network, 0, &about("web"), Note::default(), &seen);
    assert_eq!(texts(&mut network, 0, &about("db")), ["kept"]);
}

#[test]
fn a_context_without_its_spellings_is_refused() {
    let (mut network, shop) = (Network::new(1, 12), about("Shop"));
    write(&mut network, 0, &shop, text("old"), &NoteContext::default());
    let vector: VersionVector = network.agent(0).notes(&shop).context.vector;
    assert!(minicbor::decode::<NoteContext>(&minicbor::to_vec(&vector).unwrap()).is_err());
}
