// Draws a part of the space-time diagram: times, lanes in the colours of the roles, messages as
// arrows, and commands as flags.

/** @import { VNode } from "../vendor/preact.js" */
/** @import { Change } from "../run/track.js" */
/** @import { Scene } from "./scene.js" */
import { classes, h } from "../kit/view.js";
import {
  describeMessage,
  formatDuration,
  formatTime,
  kindOf,
  SYMBOLS,
  shorten,
  shortName,
} from "../run/format.js";
import { countUntil } from "../run/search.js";
import { arrowhead, cross, LabelSpace, selectedIndex, textWidth } from "./scene.js";

/** The height of the time axis above the lanes. */
export const TOP = 18;
/** More arrows than this would be a solid area, and slow to draw. */
const ARROWS_MAX = 400;
/** Labels are placed from this far before the sheet, so that neighbouring sheets mostly agree. */
const LEAD = 160;

/**
 * A member's lane. The member is -1 for the lane that all members without their own share.
 * @typedef {{ member: number, label: string, y: number, phases: Change[] }} Lane
 */
/**
 * @typedef {object} Sheet
 * @property {Scene} scene
 * @property {Lane[]} lanes
 * @property {number} start
 * @property {number} end
 * @property {number} height
 * @property {(time: number) => number} xOf
 * @property {LabelSpace} space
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
  /** @type {Sheet} */
  const sheet = {
    scene,
    lanes,
    start: axis.timeAt(left - LEAD),
    end: axis.timeAt(left + width + LEAD / 2),
    height,
    xOf: (time) => axis.positionOf(time) - left,
    space: new LabelSpace(),
  };
  /** @type {VNode[]} */
  const labels = [];
  // The order of these calls is the labels' priority.
  const flags = drawNotes(sheet, labels);
  const bands = lanes.map((lane) => drawLane(sheet, lane, labels));
  const arrows = drawMessages(sheet, labels);
  const layers = [drawTimes(sheet), bands, arrows, flags, labels];
  return h(
    "g",
    null,
    layers.map((layer) => h("g", null, layer)),
  );
}

/**
 * Adds a label that starts at `x`, at the first of the heights that is free.
 * @param {Sheet} sheet
 * @param {VNode[]} labels
 * @param {{ text: string, kind: string, x: number, ys: number[] }} label
 */
function place({ space }, labels, { text, kind, x, ys }) {
  const width = textWidth(text, 10.5);
  const y = ys.find((y) => space.claim({ x: x + width / 2, y, width: width + 4, height: 11 }));
  if (y !== undefined) labels.push(h("text", { class: `label halo ${kind}`, x, y: y + 3.5 }, text));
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
 * @param {VNode[]} labels
 */
function drawLane(sheet, { member, y, phases }, labels) {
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
      place(sheet, labels, { text, kind: `phase tone-${tone}`, x: x1 + 3, ys: [y - 9] });
    }
    const name = classes("band", kind, `tone-${tone}`, isPaused && "paused");
    return h("line", { class: name, x1, x2, y1: y, y2: y }, h("title", null, role));
  });
}

/**
 * @param {Sheet} sheet
 * @param {VNode[]} labels
 */
function drawMessages(sheet, labels) {
  const { scene, lanes, start, end, xOf } = sheet;
  const { track, timeline } = scene;
  const { recording } = track;
  const heights = new Map(lanes.map(({ member, y }) => [member, y]));
  const yOf = (/** @type {number} */ member) => heights.get(member) ?? heights.get(-1) ?? 0;
  const selected = selectedIndex(scene, "message");
  const shown = track.messagesBetween(start, end).filter((index) => {
    const { from, to } = recording.messages[index];
    const isHidden = !timeline.showsRoutine && track.isRoutine(index) && index !== selected;
    return !isHidden && yOf(from) !== yOf(to);
  });
  const named = new Set();
  return shown.slice(-ARROWS_MAX).map((index) => {
    const message = recording.messages[index];
    const [x1, y1] = [xOf(message.sent), yOf(message.from)];
    const isCutShort = message.isLost || message.ended === null;
    const x2 = xOf(track.shownUntil(message));
    const y2 = y1 + (yOf(message.to) - y1) * (isCutShort ? 0.55 : 1);
    const gap = Math.sign(y2 - y1) * (lanes[1].y - lanes[0].y);
    const { d, angle } = route({ x1, y1, x2, y2 }, gap);
    const { name } = kindOf(recording, message);
    // A broadcast and the responses to it each get one label.
    const group = `${name} ${Math.round((message.sent - timeline.start) / (timeline.idle / 4))}`;
    if (!named.has(group) && message.sent >= start) {
      named.add(group);
      // Between two lanes, a label covers neither.
      const ys = [0.5, 1.5, 0.25, 0.75]
        .map((share) => y1 + gap * share)
        .filter((y) => (y - y1) / (y2 - y1) < 1);
      const x = x1 + Math.min(60, ((x2 - x1) * gap) / (y2 - y1) / 2) - textWidth(name, 10.5) / 2;
      if (!track.isSwarm) place(sheet, labels, { text: name, kind: "name", x, ys });
    }
    return h(
      "g",
      {
        key: index,
        class: classes(
          "arrow",
          (track.isRoutine(index) || track.isSwarm) && "routine",
          message.isLost && "lost",
          track.isDelayed(message) && "waiting",
          index === selected && "selected",
        ),
        onClick: () => scene.onSelect({ type: "message", index }),
      },
      h("title", null, describeMessage(recording, message)),
      h("path", { class: "target", d }),
      h("path", { class: "shaft", d }),
      message.isLost ? cross(x2, y2) : !isCutShort && arrowhead(x2, y2, angle),
    );
  });
}

/**
 * The path of an arrow, and its direction at the tip. A straight arrow of great length would hide
 * its sender's lane, so it leaves the lane at once, and waits beside it.
 * @param {{ x1: number, y1: number, x2: number, y2: number }} ends
 * @param {number} gap The distance to the next lane in the arrow's direction.
 */
function route({ x1, y1, x2, y2 }, gap) {
  if (x2 - x1 < 240) return { d: `M${x1} ${y1}L${x2} ${y2}`, angle: Math.atan2(y2 - y1, x2 - x1) };
  const y = y1 + 0.3 * gap;
  // Browsers compute every dash of a line, even far outside the window.
  const [from, to] = [Math.max(x1, -2000), Math.min(x2, 6000)];
  return {
    d: `M${from} ${y1}L${from + 20} ${y}H${to - 40}L${to} ${y2}`,
    angle: Math.atan2(y2 - y, 40),
  };
}

/**
 * @param {Sheet} sheet
 * @param {VNode[]} labels
 */
function drawNotes(sheet, labels) {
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
      place(sheet, labels, { text: shorten(text, 30), kind: `flag ${kind}`, x: x + 7, ys });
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
