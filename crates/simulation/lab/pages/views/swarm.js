// The cluster view for hundreds of members. The members change rarely and are SVG, so they can be
// clicked and exported; the messages change in every frame and are painted on a canvas behind them.

/** @import { Size } from "../kit/view.js" */
/** @import { RecordedMemberState } from "../types.js" */
/** @import { Scene } from "./scene.js" */
import { classes, Fragment, h, useLayoutEffect, useMemo, useRef } from "../kit/view.js";
import { SYMBOLS } from "../run/format.js";
import { drawText, highlight, selectedIndex } from "./scene.js";

/** A single message is too quick to see here, so it leaves a trail for this many microseconds. */
const TRAIL = 50_000;
const TRAILS_MAX = 600;
const LEGEND_LINE = 16;

/** @typedef {{ x: number, y: number }} Point */

/** @param {{ scene: Scene, size: Size, isForFile?: boolean }} props */
export function Swarm({ scene, size, isForFile }) {
  const { track, cursor, onSelect } = scene;
  const { members } = track.recording;
  const { width, height } = size;
  const { points, radius } = useMemo(
    () => grid(members.length, width, height - 2 * LEGEND_LINE - 6),
    [members, width, height],
  );
  const blocked = track.blockedAt(cursor);
  const cutOff = useMemo(() => minority(blocked ?? []), [blocked]);
  const states = members.map((_, index) => track.stateAt(index, cursor));
  const selected = selectedIndex(scene, "member");
  const look = states.map(({ role, tone, isPaused }) => role + tone + isPaused).join();

  const drawing = useMemo(() => {
    const nodes = states.map((state, index) =>
      h(
        "g",
        {
          class: classes("member", `tone-${state.tone}`, index === selected && "selected"),
          ...highlight(scene, `role ${index}`),
          transform: `translate(${points[index].x} ${points[index].y})`,
          onClick: () => onSelect({ type: "member", index }),
        },
        h("title", null, `${members[index].name}: ${state.role}`),
        h("circle", { class: "aura", r: radius * 1.6 }),
        cutOff.has(index) && h("circle", { class: "cut-off", r: radius * 1.3 }),
        h("circle", { class: "body", r: radius }),
        inscription(state, members[index].id, radius),
      ),
    );
    const counts = census(states, cutOff.size);
    const label = `Cluster: ${counts.map(({ text }) => text).join(", ")}`;
    const columns = Math.max(2, Math.ceil(counts.length / 2));
    const legend = counts.map(({ mark, tone, role, text }, at) => {
      const x = 10 + ((at % columns) * (width - 20)) / columns;
      const y = height - 6 - LEGEND_LINE * (1 - Math.floor(at / columns));
      const key = [...scene.highlights.keys()].find(
        (each) => states[Number(each.split("role ")[1])]?.role === role,
      );
      return drawText(`${mark} ${text}`, { x, y, class: `legend tone-${tone}`, key });
    });
    const viewBox = `0 0 ${width} ${height}`;
    return h(
      "svg",
      { class: "drawing swarm", viewBox, role: "img", "aria-label": label },
      isForFile &&
        trails(scene, points).map(({ colour, opacity, ...ends }) =>
          h("line", { ...ends, stroke: colour, opacity }),
        ),
      nodes,
      legend,
    );
  }, [look, points, cutOff, selected, scene.highlights]);

  const canvas = useRef(/** @type {HTMLCanvasElement | null} */ (null));
  useLayoutEffect(() => {
    if (canvas.current) paintTrails(canvas.current, scene, points, size);
  }, [cursor, scene.timeline, points]);
  return h(Fragment, null, h("canvas", { ref: canvas }), drawing);
}

/**
 * There is room for only one of the symbol and the id, and an ordinary member needs no symbol.
 * @param {RecordedMemberState} state
 * @param {string} id
 * @param {number} radius
 */
function inscription({ isPaused, tone }, id, radius) {
  const text = isPaused ? "‖" : tone === "normal" ? id : SYMBOLS[tone];
  const size = radius * (text === id ? 0.85 : 1.15);
  return h("text", { class: "id", y: size * 0.36, "font-size": size }, text);
}

/**
 * @param {number} count
 * @param {number} width
 * @param {number} height
 */
function grid(count, width, height) {
  const columns = Math.ceil(Math.sqrt((count * width) / height));
  const [stepX, stepY] = [(width - 16) / columns, (height - 4) / Math.ceil(count / columns)];
  const points = Array.from({ length: count }, (_, index) => ({
    x: 8 + stepX * ((index % columns) + 0.5),
    y: 4 + stepY * (Math.floor(index / columns) + 0.5),
  }));
  return { points, radius: Math.min(stepX, stepY) * 0.34 };
}

/**
 * The members on the smaller side of blocked links, which cannot reach more members than the other
 * end. Drawing each of some ten thousand links would show nothing.
 * @param {[number, number][]} blocked
 */
function minority(blocked) {
  /** @type {number[]} */
  const degrees = [];
  for (const link of blocked) for (const end of link) degrees[end] = (degrees[end] ?? 0) + 1;
  return new Set(
    blocked.map(([a, b]) =>
      degrees[a] === degrees[b] ? Math.min(a, b) : degrees[a] > degrees[b] ? a : b,
    ),
  );
}

/**
 * @param {RecordedMemberState[]} states
 * @param {number} cutOff
 */
function census(states, cutOff) {
  const roles = [...new Map(states.map(({ role, tone }) => [role, tone]))].sort();
  const isSpreading = roles.some(([role]) => role === "informed");
  const counts = roles.map(([role, tone]) => ({
    mark: SYMBOLS[tone],
    tone,
    role,
    text: `${states.filter((state) => state.role === role).length} ${role === "alive" && isSpreading ? "not informed" : role}`,
  }));
  return cutOff > 0
    ? [...counts, { mark: "◌", tone: "failed", role: "", text: `${cutOff} cut off` }]
    : counts;
}

/**
 * @param {Scene} scene
 * @param {Point[]} points
 */
function trails({ track, timeline, cursor, fields }, points) {
  const recent = track
    .messagesBetween(cursor - TRAIL, cursor)
    .filter((index) => !fields || timeline.showsRoutine || !track.isRoutine(index))
    .slice(-TRAILS_MAX);
  return recent.map((index) => {
    const message = track.recording.messages[index];
    const [from, to] = [points[message.from], points[message.to]];
    const age = Math.max(0, cursor - (message.ended ?? cursor)) / TRAIL;
    const share = message.isLost ? 0.5 : 1;
    const isFaint = track.isRoutine(index) && !timeline.showsRoutine;
    return {
      x1: from.x,
      y1: from.y,
      x2: from.x + (to.x - from.x) * share,
      y2: from.y + (to.y - from.y) * share,
      // These two colours suit both themes, so a change of the theme needs no new frame.
      colour: message.isLost ? "#d55e00" : "#7b8aa0",
      opacity: Math.max(0, 1 - age) * (isFaint ? 0.15 : 0.7),
    };
  });
}

/**
 * @param {HTMLCanvasElement} canvas
 * @param {Scene} scene
 * @param {Point[]} points
 * @param {Size} size
 */
function paintTrails(canvas, scene, points, { width, height, scale }) {
  const ratio = scale * devicePixelRatio;
  // Setting the size also clears the canvas.
  canvas.width = width * ratio;
  canvas.height = height * ratio;
  const context = canvas.getContext("2d");
  if (!context) return;
  context.scale(ratio, ratio);
  for (const { x1, y1, x2, y2, colour, opacity } of trails(scene, points)) {
    context.strokeStyle = colour;
    context.globalAlpha = opacity;
    context.beginPath();
    context.moveTo(x1, y1);
    context.lineTo(x2, y2);
    context.stroke();
  }
}
