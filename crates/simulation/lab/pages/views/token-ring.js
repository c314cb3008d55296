// Totem's rings in the cluster view: the way of each ring's token, and the token's fields.

/** @import { Place } from "./cluster.js" */
/** @import { LabelSpace, Scene } from "./scene.js" */
import { ringEdges } from "../kit/cluster.js";
import { h } from "../kit/view.js";
import { kindOf } from "../run/format.js";
import { countUntil } from "../run/search.js";
import { highlight, textWidth } from "./scene.js";

export const TOKEN = "Token";
const TOKEN_FIELDS = ["ring", "seq", "aru", "retransmit"];
/** A token is among this many of the last messages, or is lost. */
const RECENT_MESSAGES = 200;
const LINE = 13;
/** The distance between the heights that are tried for the fields, and their clearance. */
const STEP = 6;

/**
 * @param {Scene} scene
 * @param {Place[]} places
 * @param {LabelSpace} space
 * @param {number} bottom The height of the drawing.
 */
export function drawRings(scene, places, space, bottom) {
  const { track, cursor } = scene;
  const { members } = track.recording;
  const indexOf = (/** @type {string} */ id) => members.findIndex((each) => each.id === id);
  /** @type {Map<string, number[]>} */
  const rings = new Map();
  members.forEach((_, index) => {
    const { tone, fields } = track.stateAt(index, cursor);
    const { ring, members: ids } = Object.fromEntries(fields);
    // A member that is forming a new ring has left its old one.
    if (ring && tone !== "unsettled") rings.set(ring, ids.split(", ").map(indexOf));
  });
  return [...rings].flatMap(([ring, indexes]) => {
    const points = indexes.flatMap((index) => places[index] ?? []);
    if (points.length < 2) return [];
    return {
      edges: ringEdges(points),
      token: token(scene, ring, points, space, bottom),
    };
  });
}

/**
 * The fields of the ring's token when it was last passed on, in the middle of the ring. If the ring
 * is too small for that, they are at the nearest free height.
 * @param {Scene} scene
 * @param {string} ring
 * @param {Place[]} points
 * @param {LabelSpace} space
 * @param {number} bottom
 */
function token(scene, ring, points, space, bottom) {
  const { recording } = scene.track;
  const count = countUntil(recording.messages, scene.cursor, ({ sent }) => sent);
  const fieldsOf = (/** @type {{ content: number }} */ { content }) =>
    Object.fromEntries(recording.contents[content].fields);
  const message = recording.messages
    .slice(Math.max(0, count - RECENT_MESSAGES), count)
    .reverse()
    .find((each) => kindOf(recording, each).name === TOKEN && fieldsOf(each).ring === ring);
  if (!message) return null;
  const [from, to] = [message.from, message.to].map((index) => recording.members[index].id);
  const hasEnded = (message.ended ?? Infinity) <= scene.cursor;
  const isLost = message.isLost && (hasEnded || scene.track.isDelayed(message));
  const lines = [
    isLost ? `Token to ${to} lost` : hasEnded ? `Token at ${to}` : `Token ${from} → ${to}`,
    ...TOKEN_FIELDS.map((name) => `${name}: ${fieldsOf(message)[name]}`),
  ];
  const [x, middle] = /** @type {const} */ (["x", "y"]).map(
    (axis) => points.reduce((sum, point) => sum + point[axis], 0) / points.length,
  );
  const width = 8 + Math.max(...lines.map((text) => textWidth(text, 10.5)));
  const height = LINE * lines.length + 6;
  const area = points[0].side ?? { top: 0, height: bottom };
  const steps = Math.floor((area.height - height) / STEP);
  const heights = Array.from({ length: steps }, (_, at) => area.top + height / 2 + STEP * at);
  heights.sort((a, b) => Math.abs(a - middle) - Math.abs(b - middle));
  const claim = (/** @type {number} */ y) => space.claim({ x, y, width, height: height + STEP });
  const y = [middle, ...heights].find(claim) ?? middle;
  space.reserve({ x, y, width, height });
  return h(
    "g",
    {
      class: "token",
      transform: `translate(${x - width / 2} ${y - height / 2})`,
      ...highlight(scene, "token"),
    },
    h("rect", { width, height, rx: 6 }),
    lines.map((text, at) => h("text", { x: 6, y: LINE * (at + 1) }, text)),
  );
}
