// The messages in flight in the cluster view.

/** @import { RecordedMessage } from "../types.js" */
/** @import { Track } from "../run/track.js" */
/** @import { Place } from "./cluster.js" */
/** @import { LabelSpace, Scene } from "./scene.js" */
import { cross, PACKET } from "../kit/cluster.js";
import { classes, h } from "../kit/view.js";
import { describeMessage, kindOf } from "../run/format.js";
import { distanceToWall } from "./partition.js";
import { selectedIndex, textWidth } from "./scene.js";
import { TOKEN } from "./token-ring.js";

/** The share of its way after which a delayed message waits. */
const WAITING_POINT = 0.3;

/**
 * Draws one marker for each place on a link, with a count where several messages wait together.
 * @param {Scene} scene
 * @param {Place[]} places
 * @param {LabelSpace} space
 */
export function flights(scene, places, space) {
  const { track, cursor } = scene;
  const selected = selectedIndex(scene, "message");
  /** @type {Map<string, { index: number, share: number, count: number }>} */
  const markers = new Map();
  for (const index of track.messagesBetween(cursor, cursor)) {
    const message = track.recording.messages[index];
    if (message.from === message.to) continue;
    // In a lesson, the messages that pile up at a partition would hide the partition.
    if (scene.fields && track.isDelayed(message)) continue;
    const share = progress(track, message, cursor);
    const isFaint = isHidden(scene, index);
    const key = `${message.from} ${message.to} ${Math.round(share * 20)} ${isFaint}`;
    const marker = markers.get(key) ?? { index, share, count: 0 };
    if (index === selected) marker.index = index;
    marker.count += 1;
    markers.set(key, marker);
  }
  return h(
    "g",
    null,
    [...markers.values()].map((marker) => flight(scene, marker, places, space)),
  );
}

/**
 * The share of its way that a message has covered. A lost message gets halfway.
 * @param {Track} track
 * @param {RecordedMessage} message
 * @param {number} time
 */
function progress(track, message, time) {
  const end = track.shownUntil(message);
  const goal = message.isLost ? 0.5 : 1;
  const elapsed = time - message.sent;
  if (end !== Infinity && !track.isDelayed(message)) {
    return end > message.sent ? (goal * elapsed) / (end - message.sent) : goal;
  }
  const move = track.latency / 2;
  // A message may arrive the moment that its link heals, and must not be seen to cross it earlier.
  const isHeld = track
    .blockedAt(time)
    ?.some(([from, to]) => from === message.from && to === message.to);
  const leaving = isHeld ? 0 : Math.max(0, 1 - (end - time) / move);
  return WAITING_POINT * Math.min(1, elapsed / move) + (goal - WAITING_POINT) * leaving;
}

/**
 * @param {Scene} scene
 * @param {{ index: number, share: number, count: number }} marker
 * @param {Place[]} places
 * @param {LabelSpace} space
 */
function flight(scene, { index, share, count }, places, space) {
  const { recording } = scene.track;
  const message = recording.messages[index];
  const [from, to] = [places[message.from], places[message.to]];
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const [cos, sin] = [Math.cos(angle), Math.sin(angle)];
  // Messages keep to the right, so that a request and its response do not overlap.
  const point = (/** @type {number} */ distance) => ({
    x: from.x + distance * cos - 5 * sin,
    y: from.y + distance * sin + 5 * cos,
  });
  const first = from.radius + 12;
  const wall = distanceToWall(from, to);
  const last = Math.min(wall, Math.hypot(to.x - from.x, to.y - from.y) - to.radius - 12);
  // A message to another side of a partition waits, or is lost, at the wall.
  const drawn = wall < Infinity ? Math.min(1, share / WAITING_POINT) : share;
  const [start, end, { x, y }] = [first - 8, last + 8, first + drawn * (last - first)].map(point);

  const isSelected = selectedIndex(scene, "message") === index;
  const isFaint = isHidden(scene, index) && !isSelected;
  const isWaiting = share === WAITING_POINT && scene.track.isDelayed(message);
  const isLost = message.isLost && (share > 0.4 || message.ended === message.sent);
  const text = `${kindOf(recording, message).name}${count > 1 ? ` +${count - 1}` : ""}`;
  // Next to a member there is no room for the label, so it may move towards the middle of the way.
  const spots = [0, 0.4, 0.8].flatMap((pull) => {
    const spot = point(first + (drawn + pull * (0.5 - drawn)) * (last - first));
    return [-15, 15].map((offset) => ({
      x: spot.x,
      y: spot.y + offset,
      width: textWidth(text, 11),
      height: 13,
    }));
  });
  // A partition holds the same message on many links, and one label is enough for them.
  const isNamed = isWaiting && !space.isFirst(text);
  const label = !isFaint && !isNamed && spots.find((spot) => space.claim(spot));
  return h(
    "g",
    {
      key: index,
      class: classes(
        "message",
        isFaint && "faint",
        isWaiting && "waiting",
        isLost && "lost",
        isSelected && "selected",
      ),
      onClick: () => scene.onSelect({ type: "message", index }),
    },
    h("title", null, `${describeMessage(recording, message)}${isWaiting ? ", waiting" : ""}`),
    !isFaint && h("line", { class: "route", x1: start.x, y1: start.y, x2: end.x, y2: end.y }),
    h("circle", { class: "target", cx: x, cy: y, r: 12 }),
    isLost
      ? cross(x, y)
      : h("path", {
          class: "packet",
          d: PACKET,
          transform: `translate(${x} ${y}) rotate(${(angle * 180) / Math.PI}) scale(${isFaint ? 0.6 : 1})`,
        }),
    label && h("text", { class: "name halo", x: label.x, y: label.y + 4 }, text),
  );
}

/**
 * A heartbeat is only hinted at, but a token is what its ring is about.
 * @param {Scene} scene
 * @param {number} index
 */
function isHidden({ track, timeline }, index) {
  const { name } = kindOf(track.recording, track.recording.messages[index]);
  return track.isRoutine(index) && !timeline.showsRoutine && name !== TOKEN;
}
