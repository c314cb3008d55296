// The cluster at the cursor: servers on a ring with their roles and timers, clients beside it,
// partitions, blocked links, and the messages in flight.

/** @import { RecordedProcess } from "../types.js" */
/** @import { Scene } from "./scene.js" */
import { blockedLink, Process } from "../kit/cluster.js";
import { h, useMemo } from "../kit/view.js";
import { describeRole, shorten } from "../run/format.js";
import { clamp } from "../run/search.js";
import { flights } from "./flights.js";
import { drawSides, findSides, separate } from "./partition.js";
import {
  drawText,
  highlight,
  LabelSpace,
  selectedIndex,
  shownFields,
  textWidth,
  useCanvas,
} from "./scene.js";
import { Swarm } from "./swarm.js";
import { drawRings } from "./token-ring.js";

/**
 * Where a member is drawn, the top of its captions, and how many lines and characters they may
 * have. In a partition, a server has a side.
 * @typedef {{ x: number, y: number, radius: number, isAbove: boolean, lines: number,
 *   letters: number, side?: import("./partition.js").Area }} Place
 */

const LINE = 14;

/** @param {{ scene: Scene }} props */
export function Cluster({ scene }) {
  const [ref, size] = useCanvas(scene);
  const drawing = size.width > 0 && h(scene.track.isSwarm ? Swarm : Ring, { scene, size });
  return h("div", { ref, class: "canvas cluster" }, drawing);
}

/** @param {{ scene: Scene, size: import("../kit/view.js").Size }} props */
function Ring({ scene, size: { width, height } }) {
  const { track, cursor } = scene;
  const { members } = track.recording;
  const wanted = scene.fields && 1 + scene.fields.length;
  const blocked = track.blockedAt(cursor);
  const places = useMemo(
    () => arrange(members, findSides(members, blocked ?? []), { width, height }, wanted),
    [members, blocked, width, height, wanted],
  );
  const links = useMemo(() => blockedLinks(blocked ?? [], places), [blocked, places]);
  const space = new LabelSpace();
  const nodes = places.map((place, index) => member(scene, index, place, space, width));
  const rings = drawRings(scene, places, space, height);
  return h(
    "svg",
    { class: "drawing", viewBox: `0 0 ${width} ${height}`, role: "group", "aria-label": "Cluster" },
    h("g", null, drawSides(members, places)),
    h("g", null, links),
    rings.map(({ edges }) => edges),
    flights(scene, places, space),
    rings.map(({ token }) => token),
    h("g", null, nodes),
  );
}

/**
 * Puts the servers on an ellipse, and the other members in a column or a row, whichever leaves the
 * ellipse rounder.
 * @param {RecordedProcess[]} members
 * @param {number[][]} sides The sides of a partition, which replace the ellipse.
 * @param {{ width: number, height: number }} size
 * @param {number | null} wantedLines The number of captions that a lesson needs.
 * @returns {Place[]}
 */
function arrange(members, sides, { width, height }, wantedLines) {
  const servers = members.filter(({ kind }) => kind === "server");
  const others = members.filter(({ kind }) => kind !== "server");
  const isWide = width > 1.15 * height;
  const left = isWide && others.length > 0 ? 72 : 0;
  const bottom = !isWide && others.length > 0 ? 66 + clamp((height - 320) / 2, 0, 34) : 0;
  const room = Math.min(width - left, height - bottom);
  const radius = clamp((room * 0.42) / Math.max(6, servers.length), 11, 26);
  const lines = wantedLines ?? (room > 250 && servers.length <= 7 ? 2 : 1);
  const margin = radius + 9 + lines * LINE;

  const first = servers.length === 2 ? Math.PI : -Math.PI / 2;
  const angles = servers.map((_, at) => first + (2 * Math.PI * at) / servers.length);
  // A ring with an odd number of members is flat at the bottom, and can be drawn larger.
  const depth = servers.length > 2 ? Math.max(...angles.map(Math.sin)) : 1;
  const spanY = (height - bottom - 2 * margin) / (1 + depth);
  const radiusX = Math.min((width - left) / 2 - 52, spanY * 1.6);
  const radiusY = Math.min(spanY, radiusX * 1.2);
  const centreY = margin + radiusY + ((spanY - radiusY) * (1 + depth)) / 2;

  const places = members.map((each) => {
    const at = servers.indexOf(each);
    if (at >= 0) {
      const [cos, sin] = servers.length > 1 ? [Math.cos(angles[at]), Math.sin(angles[at])] : [0, 0];
      const [x, y] = [(left + width) / 2 + radiusX * cos, centreY + radiusY * sin];
      return { x, y, radius, isAbove: sin < -0.1, lines, letters: servers.length > 5 ? 15 : 19 };
    }
    const gap = (isWide ? height - 16 : width) / others.length;
    const along = gap * (others.indexOf(each) + 0.5);
    const [x, y] = isWide ? [38, along] : [along, height - 46];
    const letters = Math.floor((isWide ? 84 : gap) / 7);
    const fit = isWide ? clamp(Math.floor((gap - 34) / LINE), 0, 2) : letters < 6 ? 0 : 2;
    return { x, y, radius: clamp(gap / 2 - 3, 7, 13), isAbove: false, lines: fit, letters };
  });
  const [x, below] = [left > 0 ? left + 6 : 4, bottom > 0 ? 68 : 6];
  const area = { left: x, top: 2, width: width - x - 4, height: height - below };
  // The side of the first server is next to the clients, since they use that server most.
  if (isWide) return separate(places, sides, area, "columns");
  return separate(places, [...sides].reverse(), area, "rows");
}

/**
 * @param {Scene} scene
 * @param {number} index
 * @param {Place} place
 * @param {LabelSpace} space
 * @param {number} width
 */
function member(scene, index, place, space, width) {
  const { track, cursor } = scene;
  const { id, name, kind } = track.recording.members[index];
  // While the player hurries through an idle stretch, routine changes would only flicker.
  const { timeline } = scene;
  const state = track.stateAt(
    index,
    timeline.isIdleAt(cursor) ? timeline.stepBefore(cursor) : cursor,
  );
  const { x, y, radius } = place;
  const isServer = kind === "server";
  space.reserve({ x, y, width: 2 * radius, height: 2 * radius });

  const fields = shownFields(scene, index).map(([name, value]) => ({
    // If a field is too long, its value matters more than its name.
    text: scene.fields
      ? `${name}: ${value}`
      : shorten(
          `${shorten(name, Math.max(5, place.letters - value.length - 1))} ${value}`,
          place.letters,
        ),
    key: `field ${index} ${name}`,
  }));
  const role = shorten(describeRole(state), place.letters + (isServer || scene.fields ? 4 : 0));
  const captions = [{ text: role, key: `role ${index}` }, ...fields].slice(0, place.lines);
  const gap = radius + (isServer ? 7 : 2);
  const top = place.isAbove ? -gap - captions.length * LINE : gap;
  const texts = captions.map(({ text, key }, line) => {
    const half = textWidth(text, 11) / 2;
    const offset = clamp(x, half + 5, width - half - 5) - x;
    const baseline = top + line * LINE + 10;
    space.reserve({ x: x + offset, y: y + baseline - 4, width: 2 * half, height: LINE });
    return drawText(text, {
      x: offset,
      y: baseline,
      class: line === 0 ? "role" : "detail",
      key: highlight(scene, key)["data-highlight"],
      isCentred: true,
    });
  });
  return h(
    Process,
    {
      key: index,
      place,
      id,
      kind,
      tone: state.tone,
      label: `${name}: ${state.isPaused ? "paused " : ""}${state.role}`,
      isPaused: state.isPaused,
      isSelected: selectedIndex(scene, "member") === index,
      onSelect: () => scene.onSelect({ type: "member", index }),
    },
    isServer && state.tone !== "down" && timerArc(track.timerAt(index, cursor), cursor, radius + 4),
    texts,
  );
}

/**
 * The share of a timer that remains.
 * @param {{ set: number, due: number } | null} timer
 * @param {number} cursor
 * @param {number} radius
 */
function timerArc(timer, cursor, radius) {
  if (!timer) return null;
  const full = 2 * Math.PI * radius;
  const left = (full * (timer.due - cursor)) / (timer.due - timer.set);
  return h("circle", {
    class: "timer",
    r: radius,
    transform: "rotate(-90)",
    "stroke-dasharray": `${left} ${full}`,
  });
}

/**
 * One dashed line for each pair of members, with an arrow if only one direction is blocked.
 * @param {[number, number][]} blocked
 * @param {Place[]} places
 */
function blockedLinks(blocked, places) {
  const keys = new Set(blocked.map(String));
  return blocked.map(([from, to]) => {
    const isMutual = keys.has(String([to, from]));
    if (isMutual && from >= to) return null;
    const [a, b] = [places[from], places[to]];
    // The wall stands for all links between two sides.
    if (a.side && b.side && a.side !== b.side) return null;
    return blockedLink(a, b, isMutual ? "both ways" : "one way");
  });
}

/**
 * The cluster at the cursor, for a file.
 * @param {Scene} scene
 */
export function wholeCluster(scene) {
  const size = { width: 640, height: 480, scale: 1 };
  return scene.track.isSwarm
    ? h(Swarm, { scene, size, isForFile: true })
    : h(Ring, { scene, size });
}
