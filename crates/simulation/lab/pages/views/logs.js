// The members' logs at the cursor, one above the other, with the stage of each entry.

/** @import { RecordedLogEntry, LogEntryStage } from "../types.js" */
/** @import { Scene } from "./scene.js" */
import { h, useLayoutEffect, useRef } from "../kit/view.js";
import { highlight } from "./scene.js";
import { MemberButton } from "./state-table.js";

/** A shorter log is complete, and starts in the first column whatever its positions are. */
const WINDOW_MIN = 6;
const TERM_COLOURS = 5;

/** @type {Record<LogEntryStage, { symbol: string, about: string }>} */
const STAGES = {
  logged: { symbol: "○", about: "Written, but a power loss may still undo that" },
  durable: { symbol: "◐", about: "Synced to the disk" },
  committed: { symbol: "●", about: "The member knows that the entry is final" },
  applied: { symbol: "✓", about: "Applied to the state that clients read" },
};

/** @param {{ scene: Scene }} props */
export function Logs({ scene }) {
  const { track, cursor } = scene;
  const rows = track.recording.members
    .map((member, index) => ({ member, index, state: track.stateAt(index, cursor) }))
    .filter(({ member, state }) => member.kind === "server" || state.log.length > 0);
  const offsets = align(rows.map(({ state }) => state.log));
  const columns = Math.max(1, ...rows.map(({ state }, at) => offsets[at] + state.log.length));

  const hasTerms = rows.some(({ state }) => state.log.some(({ term }) => term !== null));

  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  const newest = rows.map(({ state }) => state.log.at(-1)?.position).join();
  useLayoutEffect(
    () => ref.current?.scrollTo({ left: ref.current.scrollWidth }),
    [newest, scene.highlights],
  );

  const body = rows.map(({ index, state }, at) => {
    const cells = Array.from({ length: columns }, (_, column) => {
      const entry = state.log[column - offsets[at]];
      return h(
        "td",
        null,
        entry
          ? cell(scene, index, entry)
          : column === 0 && state.log.length === 0 && h("span", { class: "hint" }, "empty"),
      );
    });
    const name = h(MemberButton, { scene, index });
    const head = h("th", { scope: "row" }, h("span", highlight(scene, `log ${index}`), name));
    return h("tr", { key: index }, head, cells);
  });
  const legend = Object.entries(STAGES).map(([stage, { symbol, about }]) =>
    h("span", { class: `entry ${stage}`, title: about }, `${symbol} ${stage}`),
  );
  return h(
    "div",
    { class: "logs" },
    h(
      "div",
      { ref, class: "scrolls" },
      h("table", { "aria-label": "Logs" }, h("tbody", null, body)),
    ),
    h(
      "div",
      { class: "stages" },
      hasTerms && h("span", { class: "hint" }, "Colours mark epochs, terms or ballots"),
      legend,
    ),
  );
}

/**
 * @param {Scene} scene
 * @param {number} member
 * @param {RecordedLogEntry} entry
 */
function cell(scene, member, { position, text, stage, term, termLabel }) {
  const place = [position, termLabel].filter(Boolean).join(" · ");
  return h(
    "span",
    {
      class: `entry ${stage} term-${term === null ? "none" : term % TERM_COLOURS}`,
      title: `${place} ${text}: ${stage}`,
      ...highlight(scene, `entry ${member} ${position} ${text}`),
    },
    h("small", null, place),
    h("b", null, h("span", { role: "img", "aria-label": stage }, STAGES[stage].symbol), ` ${text}`),
  );
}

/**
 * Finds the first column of each log. A state has only the last entries of its log, so logs are
 * shifted until the entries with the same position are in the same column.
 * @param {RecordedLogEntry[][]} logs
 */
function align(logs) {
  /** @type {Map<string, number>} */
  const columns = new Map();
  const offsets = logs.map(() => 0);
  const longestFirst = [...logs.keys()].sort((a, b) => logs[b].length - logs[a].length);
  for (const row of longestFirst) {
    const shared = logs[row].findIndex(({ position }) => columns.has(position));
    if (shared >= 0) offsets[row] = Number(columns.get(logs[row][shared].position)) - shared;
    else if (logs[row][0]?.position && columns.size > 0) {
      // Logs that share no entry must not appear to agree, so this one goes beside the rest.
      const [known] = columns.keys();
      const isEarlier = logs[row][0].position.localeCompare(known, "en", { numeric: true }) < 0;
      const isWindow = logs[row].length >= WINDOW_MIN;
      if (isWindow)
        offsets[row] = isEarlier
          ? Math.min(...columns.values()) - logs[row].length
          : Math.max(...columns.values()) + 1;
    }
    logs[row].forEach(({ position }, at) => {
      if (position && !columns.has(position)) columns.set(position, offsets[row] + at);
    });
  }
  const least = Math.min(0, ...offsets);
  return offsets.map((offset) => offset - least);
}
