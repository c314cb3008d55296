// The part of the run that the space-time diagrams show. Both sides of a comparison share it, so
// they scroll and zoom together. It fits a lesson's chapter, and otherwise follows the cursor.

/** @import { Chapter } from "../types.js" */
/** @import { Timeline } from "./timeline.js" */
import { useState } from "../kit/view.js";
import { clamp } from "./search.js";

/** The space before the first and after the last event, in drawing units. */
export const PADDING = 24;
const [ZOOM_MIN, ZOOM_MAX] = [0.02, 16];
/** A short chapter is enlarged at most this much, and earlier events fill the remaining width. */
const FIT_MAX = 2.2;

/**
 * A position `p` of the timeline's space is drawn at `PADDING + zoom * p - left`.
 * @typedef {{ zoom: number, left: number }} View
 * @typedef {ReturnType<typeof useTimeWindow>} TimeWindow
 */

/**
 * @param {Timeline} timeline
 * @param {number} cursor
 * @param {Chapter | undefined} chapter
 */
export function useTimeWindow(timeline, cursor, chapter) {
  const [width, setWidth] = useState(0);
  const fresh = { timeline, chapter, width, cursor: -1, view: fit(timeline, chapter, width) };
  const [stored, store] = useState(fresh);
  const isCurrent =
    stored.timeline === timeline && stored.chapter === chapter && stored.width === width;
  // A new run or another width keeps a sandbox's zoom.
  const keepsView = !chapter && !stored.chapter;
  let state = isCurrent ? stored : keepsView ? { ...fresh, view: stored.view } : fresh;
  const here = timeline.space.positionOf(cursor);
  if (state.cursor !== cursor) {
    state = { ...state, cursor, view: follow(state.view, here, width, chapter ? 0.98 : 0.82) };
  }
  if (state !== stored) store(state);

  const lengthAt = (/** @type {number} */ zoom) =>
    Math.max(width, 2 * PADDING + zoom * timeline.space.length + 0.18 * width);
  const { zoom } = state.view;
  const length = lengthAt(zoom);
  const left = clamp(state.view.left, 0, length - width);
  const show = (/** @type {View} */ view) => store({ ...state, view });
  return {
    ...{ zoom, left, length, setWidth },
    scrollTo: (/** @type {number} */ next) => show({ zoom, left: next }),
    /** Keeps the cursor in place if it is visible, and otherwise the middle. */
    zoomBy(/** @type {number} */ factor) {
      const next = clamp(zoom * factor, ZOOM_MIN, ZOOM_MAX);
      const x = PADDING + zoom * here - left;
      const anchor = x >= 0 && x <= width ? x : width / 2;
      show({ zoom: next, left: ((left + anchor - PADDING) * next) / zoom + PADDING - anchor });
    },
    /** Shows the chapter, or else the whole run. */
    fit: () => show(chapter ? fresh.view : between(0, timeline.space.length, width)),
  };
}

/**
 * @param {Timeline} timeline
 * @param {Chapter | undefined} chapter
 * @param {number} width
 * @returns {View}
 */
function fit({ space }, chapter, width) {
  if (!chapter) return { zoom: 1, left: 0 };
  const start = Math.min(chapter.start, ...chapter.highlights.map(({ since }) => since));
  return between(space.positionOf(start), space.positionOf(chapter.end), width);
}

/**
 * @param {number} from
 * @param {number} to
 * @param {number} width
 * @returns {View}
 */
function between(from, to, width) {
  const room = Math.max(1, width - 2 * PADDING);
  const zoom = clamp(room / (to - from), ZOOM_MIN, FIT_MAX);
  return { zoom, left: Math.max(0, zoom * to - room) };
}

/**
 * After a jump the window shows mostly the past; after a step it moves only as far as it must.
 * @param {View} view
 * @param {number} position
 * @param {number} width
 * @param {number} share How far to the right the cursor may be.
 * @returns {View}
 */
function follow({ zoom, left }, position, width, share) {
  const here = PADDING + zoom * position;
  const isJump = here < left || here > left + width;
  return { zoom, left: clamp(left, here - share * width, here - (isJump ? share : 0.02) * width) };
}
