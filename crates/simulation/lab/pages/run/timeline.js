// The steps of a run, and two axes that stretch its time. A message takes milliseconds and a
// timeout takes seconds, so neither a diagram nor the playback can be linear: both are proportional
// to time while members are busy, and compress the idle stretches between.

/** @import { Playback } from "../types.js" */
/** @import { Track } from "./track.js" */
import { clamp, countUntil } from "./search.js";

/** In a swarm, rounds of gossip matter and single messages do not. */
const SWARM_UNIT = 20_000;
/** A stretch without events is idle if it is longer than this many units. */
const IDLE = 2.5;

/** The diagram of a short run is stretched towards this width. */
const DIAGRAM_MIN = 400;
/** The largest share of the scrubber for a sandbox's startup, which is often its busiest part. */
const STARTUP_SHARE = 0.15;

/** A piecewise linear, increasing map from time to a position. */
export class Axis {
  /**
   * @param {Float64Array} times Distinct and increasing; at least two.
   * @param {(duration: number) => number} lengthOf The length between two neighbouring times.
   */
  constructor(times, lengthOf) {
    this.times = times;
    this.positions = new Float64Array(times.length);
    for (let index = 1; index < times.length; index++) {
      this.positions[index] = this.positions[index - 1] + lengthOf(times[index] - times[index - 1]);
    }
    this.length = this.positions[times.length - 1];
  }

  /** @param {number} time */
  positionOf(time) {
    return interpolate(this.times, this.positions, time);
  }

  /** @param {number} position */
  timeAt(position) {
    return Math.round(interpolate(this.positions, this.times, position));
  }
}

export class Timeline {
  /**
   * @param {Playback} playback
   * @param {Track[]} tracks
   * @param {{ showsRoutine: boolean }} options
   */
  constructor({ chapters, ready }, tracks, { showsRoutine }) {
    const isReplay = tracks[0].recording.controls.length === 0;
    this.start = chapters.length > 0 ? Math.max(0, chapters[0].start - 1) : isReplay ? ready : 0;
    this.end = Math.max(this.start + 1, ...tracks.map(({ recording }) => recording.end));
    this.showsRoutine = showsRoutine;
    const unit = Math.max(
      ...tracks.map(({ isSwarm, latency }) => (isSwarm ? SWARM_UNIT : latency)),
    );
    /** The shortest duration that the axes compress. */
    this.idle = IDLE * unit;

    const steps = [this.start, ...chapters.map(({ end }) => end)];
    /** @type {number[]} */
    const bends = [];
    for (const track of tracks) collectTimes(track, showsRoutine, steps, bends);
    /** The time of the last event. It equals the end if a violation has ended the run. */
    this.lastEvent = distinct(steps, this.start, this.end).at(-1) ?? this.start;
    steps.push(this.end);
    /** The times at which something happens. */
    this.steps = distinct(steps, this.start, this.end);

    const times = distinct(steps.concat(bends), this.start, this.end);
    // Brief durations get more than their share, except in a swarm, where nearly all are brief.
    const [least, bend] = tracks.some(({ isSwarm }) => isSwarm) ? [0, 1] : [1, 0.8];
    const widthOf = (/** @type {number} */ duration) =>
      duration > this.idle ? 56 : Math.max(2 * least, 66 * Math.min(1.5, duration / unit) ** bend);
    const zoom = clamp(DIAGRAM_MIN / new Axis(times, widthOf).length, 1, 2);
    /** Positions in a diagram, in drawing units. */
    this.space = new Axis(times, (duration) => zoom * widthOf(duration));
    /** Positions in the playback, in milliseconds at normal speed. */
    this.pace = new Axis(times, (duration) =>
      duration > this.idle
        ? Math.min(1400, 350 + 130 * Math.log2(duration / this.idle))
        : Math.max(10 * least, 550 * Math.min(1.3, duration / unit) ** bend),
    );
    const startup = chapters.length === 0 ? this.pace.positionOf(ready) : 0;
    const share = Math.min(STARTUP_SHARE, startup / this.pace.length);
    /** Corresponding positions of the playback and the scrubber. */
    this.scrubber =
      startup > 0 && startup < this.pace.length
        ? { paces: [0, startup, this.pace.length], shares: [0, share, 1] }
        : { paces: [0, this.pace.length], shares: [0, 1] };
  }

  /**
   * The position of a time on the scrubber, from 0 to 1.
   * @param {number} time
   */
  shareOf(time) {
    return interpolate(this.scrubber.paces, this.scrubber.shares, this.pace.positionOf(time));
  }

  /** @param {number} share */
  timeAtShare(share) {
    return this.pace.timeAt(interpolate(this.scrubber.shares, this.scrubber.paces, share));
  }

  /**
   * Whether a time is inside a compressed stretch.
   * @param {number} time
   */
  isIdleAt(time) {
    const before = this.stepBefore(time + 1);
    return before < time && this.stepAfter(time) - before > this.idle;
  }

  /** @param {number} time */
  stepAfter(time) {
    return this.steps[countUntil(this.steps, time, Number)] ?? this.end;
  }

  /** @param {number} time */
  stepBefore(time) {
    return this.steps[countUntil(this.steps, time - 1, Number) - 1] ?? this.start;
  }
}

/**
 * Adds the times of a track's events to `steps`. Adds to `bends` the times at which a lost or
 * delayed message stops or starts to move, since that movement must not fall into an idle stretch.
 * @param {Track} track
 * @param {boolean} showsRoutine
 * @param {number[]} steps
 * @param {number[]} bends
 */
function collectTimes(track, showsRoutine, steps, bends) {
  const { messages, notes, operations, blocked, znodes } = track.recording;
  messages.forEach((message, index) => {
    if (!showsRoutine && track.isRoutine(index)) return;
    const { sent, ended } = message;
    steps.push(sent, ended ?? sent);
    if (ended === sent) bends.push(track.shownUntil(message));
    if (track.isDelayed(message)) {
      bends.push(sent + track.latency / 2, ended === null ? sent : ended - track.latency / 2);
    }
  });
  for (const { at } of notes) steps.push(at);
  for (const [at] of [...blocked, ...znodes]) steps.push(at);
  for (const { invoked, returned } of operations) steps.push(invoked, returned ?? invoked);
  for (const { violation } of track.verdicts()) if (violation) steps.push(violation.at);
  for (const { at, isRoutine } of track.changes.flat())
    if (showsRoutine || !isRoutine) steps.push(at);
}

/**
 * @param {number[]} times
 * @param {number} start
 * @param {number} end
 */
function distinct(times, start, end) {
  return new Float64Array(times)
    .sort()
    .filter((time, index, all) => time >= start && time <= end && time !== all[index - 1]);
}

/**
 * @param {ArrayLike<number>} from
 * @param {ArrayLike<number>} to
 * @param {number} value
 */
function interpolate(from, to, value) {
  const next = clamp(countUntil(from, value, Number), 1, from.length - 1);
  const share = clamp((value - from[next - 1]) / (from[next] - from[next - 1]), 0, 1);
  return to[next - 1] + share * (to[next] - to[next - 1]);
}
