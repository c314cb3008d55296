// The sessions, addresses, identities and paths that use the ensemble most.

/** @import { TopUsage, UsageColumn, UsageRow } from "../types.js" */
/** @import { ComponentChildren } from "../vendor/preact.js" */
import { bytes, number } from "../core/format.js";
import { usePoll } from "../core/poll.js";
import { useRemembered } from "../core/route.js";
import { Card } from "../kit/forms.js";
import { table } from "../kit/table.js";
import { Fragment, h } from "../kit/view.js";
import { Choice } from "../kit/widgets.js";
import { Heading, hintList, note, problemList, sessionLink, znodeLink } from "../parts/common.js";
import { loaded } from "../parts/loaded.js";

/** @type {{ key: UsageColumn, title: string, format: (value: number) => string | null }[]} */
const RATES = [
  { key: "work", title: "Work/s", format: number },
  { key: "growth", title: "Growth/s", format: signedBytes },
  { key: "requests", title: "Requests/s", format: number },
  { key: "bytes", title: "Bytes/s", format: bytes },
];

/** @type {typeof RATES} */
const MEASURES = [
  ...RATES,
  { key: "watches", title: "Watches", format: number },
  { key: "ephemerals", title: "Ephemerals", format: number },
  { key: "stored", title: "Stored", format: bytes },
];

export function TopView() {
  const [by, setBy] = useRemembered("top", /** @type {UsageColumn} */ ("work"));
  const poll = usePoll("top", { by }, { everyMs: 2000, keepsData: true });
  const order = h(Choice, {
    label: "Sort by",
    value: by,
    options: MEASURES.map(({ key, title }) => [key, title]),
    onChange: (key) => setBy(/** @type {UsageColumn} */ (key)),
  });
  return h(
    Fragment,
    null,
    h(Heading, { title: "Top" }, order),
    loaded(poll, (usage) => h(Tables, usage)),
  );
}

/** @param {TopUsage} usage */
function Tables({ sessions, addresses, identities, paths, writers, rateLimits, problems, hints }) {
  return h(
    Fragment,
    null,
    problemList(problems),
    hintList(hints),
    ranking("Sessions", "Session", sessions, session),
    ranking("Addresses", "Address", addresses, ({ name }) => name),
    ranking("Identities", "Identity", identities, ({ name }) => name),
    ranking("Subtrees", "Path", paths, ({ name }) => znodeLink(name)),
    ranking("Writers", "Path and session", writers, writer, RATES),
    h(
      Card,
      { title: "Rate limits" },
      table({
        label: "Rate limits",
        rows: rateLimits,
        empty: "There are no rate limits.",
        columns: [
          { title: "Client", class: "wraps", cell: ({ client }) => client },
          { title: "Server", class: "wraps", cell: ({ server }) => server },
          { title: "Requests/s", class: "number", cell: (row) => number(row.requestsPerSecond) },
          { title: "Delayed", class: "number", cell: ({ delayed }) => number(delayed) },
        ],
      }),
      note("To cut a client off, run “quorate top limit” or “quorate top end-session”."),
    ),
  );
}

/** @param {UsageRow} row */
function session({ name, client, server }) {
  return [sessionLink(name), note(client && `from ${client} on ${server}`)];
}

/** @param {UsageRow} row */
function writer(row) {
  return [znodeLink(row.path ?? "/"), " by ", session(row)];
}

/** @param {number} count */
function signedBytes(count) {
  return `${count < 0 ? "−" : ""}${bytes(Math.abs(count))}`;
}

/**
 * @param {string} label
 * @param {string} title The title of the first column.
 * @param {UsageRow[]} rows
 * @param {(row: UsageRow) => ComponentChildren} cell
 */
function ranking(label, title, rows, cell, shown = MEASURES) {
  const measures = shown.map(({ key, title, format }) => ({
    title,
    class: "number tight",
    cell: (/** @type {UsageRow} */ row) => format(row[key]),
  }));
  const columns = [{ title, class: "wraps", cell }, ...measures];
  const empty = `There are no ${label.toLowerCase()} to show.`;
  return h(
    Card,
    { title: label },
    table({ label, rows, columns, empty, rowKey: (row) => `${row.name} ${row.path}` }),
  );
}
