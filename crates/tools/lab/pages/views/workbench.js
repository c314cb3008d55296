// The screen of a lesson, a sandbox or a replay. It owns the cursor and the selection, and turns the
// reader's commands into new scripts.

/** @import { Run } from "../main.js" */
/** @import { Opening } from "../run/player.js" */
/** @import { Script } from "../types.js" */
/** @import { Item, Scene } from "./scene.js" */
import { Fragment, h, useEffect, useMemo, useStable, useState } from "../kit/view.js";
import { Choice, IconButton, Tabs } from "../kit/widgets.js";
import { formatLink } from "../run/link.js";
import { usePlayer } from "../run/player.js";
import { branch, extend, titlesOf } from "../run/script.js";
import { Timeline } from "../run/timeline.js";
import { Track } from "../run/track.js";
import { Caption } from "./caption.js";
import { Checks } from "./checks.js";
import { Commands } from "./commands.js";
import { Events } from "./events.js";
import { Header } from "./header.js";
import { Inspector } from "./inspector.js";
import { Setup } from "./setup.js";
import { Shortcuts, useShortcuts } from "./shortcuts.js";
import { Stage } from "./stage.js";
import { Transport } from "./transport.js";

const [COMMANDS, EVENTS, CHECKS] = ["Commands", "Events", "Checks"];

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
  const { script, chapters, ready } = playback;
  const [showsRoutine, setShowsRoutine] = useState(false);
  const [playsCommands, setPlaysCommands] = useState(true);
  const [showsHelp, setShowsHelp] = useState(false);
  const [chosenTab, setTab] = useState("");
  const [verdict, setVerdict] = useState("");
  const tracks = useMemo(
    () => playback.recordings.map((each) => new Track(each, chapters)),
    [playback],
  );
  const timeline = useMemo(
    () => new Timeline(playback, tracks, { showsRoutine }),
    [tracks, showsRoutine],
  );
  const player = usePlayer(timeline, chapters, run.opening);
  const { cursor } = player;
  const { side, selected, select, selectors } = useSelection(run);
  const link = useAddress(run, player, isBusy);

  const change = useStable((/** @type {Script} */ next, /** @type {Opening} */ opening) => {
    // The Back button returns to this branch at this moment.
    history.replaceState(null, "", link());
    onChange(next, opening);
  });
  // The cursor moves onto the command, so that a second command adds to it and does not replace it.
  const onCommand = useStable((/** @type {string} */ text) => {
    change(branch(catalog, script, cursor, text), {
      at: cursor + 1,
      plays: playsCommands ? "toLastEvent" : "no",
    });
  });
  const onScript = useStable((/** @type {Script} */ next) =>
    change({ ...next, check: null }, { at: cursor, plays: "no" }),
  );

  const track = tracks[side];
  const hasControls = track.recording.controls.length > 0;
  const tabs = hasControls ? [COMMANDS, EVENTS, CHECKS] : [EVENTS, CHECKS];
  const tab = tabs.includes(chosenTab) ? chosenTab : chapters.length > 0 ? EVENTS : tabs[0];
  const takeOver = () => {
    player.seek(cursor);
    setTab(COMMANDS);
    requestAnimationFrame(() =>
      document.querySelector(".commands")?.querySelector("button")?.focus(),
    );
  };
  useShortcuts(player, timeline, {
    takeOver,
    toggleRoutine: () => setShowsRoutine(!showsRoutine),
    showHelp: () => setShowsHelp(true),
    deselect: () => select(side, null),
    selectMember: (step) => {
      const count = track.recording.members.length;
      const current = selected?.type === "member" ? selected.index : step > 0 ? -1 : 0;
      select(side, { type: "member", index: (current + step + count) % count });
    },
  });

  /** @type {Scene[]} */
  const scenes = tracks.map((each, at) => ({
    track: each,
    timeline,
    cursor,
    selected: at === side ? selected : null,
    onSelect: selectors[at],
  }));
  const titles = titlesOf(catalog, playback);
  const isCompared = tracks.length > 1;
  const stages = scenes.map((scene, at) => {
    const onVerdict = (/** @type {string} */ name) => {
      select(at, null);
      setVerdict(name);
      setTab(CHECKS);
    };
    return h(Stage, { scene, ready, title: titles[at], isCompared, verdict, onVerdict });
  });
  const member = selected?.type === "member" ? track.recording.members[selected.index] : undefined;
  const commands = useMemo(
    () =>
      h(Commands, { track, script, member, playsCommands, setPlaysCommands, onCommand, onScript }),
    [track, member, playsCommands],
  );
  const scene = scenes[side];
  const sidebar = h(
    "div",
    { class: "sidebar" },
    h(
      "div",
      { class: "panel" },
      h(
        "div",
        { class: "bar" },
        h(Tabs, { label: "Tools", names: tabs, current: tab, onChange: setTab }),
      ),
      isCompared &&
        tab !== COMMANDS &&
        h(Choice, {
          label: "Side",
          value: String(side),
          options: titles.map((title, at) => [String(at), `${["left", "right"][at]}: ${title}`]),
          onChange: (value) => select(Number(value), null),
        }),
      h(
        "div",
        { class: "tab-panel", role: "tabpanel", "aria-label": tab },
        tab === COMMANDS && commands,
        tab === EVENTS && h(Events, { scene, onSeek: player.seek }),
        tab === CHECKS && h(Checks, { scene, onSeek: player.seek, onVerdict: setVerdict }),
      ),
    ),
    selected &&
      h(Inspector, { scene, item: selected, onCommand, onClose: () => select(side, null) }),
  );

  const lesson = catalog.lessons.findIndex(({ id }) => "lesson" in source && id === source.lesson);
  const title =
    catalog.lessons[lesson]?.title ??
    `${hasControls ? "Sandbox" : "Replay"}: ${titles.join(" and ")}`;
  const setup = useMemo(() => h(Setup, { catalog, playback, onChange: change }), [playback]);
  const canExtend =
    hasControls && lesson < 0 && timeline.end >= script.until && script.until < catalog.untilMax;
  const onExtend = () => change(extend(catalog, script), { at: cursor, plays: "yes" });
  return h(
    Fragment,
    null,
    h(
      Header,
      { title, isBusy },
      h("a", { class: "button quiet", href: "#" }, "All lessons"),
      h(CopyLink, { link }),
      h(IconButton, {
        icon: "keyboard",
        label: "Keyboard shortcuts",
        class: "quiet",
        onClick: () => setShowsHelp(true),
      }),
    ),
    h(
      "main",
      { class: "workbench", "aria-busy": isBusy },
      chapters.length > 0
        ? h(Caption, { chapters, player, next: catalog.lessons[lesson + 1], onTakeOver: takeOver })
        : setup,
      warningsOf(run).map((text) => h("p", { class: "warning", role: "status" }, text)),
      refusal &&
        h(
          "div",
          { class: "warning refusal" },
          h("p", { role: "alert" }, refusal),
          h(IconButton, { icon: "close", label: "Dismiss", class: "quiet", onClick: onDismiss }),
        ),
      h("div", { class: "views" }, h("div", { class: "stages-of-systems" }, stages), sidebar),
      h(Transport, {
        player,
        timeline,
        playback,
        onRoutine: setShowsRoutine,
        onExtend: canExtend ? onExtend : undefined,
      }),
    ),
    showsHelp && h(Shortcuts, { onClose: () => setShowsHelp(false) }),
  );
}

/**
 * The inspected item, and the side of a comparison to which the sidebar refers. A selected member
 * stays selected in a branch of the same systems; any other index means nothing in a new run.
 * @param {Run} run
 */
function useSelection({ playback }) {
  const [stored, store] = useState({ playback, side: 0, item: /** @type {Item | null} */ (null) });
  const select = useStable((/** @type {number} */ side, /** @type {Item | null} */ item) =>
    store({ playback, side, item }),
  );
  const selectors = useMemo(
    () => [0, 1].map((side) => (/** @type {Item} */ item) => select(side, item)),
    [],
  );
  const isSameCast = String(stored.playback.script.systems) === String(playback.script.systems);
  const side = isSameCast ? stored.side : 0;
  const { item } = stored;
  const isKept =
    isSameCast && item?.type === "member" && item.index < playback.recordings[side].members.length;
  return {
    side,
    selected: stored.playback === playback || isKept ? item : null,
    select,
    selectors,
  };
}

/**
 * Keeps the cursor in the address while the player rests, and returns a function that gives the link.
 * @param {Run} run
 * @param {{ cursor: number, isPlaying: boolean }} player
 * @param {boolean} isBusy The address then already belongs to the next run.
 */
function useAddress({ source }, { cursor, isPlaying }, isBusy) {
  const link = useStable(() => formatLink(source, cursor));
  useEffect(() => {
    if (isPlaying || isBusy) return;
    // Browsers limit how often a page may replace its address, and scrubbing would exceed that.
    const before = location.hash;
    const timer = setTimeout(() => {
      if (location.hash === before) history.replaceState(null, "", link());
    }, 250);
    return () => clearTimeout(timer);
  }, [source, cursor, isPlaying, isBusy]);
  return link;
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
