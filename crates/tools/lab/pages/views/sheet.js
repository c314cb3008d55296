// Draws a part of the space-time diagram: times, lanes in the colours of the roles, messages as
// arrows, and commands as flags.

/** @import { VNode } from "../vendor/preact.js" */
/** @import { Change } from "../run/track.js" */
/** @import { Scene } from "./scene.js" */
import { classes, h } from "../kit/view.js";
import {
  describeResult,
  formatDuration,
  formatTime,
  SYMBOLS,
  shorten,
  shortName,
} from "../run/format.js";
import { countUntil } from "../run/search.js";
import { drawMessages } from "./arrows.js";
import { LabelSpace, selectedIndex, textWidth } from "./scene.js";

/** The height of the time axis above the lanes. */
export const TOP = 18;
/** Labels are placed from this far before the sheet, so that neighbouring sheets mostly agree. */
const LEAD = 160;

/**
 * A member's lane. The member is -1 for the lane that all members without their own share.
 * @typedef {{ member: number, label: string, y: number, phases: Change[] }} Lane
 */
/**
 * A label starts at `x`, at the first of the heights `ys` that is free; otherwise it is left out.
 * @typedef {{ text: string, kind: string, x: number, ys: number[] }} Label
 */
/**
 * @typedef {object} Sheet
 * @property {Scene} scene
 * @property {Lane[]} lanes
 * @property {number} start
 * @property {number} end
 * @property {number} height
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
 * @param {Scene} scene
 * @param {Lane[]} lanes
 * @param {number} left
 * @param {number} width
 * @param {number} height
 */
export function drawSheet(scene, lanes, left, width, height) {
  const axis = scene.timeline.space;
  const space = new LabelSpace();
  /** @type {VNode[]} */
  const labels = [];
  /** @type {Sheet} */
  const sheet = {
    scene,
    lanes,
    start: axis.timeAt(left - LEAD),
    end: axis.timeAt(left + width + LEAD / 2),
    height,
    xOf: (time) => axis.positionOf(time) - left,
    label({ text, kind, x, ys }) {
      const length = textWidth(text, 10.5);
      const y = ys.find((y) =>
        space.claim({ x: x + length / 2, y, width: length + 4, height: 11 }),
      );
      if (y !== undefined)
        labels.push(h("text", { class: `label halo ${kind}`, x, y: y + 3.5 }, text));
    },
  };
  // The order of these calls is the labels' priority.
  const flags = drawNotes(sheet);
  labelResults(sheet);
  const bands = lanes.map((lane) => drawLane(sheet, lane));
  const arrows = drawMessages(sheet);
  const layers = [drawTimes(sheet), bands, arrows, flags, labels];
  return h(
    "g",
    null,
    layers.map((layer) => h("g", null, layer)),
  );
}

/**
 * Shades each idle stretch and says how long it is, and labels other events with their time.
 * @param {Sheet} sheet
 */
function drawTimes({ scene: { timeline }, start, end, height, xOf }) {
  const { times } = timeline.space;
  const first = Math.max(0, countUntil(times, start, Number) - 1);
  const last = Math.min(times.length - 1, countUntil(times, end, Number));
  const space = new LabelSpace();
  const parts = [];
  for (let index = first; index < last; index++) {
    const duration = times[index + 1] - times[index];
    if (duration <= timeline.idle) continue;
    const [x, width] = [xOf(times[index]), xOf(times[index + 1]) - xOf(times[index])];
    space.reserve({ x: x + width / 2, y: 0, width: width - 8, height: 1 });
    parts.push(
      h("rect", { class: "idle", x: x + 5, width: width - 10, height }),
      h("text", { class: "tick gap", x: x + width / 2, y: 12 }, `+${formatDuration(duration)}`),
    );
  }
  // Ticks depend only on positions in the whole run, so that they stay in place while scrolling.
  const { positions } = timeline.space;
  for (let index = first; index <= last; index++) {
    if (Math.floor(positions[index] / 110) === Math.floor(positions[index - 1] / 110)) continue;
    const x = xOf(times[index]);
    if (!space.claim({ x: x + 28, y: 0, width: 56, height: 1 })) continue;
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
  const { scene, start, end, xOf } = sheet;
  const { track } = scene;
  const base = h("line", { class: "grid", x1: xOf(start), x2: xOf(end), y1: y, y2: y });
  if (member < 0) return [base];
  const { kind } = track.recording.members[member];
  const [first, last] = [start, end].map((time) => countUntil(phases, time, ({ at }) => at));
  const shown = phases.slice(Math.max(0, first - 1), last);
  return shown.map(({ at, state: { role, tone, isPaused } }, index) => {
    const [x1, x2] = [xOf(Math.max(start, at)), xOf(shown[index + 1]?.at ?? end)];
    if (kind === "server" && (at >= start || start === scene.timeline.start) && x2 - x1 > 12) {
      const text = isPaused ? "‖ paused" : `${SYMBOLS[tone]} ${role}`;
      sheet.label({ text, kind: `phase tone-${tone}`, x: x1 + 3, ys: [y - 9] });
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
  const { notes } = scene.track.recording;
  const [first, last] = [start - 1, end].map((time) => countUntil(notes, time, ({ at }) => at));
  const flags = [];
  for (let index = first; index < last; index++) {
    const { at, member, kind, text } = notes[index];
    const lane = lanes.find((each) => each.member === member);
    if (kind === "report" && !lane) continue;
    const [x, y] = [xOf(at), lane?.y ?? TOP + 5];
    if (kind !== "report") {
      const ys = lane ? [y + 10, y - 9] : [y, y + 11];
      sheet.label({ text: shorten(text, 30), kind: `flag ${kind}`, x: x + 7, ys });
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
 * Writes each result on its client's lane. The text ends at the result's time, so that all of it is
 * in the past when the cursor rests there.
 * @param {Sheet} sheet
 */
function labelResults({ scene, lanes, start, end, xOf, label }) {
  for (const operation of scene.track.recording.operations) {
    const { client, returned, outcome } = operation;
    if (returned === null || returned < start || returned > Math.min(end, scene.cursor)) continue;
    const y = lanes.find(({ member }) => member === client)?.y;
    if (y === undefined) continue;
    const text = shorten(describeResult(operation), 24);
    label({
      text,
      kind: `result ${outcome}`,
      x: xOf(returned) - textWidth(text, 11),
      ys: [y + 9, y - 9],
    });
  }
}
