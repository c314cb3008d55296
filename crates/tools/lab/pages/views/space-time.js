// The space-time diagram: one lane for each member, with time from left to right. It scrolls over
// the whole run but draws only the part near the visible window, and follows the cursor.

/** @import { Scene } from "./scene.js" */
import { h, useLayoutEffect, useMemo, useSize, useState } from "../kit/view.js";
import { clamp } from "../run/search.js";
import { selectedIndex, textWidth } from "./scene.js";
import { chooseLanes, drawSheet, TOP } from "./sheet.js";

/** The sheet is drawn again only after the window has moved by this many units. */
const STRIDE = 240;
/** The space before the first and after the last event. */
const PADDING = 24;
const LANE_MIN = 13;
const SWARM_LANES = 8;

/** @param {{ scene: Scene }} props */
export function SpaceTime({ scene }) {
  const { track, timeline, cursor, selected } = scene;
  const [ref, { width, height, scale }] = useSize();
  const [scrolled, setScrolled] = useState(0);
  const focus = selectedIndex(scene, "member");
  const room = Math.min(
    track.isSwarm ? SWARM_LANES : Infinity,
    Math.floor((height - TOP) / LANE_MIN),
  );
  const lanes = useMemo(() => chooseLanes(scene, room, height), [timeline, height, focus]);
  const gutter = 16 + Math.max(...lanes.map(({ label }) => textWidth(label, 11)));
  const visible = width - gutter;
  const here = timeline.space.positionOf(cursor) + PADDING;

  useLayoutEffect(() => {
    const element = ref.current;
    if (!element || width === 0) return;
    const left = element.scrollLeft / scale;
    // After a jump the window shows mostly the past; after a step it moves only as far as it must.
    const isJump = here < left || here > left + visible;
    const wanted = clamp(left, here - 0.82 * visible, here - (isJump ? 0.82 : 0.25) * visible);
    element.scrollLeft = wanted * scale;
    setScrolled(element.scrollLeft / scale);
  }, [here, timeline, visible]);

  const origin = Math.floor(scrolled / STRIDE) * STRIDE;
  const results = track.recording.operations.filter(
    ({ returned }) => returned !== null && returned <= cursor,
  ).length;
  const sheet = useMemo(
    () => width > 0 && drawSheet(scene, lanes, origin - PADDING, visible + STRIDE, height),
    [timeline, lanes, origin, visible, results, selected?.type, selected?.index],
  );
  const x = Math.max(gutter - 2, gutter + here - scrolled);
  const drawing = h(
    "svg",
    {
      class: "drawing",
      viewBox: `0 0 ${width} ${height}`,
      style: { width: `${width * scale}px` },
      // The measured height is rounded, and the drawing must not be centred because of that.
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": "Space-time diagram. The event list has the same content as text.",
    },
    h("g", { transform: `translate(${gutter + origin - scrolled} 0)` }, sheet),
    cursor < timeline.end &&
      h("rect", { class: "future", x, y: TOP, width: Math.max(0, width - x), height }),
    h("line", { class: "cursor", x1: x, x2: x, y1: TOP - 2, y2: height }),
    h("rect", { class: "gutter", width: gutter, height }),
    laneNames(scene, lanes, gutter),
  );
  const total = Math.max(width, gutter + timeline.space.length + PADDING + 0.18 * visible);
  return h(
    "div",
    {
      ref,
      class: "canvas space-time",
      tabIndex: 0,
      role: "group",
      "aria-label": `Space-time diagram of ${track.recording.title}`,
      onScroll: (event) => setScrolled(event.currentTarget.scrollLeft / scale),
      // Most mice have only a vertical wheel.
      onWheel: (event) => {
        if (!event.ctrlKey) event.currentTarget.scrollLeft += event.deltaY;
      },
    },
    h("div", { style: { width: `${total * scale}px` } }, width > 0 && drawing),
  );
}

/**
 * @param {Scene} scene
 * @param {import("./sheet.js").Lane[]} lanes
 * @param {number} gutter
 */
function laneNames(scene, lanes, gutter) {
  const focus = selectedIndex(scene, "member");
  return lanes.map(({ label, y, member }) =>
    h(
      "text",
      {
        class: member === focus && member >= 0 ? "lane-name selected" : "lane-name",
        x: gutter - 6,
        y: y + 4,
        onClick: () => member >= 0 && scene.onSelect({ type: "member", index: member }),
      },
      label,
    ),
  );
}
