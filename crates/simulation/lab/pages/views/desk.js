// The state that all parts of the workbench share: the cursor, the selection and the sidebar's tab,
// and the actions that turn the reader's commands into new scripts.

/** @import { Run } from "../main.js" */
/** @import { Opening } from "../run/player.js" */
/** @import { Script } from "../types.js" */
/** @import { Item, Scene } from "./scene.js" */
import { useEffect, useMemo, useStable, useState } from "../kit/view.js";
import { formatLink } from "../run/link.js";
import { usePlayer } from "../run/player.js";
import { branch, titlesOf } from "../run/script.js";
import { useTimeWindow } from "../run/time-window.js";
import { Timeline } from "../run/timeline.js";
import { Track } from "../run/track.js";

export const [COMMANDS, EVENTS, CHECKS] = ["Commands", "Events", "Checks"];

/** @typedef {ReturnType<typeof useDesk>} Desk */

/**
 * @param {Run} run
 * @param {boolean} isBusy
 * @param {(script: Script, opening: Opening) => void} onChange
 */
export function useDesk(run, isBusy, onChange) {
  const { catalog, playback } = run;
  const { script, chapters } = playback;
  const [showsRoutine, setShowsRoutine] = useState(false);
  const [playsCommands, setPlaysCommands] = useState(true);
  const [chosenTab, setTab] = useState("");
  const [verdict, setVerdict] = useState("");
  const tracks = useMemo(
    () => playback.recordings.map((each, side) => new Track(each, chapters, side)),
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
  // A lesson shows only its own panels, until the reader asks for all.
  const [expanded, setExpanded] = useState(/** @type {Run["playback"] | null} */ (null));
  const chapter = expanded === playback ? undefined : chapters[player.chapter];
  const showAllPanels = (/** @type {boolean} */ isOn) => setExpanded(isOn ? playback : null);
  const timeWindow = useTimeWindow(timeline, cursor, chapter);
  const highlights = useMemo(
    () =>
      tracks.map((_, side) => {
        const own = chapter?.highlights.filter((each) => each.side === side) ?? [];
        return new Map(own.map((each) => [each.key, each]));
      }),
    [tracks, chapter],
  );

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

  /** @type {Scene[]} */
  const scenes = tracks.map((each, at) => ({
    track: each,
    timeline,
    cursor,
    selected: at === side ? selected : null,
    onSelect: selectors[at],
    highlights: highlights[at],
    since: chapter?.start ?? 0,
    fields: chapter?.fields ?? null,
  }));
  const hasControls = tracks[side].recording.controls.length > 0;
  const tabs = hasControls ? [COMMANDS, EVENTS, CHECKS] : [EVENTS, CHECKS];
  const tab = tabs.includes(chosenTab) ? chosenTab : chapters.length > 0 ? EVENTS : tabs[0];

  return {
    ...{ run, timeline, player, scenes, titles: titlesOf(catalog, playback), hasControls },
    ...{ side, selected, select, tabs, tab, setTab, verdict, setVerdict },
    ...{ chapter, showAllPanels, timeWindow },
    ...{ setShowsRoutine, playsCommands, setPlaysCommands, link, change, onCommand },
  };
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
 * Keeps the cursor in the address while the player rests, and returns a function that gives the
 * link.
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
