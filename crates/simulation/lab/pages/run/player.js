// The cursor, and the animation that moves it along the timeline. No frame is requested while
// paused.

/** @import { Chapter } from "../types.js" */
/** @import { Timeline } from "./timeline.js" */
import { prefersReducedMotion, useLayoutEffect, useStable, useState } from "../kit/view.js";
import { clamp } from "./search.js";

export const SPEEDS = [0.25, 0.5, 1, 2, 4, 16];
/** A chapter's speed is adjusted, so that it takes about this many milliseconds. */
const [CHAPTER_MIN, CHAPTER_MAX] = [2_000, 18_000];

/**
 * How a run opens: where the cursor is, and whether it plays. A run that plays `toLastEvent` stops
 * before its idle remainder, so that the reader's next command follows soon after the last.
 * @typedef {{ at: number, plays: "no" | "yes" | "toLastEvent" }} Opening
 */

/** @typedef {ReturnType<typeof usePlayer>} Player */

/**
 * @param {Timeline} timeline
 * @param {Chapter[]} chapters Playing pauses at the end of each.
 * @param {Opening} opening Another object resets the player.
 */
export function usePlayer(timeline, chapters, opening) {
  const within = (/** @type {number} */ time) => clamp(time, timeline.start, timeline.end);
  const stopAfter = (/** @type {number} */ time) =>
    within(chapters.find(({ end }) => end > time)?.end ?? timeline.end);
  const open = () => {
    const cursor = within(opening.at);
    const stop = opening.plays === "toLastEvent" ? timeline.lastEvent : stopAfter(cursor);
    const plays = opening.plays !== "no" && stop > cursor && !prefersReducedMotion();
    return { opening, cursor, motion: plays ? { stop } : null };
  };
  const [stored, store] = useState(open);
  const state = stored.opening === opening ? stored : open();
  if (state !== stored) store(state);
  const { cursor, motion } = state;
  const [speed, setSpeed] = useState(1);

  useLayoutEffect(() => {
    if (!motion) return;
    const chapter = chapters.find(({ end }) => end === motion.stop);
    const { pace } = timeline;
    const length = chapter ? pace.positionOf(chapter.end) - pace.positionOf(chapter.start) : 0;
    const rate =
      speed * (chapter ? Math.max(0.3, length / clamp(length, CHAPTER_MIN, CHAPTER_MAX)) : 1);
    return animate(timeline, cursor, motion.stop, rate, (time) =>
      // A frame that was requested before a pause or a jump must not undo it.
      store((old) =>
        old.motion === motion
          ? { opening, cursor: time, motion: time < motion.stop ? motion : null }
          : old,
      ),
    );
  }, [motion, speed, timeline]);

  const seek = useStable((/** @type {number} */ time) =>
    store({ opening, cursor: within(time), motion: null }),
  );
  const playFrom = useStable((/** @type {number} */ time) =>
    store({ opening, cursor: within(time), motion: { stop: stopAfter(within(time)) } }),
  );
  const toggle = () => {
    if (motion) seek(cursor);
    else playFrom(cursor < timeline.end ? cursor : timeline.start);
  };
  const found = chapters.findIndex(({ end }) => end >= cursor);
  const chapter = found < 0 ? chapters.length - 1 : found;
  /** Plays a chapter from its start; with reduced motion, shows its result. */
  const openChapter = (/** @type {number} */ index) => {
    if (!chapters[index]) return;
    const { start, end } = chapters[index];
    const from = Math.max(start - 1, index > 0 ? chapters[index - 1].end + 1 : 0);
    if (prefersReducedMotion() || from >= end) seek(end);
    else playFrom(from);
  };
  return {
    cursor,
    isPlaying: motion !== null,
    speed,
    chapter,
    setSpeed,
    seek,
    toggle,
    openChapter,
    stepForward: () => seek(timeline.stepAfter(cursor)),
    stepBack: () => seek(timeline.stepBefore(cursor)),
  };
}

/**
 * Reports a time in each frame until `stop`, and returns a function that cancels the animation.
 * @param {Timeline} timeline
 * @param {number} start
 * @param {number} stop
 * @param {number} rate
 * @param {(time: number) => void} report
 */
function animate(timeline, start, stop, rate, report) {
  const jumps = prefersReducedMotion();
  let position = timeline.pace.positionOf(start);
  let before = performance.now();
  let frame = requestAnimationFrame(function advance(now) {
    // A hidden tab gets no frames, and must not skip ahead when it returns.
    position += clamp(now - before, 0, 200) * rate;
    before = now;
    const time = timeline.pace.timeAt(position);
    if (time >= stop) return report(stop);
    report(jumps ? Math.max(start, timeline.stepBefore(time + 1)) : time);
    frame = requestAnimationFrame(advance);
  });
  return () => cancelAnimationFrame(frame);
}
