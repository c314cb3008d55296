// Draws a part of the space-time diagram: times, lanes in the colours of the roles, messages as
// arrows, and commands as flags.

/** @import { Change } from "../run/track.js" */
/** @import { Scene } from "./scene.js" */
import { classes, h } from "../kit/view.js";
import {
  describeCommand,
  describeOperation,
  describeResult,
  describeRole,
  formatDuration,
  formatTime,
  outcomeAt,
  shorten,
  shortName,
} from "../run/format.js";
import { clamp, countUntil } from "../run/search.js";
import { drawMessages } from "./arrows.js";
import { drawText, LabelSpace, selectedIndex, textWidth } from "./scene.js";

/** The height of the time axis above the lanes. */
export const TOP = 18;
/** Labels are placed from this far before the sheet, so that neighbouring sheets mostly agree. */
const LEAD = 160;
/** A role that lasts at most this many microseconds only lies between two commands. */
const COMMAND_GAP = 20;

/**
 * A member's lane. The member is -1 for the lane that all members without their own share.
 * @typedef {{ member: number, label: string, y: number, phases: Change[] }} Lane
 */
/**
 * A label starts at `x`, at the first of the heights `ys` that is free; otherwise it is left out.
 * A label with the `key` of a highlight is never left out. `at` is the time of its event.
 * At the other heights, it moves to the right by `slope` for each unit, to stay on its arrow.
 * @typedef {{ text: string, kind: string, at: number, x: number, ys: number[], slope?: number,
 *   key?: string }} Label
 */
/**
 * @typedef {object} Sheet
 * @property {Scene} scene
 * @property {Lane[]} lanes
 * @property {number} start
 * @property {number} end
 * @property {number} width
 * @property {number} height
 * @property {boolean} isWhole Whether it is for a file, and leaves out no message.
 * @property {(time: number) => number} xOf
 * @property {(label: Label) => void} label
 */

/**
 * Gives each member a lane. If there is not enough room, it prefers the selected member, then those
 * that commands concern, then servers.
 * @param {Scene} scene
 * @param {number} room
 * @param {number} height
 * @returns {Lane[]}
 */
export function chooseLanes(scene, room, height) {
  const { members, notes } = scene.track.recording;
  const selected = selectedIndex(scene, "member");
  let shown = members.map((_, index) => index);
  if (members.length > room) {
    const named = notes.flatMap(({ kind, member }) => (kind === "command" ? (member ?? []) : []));
    const servers = shown.filter((index) => members[index].kind === "server");
    const wanted = new Set(
      [selected, ...named, ...servers, ...shown].filter((index) => index >= 0),
    );
    shown = [...[...wanted].slice(0, Math.max(2, room - 1)).sort((a, b) => a - b), -1];
  }
  const gap = (height - TOP - 10) / shown.length;
  return shown.map((member, at) => ({
    member,
    label: member < 0 ? `${members.length - shown.length + 1} others` : shortName(members[member]),
    phases: member < 0 ? [] : scene.track.phases(member, scene.timeline),
    y: TOP + 6 + gap * (at + 0.5),
  }));
}

/**
 * Draws the positions from `left` on, with `left` at x = 0: browsers round large coordinates.
 * Returns the labels of a chapter separately, since they are drawn above the cursor.
 * @param {Scene} scene
 * @param {Lane[]} lanes
 * @param {{ zoom: number, left: number, width: number, height: number, isWhole?: boolean }} part
 */
export function drawSheet(scene, lanes, { zoom, left, width, height, isWhole = false }) {
  const axis = scene.timeline.space;
  /** @type {Label[]} */
  const labels = [];
  /** @type {Sheet} */
  const sheet = {
    scene,
    lanes,
    start: axis.timeAt((left - LEAD) / zoom),
    end: axis.timeAt((left + width + LEAD / 2) / zoom),
    width,
    height,
    isWhole,
    xOf: (time) => zoom * axis.positionOf(time) - left,
    label: (label) => labels.push(label),
  };
  // The order of these calls is the labels' priority.
  const flags = [drawNotes(sheet), drawSyncs(sheet)];
  labelRequests(sheet);
  const arrows = drawMessages(sheet);
  const bands = lanes.map((lane) => drawLane(sheet, lane));
  const space = new LabelSpace();
  const isMarked = (/** @type {Label} */ { key = "" }) => scene.highlights.has(key);
  const marked = labels
    .filter(isMarked)
    .map((label) => placeHighlight(label, space, width, height));
  // A chapter's sheet is its window. It labels only the past, and only where the label fits.
  const isChapter = scene.fields !== null && !isWhole;
  const fits = (/** @type {Label} */ { at, x, text }) =>
    at <= scene.cursor && x >= 0 && x + textWidth(text, 10.5) <= width;
  const texts = labels
    .filter((label) => !isMarked(label) && (!isChapter || fits(label)))
    .map((label) => placeLabel(label, space));
  const layers = [drawTimes(sheet, isChapter ? 0 : -Infinity), bands, arrows, flags];
  return {
    plain: h(
      "g",
      null,
      [...layers, !isChapter && texts].map((layer) => h("g", null, layer)),
    ),
    marked: h("g", null, h("g", null, isChapter && texts), marked),
  };
}

/**
 * @param {Label} label
 * @param {LabelSpace} space
 */
function placeLabel({ text, kind, x, ys, slope = 0 }, space) {
  const width = textWidth(text, 10.5) + 4;
  const boxes = ys.map((y) => ({ x: x + slope * (y - ys[0]) + width / 2, y, width, height: 11 }));
  const box = boxes.find((each) => space.claim(each));
  return box && drawText(text, { x: box.x - width / 2, y: box.y + 3.5, class: `label ${kind}` });
}

/**
 * Moves a highlight's label into the sheet, and then aside until it covers no other.
 * @param {Label} label
 * @param {LabelSpace} space
 * @param {number} right
 * @param {number} bottom
 */
function placeHighlight({ text, kind, x, ys, slope = 0, key }, space, right, bottom) {
  if (x > right + LEAD) return null;
  const [width, height] = [textWidth(text, 11) + 12, 15];
  const boxes = [0, 1, -1, 2, -2, 3, -3].flatMap((lines) =>
    ys.map((y) => ({
      x: clamp(x + slope * (y - ys[0]), 5, right - width) + width / 2,
      y: clamp(y + lines * height, TOP + 6, bottom - 9),
      width,
      height,
    })),
  );
  const box = boxes.find((each) => space.claim(each)) ?? boxes[0];
  return drawText(text, { x: box.x - width / 2, y: box.y + 3.5, class: `label ${kind}`, key });
}

/**
 * Shades each idle stretch and says how long it is, and labels other events with their time.
 * @param {Sheet} sheet
 * @param {number} left No label starts before this.
 */
function drawTimes({ scene: { timeline }, start, end, height, xOf }, left) {
  const { times } = timeline.space;
  const first = Math.max(0, countUntil(times, start, Number) - 1);
  const last = Math.min(times.length - 1, countUntil(times, end, Number));
  const space = new LabelSpace();
  const parts = [];
  for (let index = first; index < last; index++) {
    const duration = times[index + 1] - times[index];
    if (duration <= timeline.idle) continue;
    const [x, width] = [xOf(times[index]), xOf(times[index + 1]) - xOf(times[index])];
    parts.push(h("rect", { class: "idle", x: x + width / 10, width: width * 0.8, height }));
    if (x + width / 2 - 23 < left) continue;
    if (!space.claim({ x: x + width / 2, y: 0, width: 46, height: 1 })) continue;
    parts.push(
      h("text", { class: "tick gap", x: x + width / 2, y: 12 }, `+${formatDuration(duration)}`),
    );
  }
  // Ticks depend only on positions in the whole run, so that they stay in place while scrolling.
  const { positions } = timeline.space;
  for (let index = first; index <= last; index++) {
    if (Math.floor(positions[index] / 110) === Math.floor(positions[index - 1] / 110)) continue;
    const x = xOf(times[index]);
    if (x < left || !space.claim({ x: x + 28, y: 0, width: 56, height: 1 })) continue;
    parts.push(
      h("line", { class: "grid", x1: x, x2: x, y1: 3, y2: height }),
      h("text", { class: "tick", x: x + 3, y: 12 }, formatTime(times[index])),
    );
  }
  return parts;
}

/**
 * @param {Sheet} sheet
 * @param {Lane} lane
 */
function drawLane(sheet, { member, y, phases }) {
  const { scene, start, end, width, xOf } = sheet;
  const { track } = scene;
  const base = h("line", { class: "grid", x1: xOf(start), x2: xOf(end), y1: y, y2: y });
  if (member < 0) return [base];
  const { kind } = track.recording.members[member];
  const [first, last] = [start, end].map((time) => countUntil(phases, time, ({ at }) => at));
  const shown = phases.slice(Math.max(0, first - 1), last);
  return shown.map(({ at, state }, index) => {
    const { role, tone, isPaused } = state;
    const until = shown[index + 1]?.at ?? end;
    const [x1, x2] = [xOf(Math.max(start, at)), xOf(until)];
    // A chapter repeats the role at the left edge of its window.
    const x = scene.fields !== null ? Math.max(x1, 0) : x1;
    const isNamed = at >= start || start === scene.timeline.start || scene.fields !== null;
    if (kind === "server" && isNamed && x2 - x > 12 && until - at > COMMAND_GAP) {
      const text = describeRole(state);
      // A role that begins near the right edge of a chapter's window is named a little earlier.
      const isInWindow = scene.fields !== null && x < width;
      const left = isInWindow ? Math.min(x + 3, width - textWidth(text, 11) - 8) : x + 3;
      sheet.label({ text, kind: `phase tone-${tone}`, at, x: left, ys: [y - 9, y + 10] });
    }
    const name = classes("band", kind, `tone-${tone}`, isPaused && "paused");
    return h("line", { class: name, x1, x2, y1: y, y2: y }, h("title", null, role));
  });
}

/**
 * @param {Sheet} sheet
 */
function drawNotes(sheet) {
  const { scene, lanes, start, end, height, xOf } = sheet;
  const { notes, operations } = scene.track.recording;
  const [first, last] = [start - 1, end].map((time) => countUntil(notes, time, ({ at }) => at));
  const flags = [];
  for (let index = first; index < last; index++) {
    const { at, member, kind, text } = notes[index];
    const lane = lanes.find((each) => each.member === member);
    const key = `note ${index}`;
    const isMarked = scene.highlights.has(key);
    // A lesson shows only the reports that it points at.
    if (kind === "report" && (!lane || (scene.fields && !isMarked))) continue;
    const [x, y] = [xOf(at), lane?.y ?? TOP + 5];
    if (kind !== "report" || isMarked) {
      const ys = lane ? [y + 11, y - 10, y + 22] : [y, y + 11];
      const request = operations.find((each) => each.invoked === at && each.client === member);
      const words = kind === "command" ? (request?.request ?? describeCommand(text)) : text;
      const label = shorten(words, isMarked ? 60 : 36);
      sheet.label({ text: label, kind: `flag ${kind}`, at, x: x + 7, ys, key });
    }
    flags.push(
      h(
        "g",
        { class: `note ${kind}`, onClick: () => scene.onSelect({ type: "note", index }) },
        h("title", null, text),
        !lane && h("line", { x1: x, x2: x, y1: y, y2: height }),
        kind === "report"
          ? h("circle", { cx: x, cy: y, r: 3 })
          : h("path", { d: `M${x} ${y - 6}l6 6l-6 6l-6 -6z` }),
      ),
    );
  }
  return flags;
}

/**
 * Marks the disk syncs that the chapter points at.
 * @param {Sheet} sheet
 */
function drawSyncs({ scene, lanes, start, xOf, label }) {
  return [...scene.highlights.keys()].map((key) => {
    const [at, member] = scene.track.recording.syncs[Number(key.split("sync ")[1])] ?? [-1, -1];
    const y = lanes.find((lane) => lane.member === member)?.y;
    if (at < start || y === undefined) return null;
    label({ text: "disk sync", kind: "flag", at, x: xOf(at) - 28, ys: [y + 14, y - 14], key });
    return h("rect", { class: "sync", x: xOf(at) - 4, y: y - 4, width: 8, height: 8 });
  });
}

/**
 * Writes each result on its client's lane. The text ends at the result's time, so that all of it is
 * in the past when the cursor rests there. A highlighted request is named in full.
 * @param {Sheet} sheet
 */
function labelRequests({ scene: { track, cursor, highlights }, lanes, start, end, xOf, label }) {
  track.recording.operations.forEach((operation, index) => {
    const { client, invoked, returned } = operation;
    const key = `operation ${index}`;
    const mark = highlights.get(key);
    const outcome = outcomeAt(operation, cursor);
    const at = outcome === "pending" ? invoked : Number(returned);
    const y = lanes.find(({ member }) => member === client)?.y;
    if (y === undefined || at < start || at > Math.min(end, cursor)) return;
    if (outcome === "pending" && !mark) return;
    const text = mark
      ? describeOperation(operation, cursor, mark.detail)
      : shorten(describeResult(operation), 30);
    // A coordinator's lane already names the outcome, as its role.
    if (text === describeRole(track.stateAt(client, at))) return;
    const x = xOf(at) - (outcome === "pending" ? -8 : textWidth(text, 11));
    label({ text, kind: `result ${outcome}`, at, x, ys: [y + 11, y - 10], key });
  });
}
