// The words and symbols for times, roles, messages and requests, shared by all views.

/** @import { RecordedMemberState, RecordedProcess, RecordedMessage, ClientOperation, Recording, DisplayedRole } from "../types.js" */

/**
 * Each tone has a symbol, so that no view depends on colour alone.
 * @type {Record<DisplayedRole, string>}
 */
export const SYMBOLS = {
  leading: "★",
  normal: "●",
  unsettled: "▲",
  done: "✓",
  failed: "✕",
  down: "■",
};

/** @param {number} micros */
export const formatTime = (micros, digits = 3) => `${(micros / 1e6).toFixed(digits)} s`;

/** @param {number} micros */
export function formatDuration(micros) {
  if (micros >= 1e6) return `${Number((micros / 1e6).toFixed(micros < 1e7 ? 2 : 1))} s`;
  return `${Number((micros / 1e3).toFixed(micros < 1e4 ? 2 : 0))} ms`;
}

/** @param {string} text */
export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * @param {string} text
 * @param {number} length
 */
export const shorten = (text, length) =>
  text.length > length ? `${text.slice(0, Math.max(1, length - 1))}…` : text;

/**
 * A member's name for a narrow column. It keeps the id, which is what tells members apart.
 * @param {RecordedProcess} member
 */
export const shortName = ({ id, name }) =>
  name.length > 13 ? `${shorten(name.split(" ")[0], 12 - id.length)} ${id}` : name;

/**
 * @param {Recording} recording
 * @param {RecordedMessage} message
 */
export const kindOf = (recording, message) =>
  recording.kinds[recording.contents[message.content].kind];

/**
 * @param {Recording} recording
 * @param {RecordedMessage} message
 */
export function describeMessage(recording, message) {
  const [from, to] = [recording.members[message.from], recording.members[message.to]];
  return `${kindOf(recording, message).name} from ${from.name} to ${to.name}`;
}

/**
 * What the client knows about its request at a time.
 * @param {ClientOperation} operation
 * @param {number} time
 */
export const outcomeAt = ({ returned, outcome }, time) =>
  returned === null || returned > time ? "pending" : outcome;

/**
 * @param {ClientOperation} operation
 * @param {number} time
 * @param {string} [detail] Follows the result.
 */
export function describeOperation(operation, time, detail) {
  if (outcomeAt(operation, time) === "pending") return `${operation.request} … waits`;
  return `${operation.request} ${describeResult(operation)}${detail ? ` (${detail})` : ""}`;
}

/** @param {ClientOperation} operation */
export const describeResult = ({ outcome, result }) =>
  `${{ succeeded: "→", failed: "✕", unknown: "→ unknown:" }[outcome]} ${result}`;

/**
 * The commands whose text does not explain itself. `$1` is the first argument.
 * @type {Record<string, string | undefined>}
 */
const COMMAND_TEXTS = {
  partition: "cut off $1",
  cut: "block $1→$2",
  hold: "delay $1→$2",
  break: "break link $1–$2",
  heal: "heal network",
  crash: "crash",
  restart: "restart",
  pause: "pause $2 ms",
  clock: "clock +$2 ms",
  timer: "timer fires",
  commit: "the application asks to commit",
  refuse: "rolls back",
  reject: "refuses from now on",
  sicken: "falls sick",
  connect: "move to $2",
};

/**
 * A command as a label on the lane of the member that it concerns.
 * @param {string} text
 */
export function describeCommand(text) {
  const words = text.split(" ");
  return COMMAND_TEXTS[words[0]]?.replace(/\$(\d)/g, (_, at) => words[at]) ?? text;
}

/** @param {RecordedMemberState} state */
export function describeRole({ role, tone, isPaused, fields }) {
  if (isPaused) return `‖ paused ${role}`;
  const hasToken = fields.some(([name, value]) => name === "holds token" && value === "true");
  return `${SYMBOLS[tone]} ${hasToken && tone === "leading" ? "has the token" : role}`;
}
