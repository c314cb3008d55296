// The keyboard shortcuts of the workbench, and the dialog that lists them.

/** @import { Desk } from "./desk.js" */
import { Fragment, h, useState, useWindowEvent } from "../kit/view.js";
import { Dialog, Fields, IconButton } from "../kit/widgets.js";
import { SPEEDS } from "../run/player.js";
import { COMMANDS } from "./desk.js";

/** @type {[string, string][]} */
const SHORTCUTS = [
  ["Space or K", "Play or pause"],
  ["← →", "Step back or forward"],
  ["Home, End", "Go to the start or the end"],
  ["P, N", "Previous or next chapter"],
  ["− +", "Slower or faster"],
  ["H", "Show or hide heartbeats"],
  ["M, Shift+M", "Inspect the next or the previous member"],
  ["C", "Pause and go to the commands"],
  ["Esc", "Close the inspector"],
  ["Tab, Enter", "Reach and use any control, member or event"],
  ["?", "Show this list"],
];

/**
 * Handles the shortcuts, and shows the button that lists them.
 * @param {{ desk: Desk }} props
 */
export function Keyboard({ desk }) {
  const { player, timeline, side, selected, select } = desk;
  const [showsHelp, setShowsHelp] = useState(false);
  const showHelp = () => setShowsHelp(true);
  const selectMember = (/** @type {number} */ step) => {
    const count = desk.scenes[side].track.recording.members.length;
    if (count === 0) return;
    const current = selected?.type === "member" ? selected.index : step > 0 ? -1 : 0;
    select(side, { type: "member", index: (current + step + count) % count });
  };
  const changeSpeed = (/** @type {number} */ step) =>
    player.setSpeed(SPEEDS[SPEEDS.indexOf(player.speed) + step] ?? player.speed);
  useWindowEvent("keydown", (event) => {
    /** @type {Record<string, (() => void) | undefined>} */
    const keys = {
      " ": player.toggle,
      k: player.toggle,
      arrowleft: player.stepBack,
      arrowright: player.stepForward,
      home: () => player.seek(timeline.start),
      end: () => player.seek(timeline.end),
      p: () => player.openChapter(player.chapter - 1),
      n: () => player.openChapter(player.chapter + 1),
      "-": () => changeSpeed(-1),
      "+": () => changeSpeed(1),
      "=": () => changeSpeed(1),
      h: () => desk.setShowsRoutine(!timeline.showsRoutine),
      m: () => selectMember(event.shiftKey ? -1 : 1),
      c: () => takeOver(desk),
      escape: () => select(side, null),
      "?": showHelp,
    };
    const action = keys[event.key?.toLowerCase()];
    if (!action || isTaken(event)) return;
    event.preventDefault();
    action();
  });
  const onClose = () => setShowsHelp(false);
  return h(
    Fragment,
    null,
    h(IconButton, {
      icon: "keyboard",
      label: "Keyboard shortcuts",
      class: "quiet",
      onClick: showHelp,
    }),
    showsHelp &&
      h(Dialog, { title: "Keyboard shortcuts", onClose }, h(Fields, { fields: SHORTCUTS })),
  );
}

/**
 * Pauses, and moves the focus to the commands once they are shown.
 * @param {Desk} desk
 */
export function takeOver({ player, setTab, showAllPanels }) {
  player.seek(player.cursor);
  showAllPanels(true);
  setTab(COMMANDS);
  requestAnimationFrame(() =>
    document.querySelector(".commands")?.querySelector("button")?.focus(),
  );
}

/**
 * Whether the browser or the focused control has its own use for the key.
 * @param {KeyboardEvent} event
 */
function isTaken({ target, key, defaultPrevented, ctrlKey, metaKey, altKey }) {
  if (defaultPrevented || ctrlKey || metaKey || altKey) return true;
  if (!(target instanceof Element)) return false;
  if (target.closest("dialog, select, input:not([type=range], [type=checkbox])")) return true;
  return key === " " && target.matches("button, summary, [type=checkbox]");
}
