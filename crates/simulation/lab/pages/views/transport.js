// The playback controls and the scrubber, which has a mark for each chapter, command and violation.

/** @import { Player } from "../run/player.js" */
/** @import { Timeline } from "../run/timeline.js" */
/** @import { Playback } from "../types.js" */
import { h, useMemo } from "../kit/view.js";
import { Choice, IconButton, Toggle } from "../kit/widgets.js";
import { formatTime } from "../run/format.js";
import { SPEEDS } from "../run/player.js";

const RESOLUTION = 10_000;

/**
 * @param {{ player: Player, timeline: Timeline, playback: Playback,
 *   onRoutine: (isShown: boolean) => void, onExtend?: () => void }} props
 */
export function Transport({ player, timeline, playback, onRoutine, onExtend }) {
  const { cursor, isPlaying } = player;

  const marks = useMemo(() => marksOf(playback, timeline), [timeline]);
  const scrubber = h("input", {
    type: "range",
    min: 0,
    max: RESOLUTION,
    value: Math.round(RESOLUTION * timeline.shareOf(cursor)),
    "aria-label": "Time",
    "aria-valuetext": formatTime(cursor),
    onInput: (event) =>
      player.seek(timeline.timeAtShare(event.currentTarget.valueAsNumber / RESOLUTION)),
  });
  return h(
    "section",
    { class: "panel transport", "aria-label": "Playback" },
    h(IconButton, {
      icon: "back",
      label: "Step back",
      isUnavailable: cursor <= timeline.start,
      onClick: player.stepBack,
    }),
    h(IconButton, {
      icon: isPlaying ? "pause" : "play",
      label: isPlaying ? "Pause playback" : "Play",
      class: "primary play",
      onClick: player.toggle,
    }),
    h(IconButton, {
      icon: "forward",
      label: "Step forward",
      isUnavailable: cursor >= timeline.end,
      onClick: player.stepForward,
    }),
    h("time", { class: "clock", dateTime: `PT${(cursor / 1e6).toFixed(6)}S` }, formatTime(cursor)),
    h("div", { class: "scrubber" }, marks, scrubber),
    onExtend &&
      h(
        "button",
        { type: "button", class: cursor >= timeline.end ? "primary" : "", onClick: onExtend },
        "Run longer",
      ),
    h(Choice, {
      label: "Speed",
      value: String(player.speed),
      options: SPEEDS.map((speed) => [String(speed), `${speed}×`]),
      onChange: (value) => player.setSpeed(Number(value)),
    }),
    h(Toggle, { label: "Show heartbeats", isOn: timeline.showsRoutine, onChange: onRoutine }),
  );
}

/**
 * @param {Playback} playback
 * @param {Timeline} timeline
 */
function marksOf({ chapters, recordings }, timeline) {
  /** Marks that would coincide are drawn once, which bounds their number. */
  const marks = new Map();
  const mark = (/** @type {string} */ kind, /** @type {number} */ time) => {
    const left = `${Math.round(400 * timeline.shareOf(time)) / 4}%`;
    if (time >= timeline.start) marks.set(kind + left, h("i", { class: kind, style: { left } }));
  };
  for (const { end } of chapters) mark("chapter", end);
  for (const { notes, invariants, consistency, sessionGuarantees } of recordings) {
    for (const { at, kind } of notes)
      if (kind === "command" || kind === "violation") mark(kind, at);
    for (const { violation } of [...invariants, ...consistency, ...sessionGuarantees])
      if (violation) mark("violation", violation.at);
  }
  return h("div", { class: "marks" }, [...marks.values()]);
}
