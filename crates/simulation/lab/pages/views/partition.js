// A partition in the cluster view: each side is an area with its own servers, and a wall is between
// the areas.

/** @import { RecordedProcess } from "../types.js" */
/** @import { Place } from "./cluster.js" */
import { cross } from "../kit/cluster.js";
import { h } from "../kit/view.js";
import { clamp } from "../run/search.js";

/** @typedef {{ left: number, top: number, width: number, height: number }} Area */

/** More sides would leave no room for their servers, and are drawn as single blocked links. */
const SIDES_MAX = 3;
const [WALL, HEADING, LINE] = [16, 16, 14];

/**
 * The groups of servers between which no message passes in either direction. There are none unless
 * the network is split.
 * @param {RecordedProcess[]} members
 * @param {[number, number][]} blocked
 */
export function findSides(members, blocked) {
  const keys = new Set(blocked.map(String));
  const rest = new Set(members.flatMap(({ kind }, index) => (kind === "server" ? index : [])));
  const sides = [];
  for (const first of rest) {
    const side = new Set([first]);
    for (const from of side) {
      rest.delete(from);
      for (const to of rest) {
        if (!keys.has(`${from},${to}`) || !keys.has(`${to},${from}`)) side.add(to);
      }
    }
    sides.push([...side].sort((a, b) => a - b));
  }
  return sides.length > 1 && sides.length <= SIDES_MAX ? sides : [];
}

/**
 * Divides an area among the sides, and moves each server into its side's part.
 * @param {Place[]} places
 * @param {number[][]} sides
 * @param {Area} whole
 * @param {"columns" | "rows"} direction
 */
export function separate(places, sides, whole, direction) {
  const isColumn = direction === "columns";
  const weights = sides.map(({ length }) => Math.min(3, Math.ceil(length / 2)));
  const room = (isColumn ? whole.width : whole.height) - WALL * (sides.length - 1);
  const unit = room / weights.reduce((sum, weight) => sum + weight, 0);
  const moved = [...places];
  let start = isColumn ? whole.left : whole.top;
  sides.forEach((side, at) => {
    const size = unit * weights[at];
    const area = isColumn
      ? { ...whole, left: start, width: size }
      : { ...whole, top: start, height: size };
    start += size + WALL;
    const corners =
      side.length === 2 && isColumn
        ? [
            [0, -1],
            [0, 1],
          ]
        : polygon(side.length);
    side.forEach((index, nth) => {
      moved[index] = placeInside(area, places[index], corners, nth);
    });
  });
  return moved;
}

/**
 * The corners of a polygon with a flat base, stretched to reach from -1 to 1 on both axes.
 * @param {number} count
 */
function polygon(count) {
  if (count <= 2) return (count === 1 ? [0] : [-1, 1]).map((x) => [x, 0]);
  const first = -Math.PI / 2 - (count % 2 === 0 ? Math.PI / count : 0);
  const angles = Array.from({ length: count }, (_, at) => first + (2 * Math.PI * at) / count);
  const [xs, ys] = [angles.map(Math.cos), angles.map(Math.sin)].map((values) => {
    const [low, high] = [Math.min(...values), Math.max(...values)];
    return values.map((value) => (2 * (value - low)) / (high - low) - 1);
  });
  return xs.map((x, at) => [x, ys[at]]);
}

/**
 * @param {Area} side
 * @param {Place} place
 * @param {number[][]} corners
 * @param {number} nth
 * @returns {Place}
 */
function placeInside(side, place, corners, nth) {
  const [across, down] = corners[nth];
  const rows = new Set(corners.map(([, y]) => Math.round(10 * y))).size;
  const [height, captions] = [side.height - HEADING, place.lines * LINE + 10];
  const radius = clamp((height - Math.min(2, rows) * captions) / (2.4 * rows), 9, place.radius);
  const spanX = Math.max(side.width / 4, Math.min(side.width / 2 - 74, 0.6 * height));
  const spanY = clamp(height / 2 - radius - captions, radius, 140);
  return {
    ...place,
    x: side.left + side.width / 2 + spanX * across,
    y: side.top + HEADING + height / 2 + (rows > 1 ? spanY * down : -captions / 2),
    radius,
    isAbove: down < -0.5,
    side,
  };
}

/**
 * The distance from a server to the wall, in the direction of a server on another side; otherwise
 * infinity.
 * @param {Place} from
 * @param {Place} to
 */
export function distanceToWall({ x, y, side }, to) {
  if (!side || !to.side || side === to.side) return Infinity;
  const [dx, dy] = [to.x - x, to.y - y];
  const share =
    side.top === to.side.top
      ? (side.left + (dx > 0 ? side.width : 0) - x) / dx
      : (side.top + (dy > 0 ? side.height : 0) - y) / dy;
  return share * Math.hypot(dx, dy);
}

/**
 * @param {RecordedProcess[]} members
 * @param {Place[]} places
 */
export function drawSides(members, places) {
  const all = places.flatMap(({ side }) => side ?? []);
  all.sort((a, b) => a.left - b.left || a.top - b.top);
  return [...new Set(all)].map((side, at) => {
    const { left, top, width, height } = side;
    const ids = members.filter((_, index) => places[index].side === side).map(({ id }) => id);
    const [x1, y1, x2, y2] =
      top === all[0].top
        ? [left - WALL / 2, top, left - WALL / 2, top + height]
        : [left, top - WALL / 2, left + width, top - WALL / 2];
    return h(
      "g",
      {
        class: "partition-side",
        role: "img",
        "aria-label": `Side of a partition: ${ids.join(", ")}`,
      },
      h("rect", { x: left, y: top, width, height, rx: 10 }),
      h(
        "text",
        { x: left + 8, y: top + 14 },
        `${ids.length} of ${all.length}${width > 120 ? " servers" : ""}`,
      ),
      at > 0 && [h("line", { x1, y1, x2, y2 }), cross((x1 + x2) / 2, (y1 + y2) / 2)],
    );
  });
}
