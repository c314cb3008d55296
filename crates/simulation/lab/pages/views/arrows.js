// The messages in the space-time diagram, as arrows from the sender's lane to the receiver's.

/** @import { Scene } from "./scene.js" */
/** @import { Sheet } from "./sheet.js" */
import { arrowhead, cross } from "../kit/cluster.js";
import { classes, h } from "../kit/view.js";
import { describeMessage, kindOf } from "../run/format.js";
import { highlight, selectedIndex, textWidth } from "./scene.js";

/** More arrows than this would be a solid area, and slow to draw. */
const ARROWS_MAX = 400;
/** Messages on one link travel together if they are sent within about this many microseconds. */
const TOGETHER = 500;

/**
 * @param {Sheet} sheet
 */
export function drawMessages(sheet) {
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
  // Messages that travel together look like one arrow, and get one label.
  const tripOf = (/** @type {number} */ index) => {
    const { from, to, sent } = recording.messages[index];
    return `${from} ${to} ${Math.round(sent / TOGETHER)}`;
  };
  /** @type {Map<string, number[]>} */
  const trips = new Map();
  for (const index of shown) trips.set(tripOf(index), [...(trips.get(tripOf(index)) ?? []), index]);
  return shown.slice(sheet.isWhole ? 0 : -ARROWS_MAX).map((index) => {
    const message = recording.messages[index];
    const [x1, y1] = [xOf(message.sent), yOf(message.from)];
    const gap = Math.sign(yOf(message.to) - y1) * (lanes[1].y - lanes[0].y);
    const isCutShort = message.isLost || message.ended === null;
    // A message that does not arrive ends just short of its receiver.
    const [x2, y2] = [
      xOf(track.shownUntil(message)),
      yOf(message.to) - (isCutShort ? 0.25 * gap : 0),
    ];
    const waits = (track.isDelayed(message) || message.ended === null) && x2 - x1 >= 60;
    // Messages that wait for different receivers do so at different heights.
    const lanesAway = Math.min(4, Math.round((yOf(message.to) - y1) / gap));
    const waitsAt = waits ? y1 + gap * (0.1 + 0.2 * lanesAway) : null;
    const { d, angle } = route({ x1, y1, x2, y2, waitsAt, isEndless: message.ended === null });
    const { text, key } = describeTrip(scene, trips.get(tripOf(index)) ?? []);
    // A broadcast and the responses to it each get one label.
    const moment = Math.round((message.sent - timeline.start) / (timeline.idle / 4));
    const group = `${text} ${moment} ${key ? message.from : ""}`;
    if (!named.has(group) && message.sent >= start && (key || !track.isSwarm)) {
      named.add(group);
      // Between two lanes, a label covers neither.
      const onArrow = [0.5, 1.5, 2.5, 0.3, 0.7]
        .map((share) => y1 + gap * share)
        .filter((y) => (y - y1) / (y2 - y1) < 1);
      const slope = waits ? 0 : (x2 - x1) / (y2 - y1);
      const [ys, x] =
        waitsAt === null
          ? [onArrow, x1 + (slope * gap) / 2 - textWidth(text, 10.5) / 2]
          : [[waitsAt], x1 + 30];
      sheet.label({ text, kind: "name", at: message.sent, x, ys, slope, key });
    }
    return h(
      "g",
      {
        key: index,
        class: classes(
          "arrow",
          (track.isRoutine(index) || track.isSwarm) && "routine",
          (message.ended ?? Infinity) < scene.since && "earlier",
          message.isLost && "lost",
          track.isDelayed(message) && "waiting",
          index === selected && "selected",
        ),
        ...highlight(scene, `message ${index}`),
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
 * The label of messages that travel together, and the key of the first highlighted one.
 * @param {Scene} scene
 * @param {number[]} indexes
 */
function describeTrip({ track, highlights }, indexes) {
  const { recording } = track;
  const marked = indexes.filter((index) => highlights.has(`message ${index}`));
  const names = (marked.length > 0 ? marked : indexes).map((index) => {
    const { name } = kindOf(recording, recording.messages[index]);
    return [name, highlights.get(`message ${index}`)?.detail].filter(Boolean).join(", ");
  });
  const distinct = [...new Set(names)];
  const first = recording.messages[indexes[0]];
  // The arrow of a delayed message may leave the window before it shows its receiver.
  const suffix = track.isDelayed(first) ? ` to ${recording.members[first.to].id}` : "";
  const more =
    distinct.length > 2 ? "…" : names.length > distinct.length ? ` ×${names.length}` : "";
  const text = `${distinct.slice(0, 2).join(" + ")}${more}${suffix}`;
  return { text, key: marked.length > 0 ? `message ${marked[0]}` : undefined };
}

/**
 * The path of an arrow, and its direction at the tip. The straight arrow of a delayed message would
 * hide its sender's lane, so it leaves the lane at once, and waits beside it at the height `waitsAt`.
 * @param {{ x1: number, y1: number, x2: number, y2: number, waitsAt: number | null,
 *   isEndless: boolean }} ends
 */
function route({ x1, y1, x2, y2, waitsAt, isEndless }) {
  if (waitsAt === null)
    return { d: `M${x1} ${y1}L${x2} ${y2}`, angle: Math.atan2(y2 - y1, x2 - x1) };
  // Browsers compute every dash of a line, even far outside the window.
  const [from, to] = [Math.max(x1, -2000), Math.min(x2, 6000)];
  return {
    d: `M${from} ${y1}L${from + 20} ${waitsAt}H${to - 14}L${to} ${isEndless ? waitsAt : y2}`,
    angle: Math.atan2(y2 - waitsAt, 14),
  };
}
