// A recording with the indexes that answer questions about any moment quickly, however long the
// run.

/** @import { RecordedProcess, Chapter, RecordedMessage, Recording, RecordedMemberState, PropertyVerdict } from "../types.js" */
import { kindOf } from "./format.js";
import { changeAt, countUntil } from "./search.js";

/** With more members than this, the views draw a swarm and not each member's details. */
const CLUSTER_MAX = 24;
/** The number of messages that share an entry in the index of end times. */
const BLOCK = 64;

/** A change of state is routine if a member makes exactly that change this often. */
const REPETITIONS = 3;
const FEATURED_MAX = 60;

/** @typedef {{ at: number, state: RecordedMemberState, isRoutine: boolean }} Change */

/** @type {RecordedMemberState} */
const NOT_STARTED = {
  role: "not started",
  tone: "down",
  about: "The process has not started yet.",
  isPaused: false,
  fields: [],
  log: [],
};

export class Track {
  /**
   * @param {Recording} recording
   * @param {Chapter[]} chapters
   * @param {number} side The recording's index in its playback.
   */
  constructor(recording, chapters, side) {
    const { messages, members, states } = recording;
    this.recording = recording;
    this.isSwarm = members.length > CLUSTER_MAX;
    this.hasLogs = states.some((state) => state.log.length > 0);
    /** The usual time that a message takes. */
    this.latency = usualLatency(recording);
    /** The changes of each member's state. */
    this.changes = members.map((member) => changesOf(member, states));
    /** The routine messages that a lesson is about. */
    this.featured = new Set(chapters.flatMap((chapter) => featuredIn(recording, chapter, side)));
    /** The number of routine messages before each index. */
    this.routineBefore = new Uint32Array(messages.length + 1);
    /** The latest end in each block. Messages are ordered by start, and some never end. */
    this.blockEnds = new Float64Array(Math.ceil(messages.length / BLOCK));
    messages.forEach((message, index) => {
      const routine = Number(kindOf(recording, message).isRoutine);
      this.routineBefore[index + 1] = this.routineBefore[index] + routine;
      const block = Math.floor(index / BLOCK);
      this.blockEnds[block] = Math.max(this.blockEnds[block], this.shownUntil(message));
    });
  }

  /**
   * Whether a message is hidden together with the heartbeats.
   * @param {number} index
   */
  isRoutine(index) {
    return this.routineBefore[index + 1] > this.routineBefore[index] && !this.featured.has(index);
  }

  /**
   * When a message leaves the drawings. One that is dropped at once stays long enough to be seen.
   * @param {RecordedMessage} message
   */
  shownUntil({ sent, ended, isLost }) {
    if (ended === null) return Infinity;
    return isLost && ended === sent ? sent + this.latency : ended;
  }

  /**
   * Whether a message spends most of its time waiting, as it does on a blocked link.
   * @param {RecordedMessage} message
   */
  isDelayed({ sent, ended }) {
    // The latencies of a replayed seed vary much more than those of a sandbox.
    const factor = this.recording.roundTrip > 0 ? 2.5 : 12;
    return (ended ?? this.recording.end) - sent > factor * this.latency;
  }

  /**
   * The indexes of the messages that are shown at some time from `start` to `end`.
   * @param {number} start
   * @param {number} end
   */
  messagesBetween(start, end) {
    const { messages } = this.recording;
    const count = countUntil(messages, end, ({ sent }) => sent);
    const found = [];
    for (let first = 0; first < count; first += BLOCK) {
      if (this.blockEnds[first / BLOCK] < start) continue;
      for (let index = first; index < Math.min(count, first + BLOCK); index++) {
        if (this.shownUntil(messages[index]) >= start) found.push(index);
      }
    }
    return found;
  }

  /**
   * @param {number} member
   * @param {number} time
   */
  stateAt(member, time) {
    const change = changeAt(this.recording.members[member].states, time);
    return change ? this.recording.states[change[1]] : NOT_STARTED;
  }

  /**
   * The changes of a member's role. Without the routine ones, a member that keeps receiving and
   * passing on a token appears in the role that it has without the token.
   * @param {number} member
   * @param {{ showsRoutine: boolean }} options
   */
  phases(member, { showsRoutine }) {
    const look = (/** @type {RecordedMemberState} */ { role, tone, isPaused }) =>
      role + tone + isPaused;
    return this.changes[member]
      .filter(({ state, isRoutine }) => showsRoutine || !isRoutine || state.tone !== "leading")
      .filter(({ state }, at, all) => at === 0 || look(state) !== look(all[at - 1].state));
  }

  /**
   * @param {number} member
   * @param {number} time
   */
  timerAt(member, time) {
    const [set, due] = changeAt(this.recording.members[member].timers, time) ?? [0, null];
    return due === null || due < time || due <= set ? null : { set, due };
  }

  /** @param {number} time */
  blockedAt(time) {
    return changeAt(this.recording.blocked, time)?.[1];
  }

  /** All properties that are checked, the consistency models first. */
  verdicts() {
    const { consistency, sessionGuarantees, invariants } = this.recording;
    return [...consistency, ...sessionGuarantees, ...invariants];
  }

  /**
   * The costs from `start` to `end`.
   * @param {number} start
   * @param {number} end
   */
  counters(start, end) {
    const { messages, syncs, operations, outages, roundTrip } = this.recording;
    const bounds = [start - 1, Math.max(start - 1, end)];
    const [first, last] = bounds.map((time) => countUntil(messages, time, ({ sent }) => sent));
    const [syncsBefore, syncsAfter] = bounds.map((time) => countUntil(syncs, time, ([at]) => at));
    const routine = this.routineBefore[last] - this.routineBefore[first];
    let [requests, waited] = [0, 0];
    for (const { invoked, returned, outcome } of operations) {
      if (invoked < start || returned === null || returned > end || outcome !== "succeeded")
        continue;
      requests += 1;
      waited += returned - invoked;
    }
    const total = (/** @type {[number, number][]} */ periods) =>
      periods.reduce(
        (sum, [from, to]) => sum + Math.max(0, Math.min(to, end) - Math.max(from, start)),
        0,
      );
    return {
      messages: last - first - routine,
      routine,
      syncs: syncsAfter - syncsBefore,
      roundTrips: requests > 0 && roundTrip > 0 ? waited / requests / roundTrip : undefined,
      outage: outages ? total(outages) : undefined,
      memberOutages: this.recording.members.map((member) => total(member.outages)),
    };
  }
}

/**
 * The evidence against a property, if it exists by `time`.
 * @param {PropertyVerdict} verdict
 * @param {number} time
 */
export const violationAt = ({ violation }, time) =>
  violation && violation.at <= time ? violation : null;

/**
 * The messages that a chapter points at, and all others of their kinds, such as Totem's tokens,
 * unless there are too many to follow.
 * @param {Recording} recording
 * @param {Chapter} chapter
 * @param {number} side
 */
function featuredIn(recording, { start, end, highlights }, side) {
  const { messages } = recording;
  const named = highlights
    .filter((each) => each.side === side && each.key.startsWith("message "))
    .map(({ key }) => Number(key.split(" ")[1]));
  const kinds = named.map((index) => kindOf(recording, messages[index]));
  const [first, last] = [start - 1, end].map((time) =>
    countUntil(messages, time, ({ sent }) => sent),
  );
  const found = Array.from({ length: Math.max(0, last - first) }, (_, at) => first + at).filter(
    (index) => kinds.includes(kindOf(recording, messages[index])),
  );
  return found.length <= FEATURED_MAX ? [...named, ...found] : named;
}

/**
 * @param {RecordedProcess} member
 * @param {RecordedMemberState[]} states
 * @returns {Change[]}
 */
function changesOf({ states: changes }, states) {
  const keys = changes.map(([, state], at) => (changes[at - 1]?.[1] ?? -1) * states.length + state);
  const counts = new Map();
  for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
  return changes.map(([at, state], order) => ({
    at,
    state: states[state],
    isRoutine: counts.get(keys[order]) >= REPETITIONS,
  }));
}

/** @param {Recording} recording */
function usualLatency({ messages, roundTrip }) {
  if (roundTrip > 0) return roundTrip / 2;
  const stride = Math.ceil(messages.length / 1000);
  const sample = messages
    .filter(({ sent, ended }, index) => index % stride === 0 && ended !== null && ended > sent)
    .map(({ sent, ended }) => Number(ended) - sent)
    .sort((a, b) => a - b);
  return sample[sample.length >> 1] ?? 10_000;
}
