//! Tests that every lesson runs, that its captions are true, and that its script reproduces the
//! run.

use crate::lesson::{self, Lesson};
use crate::recording::NoteKind;
use crate::script;
use std::collections::BTreeSet;

#[test]
fn every_lesson_runs_and_its_script_gives_the_same_run() {
    let lessons = lesson::all_lessons().unwrap();
    let ids: BTreeSet<_> = lessons.iter().map(|lesson| lesson.summary.id).collect();
    assert!(ids.len() == lessons.len() && ids.len() >= 20);
    for lesson in lessons {
        let (id, playback) = (lesson.summary.id, lesson.run().unwrap());
        assert!(playback.chapters.len() >= 2 && playback.warnings.is_empty(), "{id}");
        for chapter in &playback.chapters {
            let caption = &chapter.caption;
            assert!(!caption.contains('{') && caption.len() <= 330, "{id}: {caption}");
            let remarks: String = chapter.remarks.iter().map(|it| it.text.as_str()).collect();
            assert!(!remarks.contains('{') && remarks.len() <= 330, "{id}: {remarks}");
            assert!(chapter.start < chapter.end, "{id}: nothing happens in {caption}");
            assert!(!chapter.highlights.is_empty(), "{id}: nothing is shown for {caption}");
            assert!((1..=3).contains(&chapter.panels.concat().len()), "{id}: {caption}");
        }
        let replayed = script::run(playback.script.clone()).unwrap();
        assert_eq!(replayed.script, playback.script, "{id}");
        let mut notes = replayed.recordings.iter().flat_map(|it| &it.notes);
        assert!(notes.all(|note| note.kind != NoteKind::Refused), "{id}");
    }
}

#[test]
fn the_path_for_beginners_starts_with_the_first_lesson_and_has_only_lessons() {
    let ids: Vec<_> = lesson::all_lessons().unwrap().iter().map(|it| it.summary.id).collect();
    assert_eq!(lesson::BEGINNER_PATH[0], ids[0]);
    assert!(lesson::BEGINNER_PATH.iter().all(|id| ids.contains(id)));
}

#[test]
fn the_path_for_beginners_defines_each_term_at_its_first_use() {
    let lessons = lesson::all_lessons().unwrap();
    let find = |id| lessons.iter().find(|it| it.summary.id == id).unwrap();
    let chapters = lesson::BEGINNER_PATH.map(|id| find(id).run().unwrap().chapters).concat();
    let (mut earlier, mut terms) = (String::new(), BTreeSet::new());
    for chapter in &chapters {
        for remark in chapter.remarks.iter().filter(|it| it.is_definition) {
            // This also finds longer forms of the word, such as its plural.
            let term = remark.heading.to_lowercase();
            assert!(!earlier.contains(&format!(" {term}")), "{term} is used before its definition");
            terms.insert(term);
        }
        for text in chapter.remarks.iter().map(|it| &it.text).chain([&chapter.caption]) {
            earlier.extend([" ", &text.to_lowercase().replace(['(', '“'], " ")]);
        }
    }
    let required = "ensemble leader quorum partition log epoch zxid commit term proposer acceptor \
        ballot ring token znode session watch linearizable transaction atomic isolated \
        compensation agent gossip";
    for term in required.split(' ') {
        assert!(terms.contains(term), "{term} is not defined");
    }
}

#[test]
fn a_false_or_malformed_fact_fails_a_lesson() {
    let outcome = |line: &str| {
        let text = format!(
            "title: t\ntopic: t\nabout: t\nsystem: 2pc\n\n> Commit.\ndo commit\nwait 200\n{line}"
        );
        Lesson::parse("1-test.txt", text.leak()).unwrap().run().map(drop)
    };
    let true_facts = [
        "all is committed",
        "1 shows row = free",
        "1 shows balance = 80",
        "C shows votes received = yes from 1, yes from 2",
        "synced C",
        "1 has committed durable",
        "count 3 committed",
        "received YES from 1 to C",
        "said commit",
        "op 1 returned committed",
        "op 1 took under 100",
        "holds atomicity",
    ];
    for fact in true_facts {
        assert_eq!(outcome(&format!("expect {fact}")), Ok(()));
        assert!(outcome(&format!("expect not {fact}")).unwrap_err().contains("not true"), "{fact}");
    }
    for line in [
        "expect 1 is aborted",
        "expect 1 shows row = locked",
        "expect sent YES from C",
        "expect sent YES to 1",
        "expect op 1 failed",
        "expect not op 2 failed",
        "expect not 9 is down",
        "expect not holds nothing",
        "until sent ABORT",
        "do commit",
        "do crash 9",
        "jump",
        "do jump",
        "define a term without a text",
        "show 1 is aborted",
        "show not 1 is aborted",
        "show 1 is committed\nwait 1\nshow 2 is committed",
        "panels picture",
    ] {
        assert!(outcome(line).is_err(), "{line}");
    }
}
