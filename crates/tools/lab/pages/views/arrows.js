// The messages in the space-time diagram, as arrows from the sender's lane to the receiver's.

/** @import { Sheet } from "./sheet.js" */
import { classes, h } from "../kit/view.js";
import { describeMessage, kindOf } from "../run/format.js";
import { arrowhead, cross, selectedIndex, textWidth } from "./scene.js";

/** More arrows than this would be a solid area, and slow to draw. */
const ARROWS_MAX = 400;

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
  return shown.slice(-ARROWS_MAX).map((index) => {
    const message = recording.messages[index];
    const [x1, y1] = [xOf(message.sent), yOf(message.from)];
    const isCutShort = message.isLost || message.ended === null;
    const x2 = xOf(track.shownUntil(message));
    const y2 = y1 + (yOf(message.to) - y1) * (isCutShort ? 0.55 : 1);
    const gap = Math.sign(y2 - y1) * (lanes[1].y - lanes[0].y);
    const { d, angle } = route({ x1, y1, x2, y2, isEndless: message.ended === null }, gap);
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
      if (!track.isSwarm) sheet.label({ text: name, kind: "name", x, ys });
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
 * @param {{ x1: number, y1: number, x2: number, y2: number, isEndless: boolean }} ends
 * @param {number} gap The distance to the next lane in the arrow's direction.
 */
function route({ x1, y1, x2, y2, isEndless }, gap) {
  if (x2 - x1 < 240) return { d: `M${x1} ${y1}L${x2} ${y2}`, angle: Math.atan2(y2 - y1, x2 - x1) };
  const y = y1 + 0.3 * gap;
  // Browsers compute every dash of a line, even far outside the window.
  const [from, to] = [Math.max(x1, -2000), Math.min(x2, 6000)];
  return {
    d: `M${from} ${y1}L${from + 20} ${y}H${to - 14}L${to} ${isEndless ? y : y2}`,
    angle: Math.atan2(y2 - y, 14),
  };
}
