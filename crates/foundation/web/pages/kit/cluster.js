// The parts of a drawing of a cluster. Their styles are in cluster.css.

/** @import { ComponentChildren } from "../vendor/preact.js" */
import { classes, h } from "./view.js";

/** @typedef {{ x: number, y: number, radius: number }} Disc */

/** The outline of a message that moves to the right. */
export const PACKET = "M-7 -5h8l7 5l-7 5h-8z";

/**
 * @typedef {object} ProcessProps
 * @property {Disc} place
 * @property {string} id The few characters inside the shape.
 * @property {string} kind A `server` is a circle, and any other kind is a square.
 * @property {string} tone One of the tones of look.css.
 * @property {string} label The name for assistive technology.
 * @property {boolean} isPaused
 * @property {boolean} isSelected
 * @property {boolean} [isTabStop] False if the arrow keys lead to it.
 * @property {() => void} onSelect
 * @property {ComponentChildren} [children] Captions and marks, relative to its centre.
 */

/**
 * A process that the user can select.
 * @param {ProcessProps} props
 */
export function Process(props) {
  const { id, kind, tone, label, isPaused, isSelected, isTabStop = true, onSelect } = props;
  const { x, y, radius } = props.place;
  const isServer = kind === "server";
  const square = { x: -radius, y: -radius, width: 2 * radius, height: 2 * radius, rx: 5 };
  const fontSize = Math.min(radius * (isServer ? 0.85 : 1), (2.8 * radius) / id.length);
  /** @param {KeyboardEvent} event */
  function onKeyDown(event) {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    onSelect();
  }
  return h(
    "g",
    {
      class: classes("member", kind, `tone-${tone}`, isPaused && "paused"),
      transform: `translate(${x} ${y})`,
    },
    isServer ? h("circle", { class: "body", r: radius }) : h("rect", { class: "body", ...square }),
    h("text", { class: "id", y: fontSize * 0.36, "font-size": fontSize, "aria-hidden": true }, id),
    h("g", { "aria-hidden": true }, props.children),
    h("circle", {
      class: "aura",
      r: radius + 8,
      role: "button",
      tabindex: isTabStop ? 0 : -1,
      "aria-label": label,
      "aria-pressed": isSelected,
      onClick: onSelect,
      onKeyDown,
    }),
  );
}

/**
 * A dashed line with a cross. A block of only the way from `a` to `b` also has an arrow.
 * @param {Disc} a
 * @param {Disc} b
 * @param {"both ways" | "one way"} direction
 */
export function blockedLink(a, b, direction) {
  const isMutual = direction === "both ways";
  const [x, y] = [(a.x + b.x) / 2, (a.y + b.y) / 2];
  const angle = Math.atan2(b.y - a.y, b.x - a.x);
  return h(
    "g",
    { class: classes("blocked", !isMutual && "one-way") },
    h("line", { x1: a.x, y1: a.y, x2: isMutual ? b.x : x, y2: isMutual ? b.y : y }),
    cross(x, y),
    !isMutual && arrowhead(x - 7 * Math.cos(angle), y - 7 * Math.sin(angle), angle),
  );
}

/**
 * The way of a token through these members.
 * @param {Disc[]} points
 */
export function ringEdges(points) {
  const edges = points.map((from, at) => ringEdge(from, points[(at + 1) % points.length]));
  return h("g", { class: "ring" }, edges);
}

/** @type {(from: Disc, to: Disc) => ComponentChildren} */
function ringEdge(from, to) {
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const back = to.radius + 7;
  return [
    h("line", { x1: from.x, y1: from.y, x2: to.x, y2: to.y }),
    arrowhead(to.x - back * Math.cos(angle), to.y - back * Math.sin(angle), angle),
  ];
}

/**
 * An arrowhead with its tip at a point. SVG's markers cannot take their line's colour everywhere.
 * @param {number} x
 * @param {number} y
 * @param {number} angle In radians.
 */
export function arrowhead(x, y, angle) {
  const transform = `translate(${x} ${y}) rotate(${(angle * 180) / Math.PI})`;
  return h("path", { class: "head", d: "M0 0l-8 -3.5v7z", transform });
}

/**
 * @param {number} x
 * @param {number} y
 */
export const cross = (x, y) => h("path", { class: "cross", d: `M${x - 4} ${y - 4}l8 8m0 -8l-8 8` });
