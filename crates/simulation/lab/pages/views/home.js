// The first screen: the first lesson already running, the lessons by topic, and the sandboxes.

/** @import { Run } from "../main.js" */
import { Fragment, h, useEffect, useMemo, useStable, useState } from "../kit/view.js";
import { IconButton } from "../kit/widgets.js";
import { formatLink } from "../run/link.js";
import { usePlayer } from "../run/player.js";
import { sandboxScript } from "../run/script.js";
import { Timeline } from "../run/timeline.js";
import { Track } from "../run/track.js";
import { Cluster } from "./cluster.js";
import { Header, ModelBadge } from "./header.js";

/** For how many milliseconds the preview rests after a chapter. */
const READING_TIME = 3_000;

/** @param {{ run: Run, isBusy: boolean }} props */
export function Home({ run, isBusy }) {
  const { catalog } = run;
  const { lessons, systems, beginnerPath } = catalog;
  const pathLink = (/** @type {string} */ lesson) => formatLink({ lesson, isOnPath: true });
  const path = beginnerPath.flatMap((id) => lessons.filter((lesson) => lesson.id === id));
  const topics = [...new Set(lessons.map(({ topic }) => topic))];
  const sandbox = (/** @type {(typeof systems)[number]} */ system) =>
    formatLink({ run: sandboxScript(catalog, system) });
  const introduction = h(
    "div",
    { class: "introduction" },
    h("h1", null, "Watch distributed protocols work.", h("br", null), "Then break them."),
    h(
      "p",
      null,
      "Crash a leader, split the network, step back in time, and compare two protocols under the " +
        "same faults. Except for the labelled teaching models, this is the code that Quorate ships, " +
        "on a simulated network.",
    ),
    h(
      "div",
      { class: "row" },
      h(
        "a",
        { class: "button primary", href: pathLink(beginnerPath[0]) },
        "Start the first lesson",
      ),
      h("a", { class: "button", href: sandbox(systems[0]) }, "Open a sandbox"),
    ),
  );
  return h(
    Fragment,
    null,
    h(Header, { isBusy }),
    h(
      "main",
      { class: "home" },
      h("div", { class: "hero" }, introduction, h(Preview, { run })),
      h("h2", null, "New to the subject? Take these in order"),
      h(
        "ol",
        { class: "path" },
        path.map((lesson) => h("li", null, card(lesson, pathLink(lesson.id)))),
      ),
      h("h2", null, `All ${lessons.length} lessons`),
      h(
        "div",
        { class: "topics" },
        topics.map((topic) =>
          h(
            "section",
            { class: "panel" },
            h("h3", null, topic),
            lessons
              .filter((lesson) => lesson.topic === topic)
              .map((lesson) => card(lesson, formatLink({ lesson: lesson.id }))),
          ),
        ),
      ),
      h("h2", null, "Sandboxes"),
      h(
        "div",
        { class: "sandboxes" },
        systems.map((system) => card(system, sandbox(system))),
      ),
    ),
  );
}

/**
 * @param {{ title: string, about: string, isModel: boolean }} summary
 * @param {string} href
 */
function card({ title, about, isModel }, href) {
  return h(
    "a",
    { class: "card", href },
    h("b", null, title),
    isModel && h(ModelBadge, null),
    h("span", { class: "about" }, about),
  );
}

/**
 * Plays the first lesson once, and goes on by itself after each chapter.
 * @param {{ run: Run }} props
 */
function Preview({ run: { catalog, source, playback, opening } }) {
  const track = useMemo(() => new Track(playback.recordings[0], playback.chapters, 0), [playback]);
  const timeline = useMemo(() => new Timeline(playback, [track], { showsRoutine: false }), [track]);
  const { chapters } = playback;
  const { cursor, chapter, isPlaying, toggle } = usePlayer(timeline, chapters, opening);
  const [wantsToPlay, setWantsToPlay] = useState(isPlaying);
  const isRunning = wantsToPlay && cursor < chapters[chapters.length - 1].end;
  useEffect(() => {
    if (isPlaying || !isRunning) return;
    const timer = setTimeout(toggle, READING_TIME);
    return () => clearTimeout(timer);
  }, [isPlaying, isRunning, cursor]);
  const onToggle = () => {
    setWantsToPlay(!isRunning);
    if (isPlaying === isRunning) toggle();
  };
  const onSelect = useStable(() => location.assign(formatLink(source, cursor)));
  return h(
    "section",
    { class: "panel preview", "aria-label": "The first lesson" },
    h(
      "div",
      { class: "bar" },
      h("h2", null, catalog.lessons[0].title),
      h(IconButton, {
        icon: isRunning ? "pause" : "play",
        label: isRunning ? "Pause playback" : "Play",
        class: "quiet",
        onClick: onToggle,
      }),
    ),
    h(Cluster, {
      scene: {
        track,
        timeline,
        cursor,
        selected: null,
        onSelect,
        highlights: new Map(),
        since: 0,
        fields: ["x"],
      },
    }),
    h("p", null, chapters[chapter].caption),
  );
}
