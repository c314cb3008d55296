// The events of a run as a list that follows the cursor. It is also how a keyboard reaches
// messages.

/** @import { Timeline } from "../run/timeline.js" */
/** @import { Track } from "../run/track.js" */
/** @import { Item, Scene } from "./scene.js" */
import { classes, h, useMemo } from "../kit/view.js";
import { VirtualList } from "../kit/widgets.js";
import { capitalize, describeOperation, formatTime, kindOf, SYMBOLS } from "../run/format.js";
import { countUntil } from "../run/search.js";

/** @typedef {Item & { at: number }} Entry */

/** @param {{ scene: Scene, onSeek: (time: number) => void }} props */
export function Events({ scene: { track, timeline, cursor, onSelect }, onSeek }) {
  const entries = useMemo(() => listEvents(track, timeline), [track, timeline]);
  const past = countUntil(entries, cursor, ({ at }) => at);
  return useMemo(() => {
    const row = (/** @type {number} */ index) => {
      const entry = entries[index];
      const { symbol, kind, text } = describe(track, entry);
      const isCurrent = entry.at === entries[past - 1]?.at;
      const onClick = () => {
        onSeek(entry.at);
        onSelect({ type: entry.type, index: entry.index });
      };
      return h(
        "button",
        {
          type: "button",
          class: classes("event", kind, index >= past && "later", isCurrent && "current"),
          title: text,
          onClick,
        },
        h("small", null, formatTime(entry.at).replace(" s", "")),
        h("span", { class: "symbol", "aria-hidden": true }, symbol),
        h("span", { class: "text" }, text),
      );
    };
    return h(VirtualList, {
      label: "Events",
      count: entries.length,
      rowHeight: 34,
      current: Math.max(0, past - 1),
      row,
    });
  }, [entries, past]);
}

/**
 * Merges notes, results, changes of role and messages. The sort is stable, so events of one moment
 * appear in this order, which is usually that of cause and effect.
 * @param {Track} track
 * @param {Timeline} timeline
 */
function listEvents(track, { start, showsRoutine }) {
  const { notes, members, operations, messages } = track.recording;
  /** @type {Entry[]} */
  const entries = notes.map(({ at }, index) => ({ type: "note", index, at }));
  operations.forEach(({ returned, invoked }, index) => {
    entries.push({ type: "operation", index, at: returned ?? invoked });
  });
  members.forEach(({ kind }, index) => {
    if (kind !== "server") return;
    for (const { at } of track.phases(index, { showsRoutine }).slice(1))
      entries.push({ type: "member", index, at });
  });
  messages.forEach(({ sent }, index) => {
    if (showsRoutine || !track.isRoutine(index)) entries.push({ type: "message", index, at: sent });
  });
  return entries.filter(({ at }) => at >= start).sort((a, b) => a.at - b.at);
}

/**
 * @param {Track} track
 * @param {Entry} entry
 */
function describe(track, { type, index, at }) {
  const { recording } = track;
  const { members } = recording;
  if (type === "message") {
    const message = recording.messages[index];
    const route = `${members[message.from].id} → ${members[message.to].id}`;
    const text = `${route}  ${kindOf(recording, message).name}${message.isLost ? " (lost)" : ""}`;
    return { symbol: message.isLost ? "✕" : "·", kind: "sent", text };
  }
  if (type === "member") {
    const { role, tone, isPaused } = track.stateAt(index, at);
    return {
      symbol: SYMBOLS[tone],
      kind: `tone-${tone}`,
      text: `${capitalize(members[index].name)}: ${isPaused ? "paused" : role}`,
    };
  }
  if (type === "operation") {
    const operation = recording.operations[index];
    const text = `${capitalize(members[operation.client].name)}: ${describeOperation(operation, at)}`;
    return { symbol: "□", kind: "result", text };
  }
  const { kind, member, text } = recording.notes[index];
  const subject = kind === "report" && member !== null ? `${members[member].name}: ` : "";
  const symbol = { command: "◆", refused: "◇", report: "○", violation: "✕" }[kind];
  return { symbol, kind, text: capitalize(subject + text) };
}
