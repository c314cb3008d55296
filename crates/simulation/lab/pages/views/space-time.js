// The space-time diagram: one lane for each member, with time from left to right. It scrolls over
// the whole run but draws only the part near the visible window.

/** @import { TimeWindow } from "../run/time-window.js" */
/** @import { Scene } from "./scene.js" */
/** @import { Lane } from "./sheet.js" */
import { h, useLayoutEffect, useMemo } from "../kit/view.js";
import { describeRole } from "../run/format.js";
import { PADDING } from "../run/time-window.js";
import {
  drawText,
  selectedIndex,
  shownFields,
  unreachableFrom,
  useCanvas,
  useIsPhone,
} from "./scene.js";
import { chooseLanes, drawSheet, TOP } from "./sheet.js";
import { StateTable } from "./state-table.js";

/** The sheet is drawn again only after the window has moved by this many units. */
const STRIDE = 240;
const LANE_MIN = 13;
const SWARM_LANES = 8;
/** The widths of the names, and of roles without and with fields. Both sides need the same. */
const [GUTTER, ROLES, STATUS] = [84, 112, 156];
/** On a phone, a lane is named only by its id, on a button of this size. */
const ID_GUTTER = 32;
const LINE = 14;
const EXPORTED_LANE = 44;

/**
 * @param {{ scene: Scene, timeWindow: TimeWindow, hasStatus: boolean }} props With `hasStatus`,
 *   each lane ends with its member's state at the cursor. A phone needs its width for the
 *   messages, and shows the states below.
 */
export function SpaceTime({ scene, timeWindow, hasStatus }) {
  const isPhone = useIsPhone();
  const gutter = isPhone && !scene.track.isSwarm ? ID_GUTTER : GUTTER;
  return [
    h(Diagram, { scene, timeWindow, gutter, hasStatus: hasStatus && !isPhone }),
    hasStatus && isPhone && h(StateTable, { scene }),
  ];
}

/** @param {{ scene: Scene, timeWindow: TimeWindow, gutter: number, hasStatus: boolean }} props */
function Diagram({ scene, timeWindow, gutter, hasStatus }) {
  const { track, timeline, cursor, selected, highlights } = scene;
  const { zoom, left, length } = timeWindow;
  const [ref, { width, height, scale }] = useCanvas(scene);
  const focus = selectedIndex(scene, "member");
  const room = Math.min(
    track.isSwarm ? SWARM_LANES : Infinity,
    Math.floor((height - TOP) / LANE_MIN),
  );
  const lanes = useMemo(() => chooseLanes(scene, room, height), [timeline, height, focus]);
  const right = width - (hasStatus ? (scene.fields?.length ? STATUS : ROLES) : 0);
  const visible = right - gutter;
  useLayoutEffect(() => {
    if (width > 0) timeWindow.setWidth(Math.round(visible));
  }, [visible]);
  const isAt = (/** @type {HTMLElement} */ element) =>
    Math.abs(element.scrollLeft - left * scale) < 1.5;
  useLayoutEffect(() => {
    if (ref.current && !isAt(ref.current)) ref.current.scrollLeft = left * scale;
  }, [left, length, scale, width]);

  // A chapter's labels must stay inside its window, so its sheet is no larger than that.
  const stride = scene.fields ? 0 : STRIDE;
  const origin = stride > 0 ? Math.floor(left / stride) * stride : left;
  const results = track.recording.operations.filter(
    ({ returned }) => returned !== null && returned <= cursor,
  ).length;
  const progress = stride > 0 ? results : timeline.stepBefore(cursor + 1);
  const sheet = useMemo(
    () =>
      width > 0
        ? drawSheet(scene, lanes, { zoom, left: origin - PADDING, width: visible + stride, height })
        : null,
    [timeline, lanes, zoom, origin, visible, progress, highlights, selected?.type, selected?.index],
  );
  const x = Math.max(
    gutter - 2,
    gutter + PADDING + zoom * timeline.space.positionOf(cursor) - left,
  );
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
    h("g", { transform: `translate(${gutter + origin - left} 0)` }, sheet?.plain),
    cursor < timeline.end &&
      h("rect", { class: "future", x, y: 0, width: Math.max(0, width - x), height }),
    h("line", { class: "cursor", x1: x, x2: x, y1: TOP - 2, y2: height }),
    sheet && h("g", { transform: `translate(${gutter + origin - left} 0)` }, sheet.marked),
    h("rect", { class: "gutter", width: gutter, height }),
    laneNames(scene, lanes, gutter),
    hasStatus && h("rect", { class: "gutter", x: right, width: STATUS, height }),
    hasStatus && lanes.map((lane) => laneStatus(scene, lane, right + 8)),
  );
  return h(
    "div",
    {
      ref,
      class: "canvas space-time",
      tabIndex: 0,
      role: "group",
      "aria-label": `Space-time diagram of ${track.recording.title}`,
      onScroll: ({ currentTarget }) => {
        if (!isAt(currentTarget)) timeWindow.scrollTo(currentTarget.scrollLeft / scale);
      },
      // Most mice have only a vertical wheel.
      onWheel: (event) => {
        if (event.ctrlKey) {
          event.preventDefault();
          timeWindow.zoomBy(event.deltaY < 0 ? 1.15 : 1 / 1.15);
        } else {
          event.currentTarget.scrollLeft += event.deltaY;
        }
      },
    },
    h("div", { style: { width: `${(length + width - visible) * scale}px` } }, width > 0 && drawing),
  );
}

/**
 * The diagram of the whole run, for a file.
 * @param {Scene} shown
 * @param {number} zoom
 */
export function wholeSpaceTime(shown, zoom) {
  const scene = { ...shown, cursor: shown.timeline.end, since: 0, selected: null };
  const count = scene.track.isSwarm ? SWARM_LANES : scene.track.recording.members.length;
  const height = TOP + 10 + EXPORTED_LANE * count;
  const lanes = chooseLanes(scene, count, height);
  const width = 2 * PADDING + zoom * scene.timeline.space.length + STATUS;
  const sheet = drawSheet(scene, lanes, { zoom, left: -PADDING, width, height, isWhole: true });
  return h(
    "div",
    { class: "space-time" },
    h(
      "svg",
      { class: "drawing", viewBox: `0 0 ${GUTTER + width} ${height}` },
      h("g", { transform: `translate(${GUTTER} 0)` }, sheet.plain, sheet.marked),
      laneNames(scene, lanes, GUTTER),
    ),
  );
}

/**
 * @param {Scene} scene
 * @param {Lane[]} lanes
 * @param {number} gutter
 */
function laneNames(scene, lanes, gutter) {
  const focus = selectedIndex(scene, "member");
  const size = Math.min(ID_GUTTER, (lanes[1]?.y ?? Infinity) - lanes[0]?.y) - 4;
  return lanes.map(({ label, y, member }) =>
    h(
      "g",
      {
        class: member === focus && member >= 0 ? "lane-name selected" : "lane-name",
        onClick: () => member >= 0 && scene.onSelect({ type: "member", index: member }),
      },
      gutter === ID_GUTTER
        ? [
            h("rect", { x: 2, y: y - size / 2, width: gutter - 4, height: size, rx: 6 }),
            h(
              "text",
              { x: gutter / 2, y: y + 4, "text-anchor": "middle" },
              scene.track.recording.members[member]?.id ?? "…",
            ),
          ]
        : h("text", { x: gutter - 4, y: y + 4 }, label),
    ),
  );
}

/**
 * @param {Scene} scene
 * @param {Lane} lane
 * @param {number} x
 */
function laneStatus(scene, { member, y }, x) {
  if (member < 0) return null;
  const state = scene.track.stateAt(member, scene.cursor);
  const unreachable = unreachableFrom(scene, member);
  const lines = [
    { text: describeRole(state), name: `phase tone-${state.tone}`, key: `role ${member}` },
    ...shownFields(scene, member).map(([name, value]) => ({
      text: `${name}: ${value}`,
      name: "",
      key: `field ${member} ${name}`,
    })),
    ...(unreachable ? [{ text: `cannot reach ${unreachable}`, name: "fault", key: "" }] : []),
  ];
  return lines.map(({ text, name, key }, at) =>
    drawText(text, {
      x,
      y: y + 4 + LINE * (at - (lines.length - 1) / 2),
      class: `label ${name}`,
      key: scene.highlights.has(key) ? key : undefined,
    }),
  );
}
