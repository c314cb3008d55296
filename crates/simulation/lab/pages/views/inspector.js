// The details of the selected member, message, request or note, with the commands that concern it.

/** @import { RecordedProcess } from "../types.js" */
/** @import { Item, Scene } from "./scene.js" */
import { h } from "../kit/view.js";
import { Fields, IconButton } from "../kit/widgets.js";
import { quickCommands } from "../run/controls.js";
import { capitalize, formatDuration, formatTime, kindOf, outcomeAt } from "../run/format.js";

/**
 * @typedef {{ title: string, about: string, fields: [string, string][], members: RecordedProcess[] }} Details
 */

const OUTCOMES = {
  pending: "The client still waits for the result.",
  succeeded: "The request took effect.",
  failed: "The request did not take effect, and never will.",
  unknown: "The client cannot know whether the request takes effect.",
};
const NOTES = {
  command: "Command",
  refused: "Command without effect",
  report: "Report",
  violation: "Violation",
};

/**
 * @param {{ scene: Scene, item: Item, onCommand: (text: string) => void,
 *   onClose: () => void }} props
 */
export function Inspector({ scene, item, onCommand, onClose }) {
  const { title, about, fields, members } = { member, message, operation, note }[item.type](
    scene,
    item.index,
  );
  const commands = members.length > 0 ? quickCommands(scene.track.recording, members) : [];
  const buttons = commands.map(({ control, text }) =>
    h(
      "button",
      {
        key: text,
        type: "button",
        class: "small",
        title: `${text}: ${control.about}`,
        onClick: () => onCommand(text),
      },
      control.label,
    ),
  );
  return h(
    "section",
    { class: "panel inspector", "aria-label": "Inspector" },
    h(
      "div",
      { class: "bar" },
      h("h2", { "aria-live": "polite" }, title),
      h(IconButton, {
        icon: "close",
        label: "Close the inspector",
        class: "quiet small",
        onClick: onClose,
      }),
    ),
    h(
      "div",
      { class: "scrolls", tabIndex: 0, role: "group", "aria-label": "Details" },
      h("p", null, about),
      buttons.length > 0 && h("div", { class: "row" }, buttons),
      h(Fields, { fields }),
    ),
  );
}

/** @type {(scene: Scene, index: number) => Details} */
function member({ track, cursor }, index) {
  const actor = track.recording.members[index];
  const { role, about, fields, isPaused } = track.stateAt(index, cursor);
  const timer = track.timerAt(index, cursor);
  return {
    title: `${capitalize(actor.name)}: ${role}${isPaused ? ", paused" : ""}`,
    about,
    fields: timer
      ? [...fields, ["next timer", `in ${formatDuration(timer.due - cursor)}`]]
      : fields,
    members: [actor],
  };
}

/** @type {(scene: Scene, index: number) => Details} */
function message({ track: { recording } }, index) {
  const found = recording.messages[index];
  const { sent, ended, isLost, content } = found;
  const { name, about } = kindOf(recording, found);
  const members = [recording.members[found.from], recording.members[found.to]];
  return {
    title: `${name} ${members[0].id} → ${members[1].id}`,
    about,
    fields: [
      ...recording.contents[content].fields,
      ["sent", `${formatTime(sent, 6)} by ${members[0].name}`],
      [isLost ? "lost" : "arrives", ended === null ? "not in this run" : formatTime(ended, 6)],
    ],
    members,
  };
}

/** @type {(scene: Scene, index: number) => Details} */
function operation({ track: { recording }, cursor }, index) {
  const found = recording.operations[index];
  const { client, request, invoked, returned, result } = found;
  const outcome = outcomeAt(found, cursor);
  /** @type {[string, string][]} */
  const fields = [
    ["client", recording.members[client].name],
    ["sent", formatTime(invoked, 6)],
  ];
  if (outcome !== "pending")
    fields.push(["result", result], ["took", formatDuration(Number(returned) - invoked)]);
  return { title: request, about: OUTCOMES[outcome], fields, members: [] };
}

/** @type {(scene: Scene, index: number) => Details} */
function note({ track: { recording } }, index) {
  const { at, kind, text, member } = recording.notes[index];
  /** @type {[string, string][]} */
  const fields = [["time", formatTime(at, 6)]];
  if (member !== null) fields.push(["member", recording.members[member].name]);
  return { title: NOTES[kind], about: text, fields, members: [] };
}
