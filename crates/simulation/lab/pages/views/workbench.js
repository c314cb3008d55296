// The screen of a lesson, a sandbox or a replay.

/** @import { Run } from "../main.js" */
/** @import { Opening } from "../run/player.js" */
/** @import { Script } from "../types.js" */
/** @import { Desk } from "./desk.js" */
import { Fragment, h, useMemo, useState } from "../kit/view.js";
import { IconButton, Toggle } from "../kit/widgets.js";
import { formatLink } from "../run/link.js";
import { extend } from "../run/script.js";
import { Caption, Remarks } from "./caption.js";
import { useDesk } from "./desk.js";
import { Header } from "./header.js";
import { Inspector } from "./inspector.js";
import { LessonStage } from "./lesson-stage.js";
import { Setup } from "./setup.js";
import { Keyboard, takeOver } from "./shortcuts.js";
import { Sidebar } from "./sidebar.js";
import { Stage } from "./stage.js";
import { Transport } from "./transport.js";

/**
 * @typedef {object} Props
 * @property {Run} run
 * @property {boolean} isBusy
 * @property {string} refusal Why the last change was refused, if it was.
 * @property {(script: Script, opening: Opening) => void} onChange
 * @property {() => void} onDismiss
 */

/** @param {Props} props */
export function Workbench({ run, isBusy, refusal, onChange, onDismiss }) {
  const { catalog, source, playback } = run;
  const { script, chapters } = playback;
  const desk = useDesk(run, isBusy, onChange);
  const { player, timeline, hasControls, change } = desk;
  const lesson = catalog.lessons.findIndex(({ id }) => "lesson" in source && id === source.lesson);
  const title =
    catalog.lessons[lesson]?.title ??
    `${hasControls ? "Sandbox" : "Replay"}: ${desk.titles.join(" and ")}`;
  // After a refusal, the form returns to the values of the run that is still shown.
  const setup = useMemo(
    () => h(Setup, { catalog, playback, onChange: change }),
    [playback, refusal],
  );
  const next = nextLesson(run);
  const canExtend =
    hasControls && lesson < 0 && timeline.end >= script.until && script.until < catalog.untilMax;
  const onExtend = () => change(extend(catalog, script), { at: player.cursor, plays: "yes" });
  return h(
    Fragment,
    null,
    h(
      Header,
      { title, isBusy },
      chapters.length > 0 &&
        h(Toggle, { label: "All panels", isOn: !desk.chapter, onChange: desk.showAllPanels }),
      h("a", { class: "button quiet", href: "#" }, "All lessons"),
      h(CopyLink, { link: desk.link }),
      h(Keyboard, { desk }),
    ),
    h(
      "main",
      { class: "workbench", "aria-busy": isBusy },
      chapters.length > 0
        ? h(Caption, { chapters, player, next, onTakeOver: () => takeOver(desk) })
        : setup,
      desk.chapter && h(Remarks, { chapter: desk.chapter }),
      warningsOf(run).map((text) => h("p", { class: "warning", role: "status" }, text)),
      refusal &&
        h(
          "div",
          { class: "warning refusal" },
          h("p", { role: "alert" }, refusal),
          h(IconButton, { icon: "close", label: "Dismiss", class: "quiet", onClick: onDismiss }),
        ),
      h("div", { class: "views" }, stages(desk), sidebar(desk)),
      h(Transport, {
        player,
        timeline,
        playback,
        onRoutine: desk.setShowsRoutine,
        onExtend: canExtend ? onExtend : undefined,
      }),
    ),
  );
}

/**
 * The link to the next lesson, on the path for beginners if the reader follows it.
 * @param {Run} run
 */
function nextLesson({ catalog: { lessons, beginnerPath }, source }) {
  if (!("lesson" in source)) return undefined;
  const ids = source.isOnPath ? beginnerPath : lessons.map(({ id }) => id);
  const next = lessons.find(({ id }) => id === ids[ids.indexOf(source.lesson) + 1]);
  return next && { title: next.title, link: formatLink({ ...source, lesson: next.id }) };
}

/** @param {Desk} desk */
function stages(desk) {
  const { scenes, chapter } = desk;
  // Some simulators report only notes. The event list then gets the whole width.
  if (scenes[0].track.recording.members.length === 0) return null;
  const columns = scenes.map((_, side) =>
    chapter ? h(LessonStage, { desk, side, chapter }) : h(Stage, { desk, side }),
  );
  return h("div", { class: "stages-of-systems" }, columns);
}

/**
 * A lesson has a sidebar only while the reader inspects something.
 * @param {Desk} desk
 */
function sidebar(desk) {
  const { chapter, scenes, side, selected, select, onCommand } = desk;
  if (!chapter) return h(Sidebar, { desk });
  const props = { scene: scenes[side], onCommand, onClose: () => select(side, null) };
  return selected && h("div", { class: "sidebar" }, h(Inspector, { ...props, item: selected }));
}

/**
 * The laboratory's warnings, and why the command that the reader has just given had no effect.
 * @param {Run} run
 */
function warningsOf({ playback: { warnings, recordings }, opening }) {
  const refused = recordings.flatMap(({ notes }) =>
    notes.filter(({ kind, at }) => kind === "refused" && at === opening.at),
  );
  return [...new Set([...warnings, ...refused.map(({ text }) => text)])];
}

/** @param {{ link: () => string }} props */
function CopyLink({ link }) {
  const [result, setResult] = useState("");
  const onClick = async () => {
    history.replaceState(null, "", link());
    try {
      await navigator.clipboard.writeText(location.href);
      setResult("Copied");
    } catch {
      setResult("Copy it from the address bar");
    }
  };
  return h(
    "button",
    { type: "button", class: "quiet", "aria-live": "polite", onClick, onBlur: () => setResult("") },
    result || "Copy link",
  );
}
