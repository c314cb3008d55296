// A line chart over time. Its styles are in data.css.

import { h, useSize, useState } from "./view.js";

/** @typedef {{ at: number, value: number | null }} Point */
/** @typedef {{ name: string, points: Point[] }} Series */

const HEIGHT = 132;
const MARGIN = { left: 40, right: 16, top: 8, bottom: 20 };
const COLORS = 7;
/** The height in pixels that the lines of equal values may take together. */
const SPREAD_MAX = 12;
const TIME_STEPS_MS = [15_000, 30_000, 60_000, 120_000, 300_000, 600_000];

const small = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });
const large = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const format = (/** @type {number} */ value) => (value < 10 ? small : large).format(value);

/**
 * The legend shows the newest values, or those below the pointer. A line has a gap where a value
 * is `null`, and where points are more than `gapMs` apart.
 * @param {{ title: string, series: Series[], from: number, to: number, gapMs: number,
 *   isWhole?: boolean }} props `isWhole` says that the values are integers.
 */
export function LineChart({ title, series, from, to, gapMs, isWhole }) {
  const [ref, { width }] = useSize();
  const [pointed, setPointed] = useState(/** @type {number | null} */ (null));
  const right = Math.max(width - MARGIN.right, MARGIN.left + 1);
  const bottom = HEIGHT - MARGIN.bottom;
  const peaks = series.map(({ points }) => Math.max(0, ...points.map(({ value }) => value ?? 0)));
  const step = roundUp(Math.max(...peaks, isWhole ? 2 : 0.1) / 2);
  const x = (/** @type {number} */ at) =>
    MARGIN.left + ((at - from) / (to - from)) * (right - MARGIN.left);
  const y = (/** @type {number} */ value) => bottom - (value / 2 / step) * (bottom - MARGIN.top);

  const levels = [0, step, 2 * step].map((value) => [
    h("line", { class: "rule", x1: MARGIN.left, x2: right, y1: y(value), y2: y(value) }),
    h("text", { x: MARGIN.left - 6, y: y(value) + 4, "text-anchor": "end" }, format(value)),
  ]);
  const times = timeTicks(from, to, (right - MARGIN.left) / 64).map(({ at, text }) => [
    h("line", { class: "rule", x1: x(at), x2: x(at), y1: bottom, y2: bottom + 4 }),
    h("text", { x: x(at), y: HEIGHT - 3, "text-anchor": "middle" }, text),
  ]);
  const spacing = Math.min(2.5, SPREAD_MAX / series.length);
  const lines = series.map(({ points }, index) => {
    const moves = points.map(({ at, value }, position) => {
      if (value === null || at < from) return "";
      const before = points[position - 1];
      const joins = before && before.value !== null && before.at >= Math.max(from, at - gapMs);
      const place = `${x(at).toFixed(1)} ${y(value).toFixed(1)}`;
      return joins ? `L${place}` : `M${place}h0`;
    });
    // Members often have the same value, so their lines run side by side instead of coinciding.
    const transform = `translate(0 ${(series.length - 1) * (spacing / 2) - index * spacing})`;
    return h("path", { class: `series series-${index % COLORS}`, d: moves.join(""), transform });
  });
  const readings = series.map(({ points }) => valueNear(points, pointed ?? to, gapMs));
  const legend = series.map(({ name }, index) =>
    h(
      "li",
      null,
      h(
        "svg",
        { viewBox: "0 0 18 6", "aria-hidden": true },
        h("path", { class: `series series-${index % COLORS}`, d: "M1 3h16" }),
      ),
      `${name}:`,
      h("b", null, readings[index] ?? "–"),
    ),
  );
  const alternative = series.map(
    ({ name }, index) =>
      `${name}: now ${readings[index] ?? "no value"}, at most ${format(peaks[index])}`,
  );

  /** @param {PointerEvent & { currentTarget: Element }} event */
  const onPointerMove = ({ clientX, currentTarget }) => {
    const box = currentTarget.getBoundingClientRect();
    const share =
      (((clientX - box.left) / box.width) * width - MARGIN.left) / (right - MARGIN.left);
    setPointed(share >= 0 && share <= 1 ? from + share * (to - from) : null);
  };
  const drawing = h(
    "svg",
    {
      viewBox: `0 0 ${width || 1} ${HEIGHT}`,
      role: "img",
      "aria-label": `${title}. ${alternative.join(". ")}`,
      onPointerMove,
      onPointerLeave: () => setPointed(null),
    },
    levels,
    times,
    lines,
    pointed !== null && h("path", { class: "cursor", d: `M${x(pointed)} ${MARGIN.top}V${bottom}` }),
  );
  return h(
    "figure",
    { class: "chart" },
    h("figcaption", null, title),
    h("div", { ref, class: "plot" }, drawing),
    h("ul", { class: "chart-legend" }, legend),
  );
}

/**
 * The next of 1, 2, 5, 10, 20 and so on.
 * @param {number} value
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((factor) => factor * power >= value) ?? 10);
}

/** @type {(from: number, to: number, most: number) => { at: number, text: string }[]} */
function timeTicks(from, to, most) {
  const step = TIME_STEPS_MS.find((each) => (to - from) / each <= most) ?? to - from;
  const ticks = [];
  for (let at = Math.ceil(from / step) * step; at <= to; at += step) {
    ticks.push({ at, text: new Date(at).toTimeString().slice(0, step < 60_000 ? 8 : 5) });
  }
  return ticks;
}

/** @type {(points: Point[], time: number, gapMs: number) => string | null} */
function valueNear(points, time, gapMs) {
  const value = points.findLast(({ at }) => at <= time && at > time - gapMs)?.value ?? null;
  return value === null ? null : format(value);
}
