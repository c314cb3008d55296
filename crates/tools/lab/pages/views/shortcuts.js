// The keyboard shortcuts of the workbench, and the dialog that lists them.

/** @import { Player } from "../run/player.js" */
/** @import { Timeline } from "../run/timeline.js" */
import { h, useWindowEvent } from "../kit/view.js";
import { Dialog, Fields } from "../kit/widgets.js";
import { SPEEDS } from "../run/player.js";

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
 * @param {Player} player
 * @param {Timeline} timeline
 * @param {{ takeOver: () => void, toggleRoutine: () => void, showHelp: () => void,
 *   deselect: () => void, selectMember: (step: number) => void }} actions
 */
export function useShortcuts(player, timeline, actions) {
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
      h: actions.toggleRoutine,
      m: () => actions.selectMember(event.shiftKey ? -1 : 1),
      c: actions.takeOver,
      escape: actions.deselect,
      "?": actions.showHelp,
    };
    const action = keys[event.key?.toLowerCase()];
    if (!action || isTaken(event)) return;
    event.preventDefault();
    action();
  });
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

/** @param {{ onClose: () => void }} props */
export function Shortcuts({ onClose }) {
  return h(Dialog, { title: "Keyboard shortcuts", onClose }, h(Fields, { fields: SHORTCUTS }));
}
