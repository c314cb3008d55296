// Searches the names and values below the open znode.

/** @import { SearchMatch, SearchRequest as Query } from "../../types.js" */
import { call } from "../../core/api.js";
import { counted } from "../../core/format.js";
import { useAction } from "../../core/poll.js";
import { links } from "../../core/route.js";
import { Button, Form, TextField } from "../../kit/forms.js";
import { clampOffset, RangePager } from "../../kit/table.js";
import { Fragment, h, useState } from "../../kit/view.js";
import { Toggle } from "../../kit/widgets.js";
import { nameLink } from "../../parts/common.js";
import { FailureNote } from "../../parts/loaded.js";

/** The search pauses after this many more matches. */
const BATCH = 500;
const PAGE = 1000;

/**
 * @typedef {{ query: Query, matches: SearchMatch[], visited: number, skipped: number,
 *   isDone: boolean }} Progress
 */

/** @param {{ path: string }} props */
export function Search({ path }) {
  const [text, setText] = useState("");
  const [inNames, setInNames] = useState(true);
  const [inValues, setInValues] = useState(false);
  const [progress, setProgress] = useState(/** @type {Progress | null} */ (null));
  const { run, stop, isBusy, failure } = useAction();
  // Opening a match does not narrow the next search to that match.
  const root = progress?.matches.some((match) => match.path === path) ? progress.query.path : path;

  /** @param {Progress} start */
  const proceed = (start) =>
    run(async (isWanted) => {
      let sofar = start;
      setProgress(sofar);
      while (!sofar.isDone && sofar.matches.length < start.matches.length + BATCH) {
        const found = await call("search", sofar.query);
        if (!isWanted()) return;
        sofar = {
          query: { ...sofar.query, resume: found.next },
          matches: [...sofar.matches, ...found.matches],
          visited: sofar.visited + found.visited,
          skipped: sofar.skipped + found.skipped,
          isDone: found.next === null,
        };
        setProgress(sofar);
      }
    });
  function onSubmit() {
    const query = { path: root, text, inNames, inValues, resume: null };
    proceed({ query, matches: [], visited: 0, skipped: 0, isDone: false });
  }

  return h(
    Fragment,
    null,
    h(
      Form,
      { class: "stack close", onSubmit },
      h(
        "div",
        { class: "inline-form" },
        h(TextField, {
          label: "Search text",
          type: "search",
          value: text,
          onInput: setText,
          isCompact: true,
        }),
        h(Button, {
          label: "Search",
          class: "primary",
          isUnavailable: text === "" || !(inNames || inValues),
        }),
      ),
      h(
        "div",
        { class: "row spaced" },
        h(Toggle, { label: "Names", isOn: inNames, onChange: setInNames }),
        h(Toggle, { label: "Values", isOn: inValues, onChange: setInValues }),
        h("span", { class: "hint wraps" }, `below ${root}`),
      ),
    ),
    h(FailureNote, { failure }),
    progress &&
      h(
        "div",
        { class: "pager" },
        h(
          "span",
          { class: "hint wraps", role: "status", "aria-busy": isBusy },
          describe(progress, isBusy),
        ),
        !progress.isDone &&
          h(Button, {
            label: isBusy ? "Stop" : "Continue",
            class: "small",
            onClick: isBusy ? stop : () => proceed(progress),
          }),
      ),
    progress && progress.matches.length > 0 && h(Matches, { progress, open: path }),
  );
}

/** @type {(progress: Progress, isBusy: boolean) => string} */
function describe({ query, matches, visited, skipped, isDone }, isBusy) {
  const unfinished = isBusy ? "Searching… " : "Paused. ";
  return (
    `${isDone ? "" : unfinished}${counted(matches.length, "match", "matches")} in ` +
    `${counted(visited, "znode")} below ${query.path}.` +
    (skipped > 0 ? ` ${counted(skipped, "znode")} could not be read.` : "")
  );
}

/** @param {{ progress: Progress, open: string }} props */
function Matches({ progress: { matches, query }, open }) {
  const [wanted, onChange] = useState(0);
  const offset = clampOffset(wanted, PAGE, matches.length);
  const items = matches
    .slice(offset, offset + PAGE)
    .map(({ path, excerpt }) =>
      h(
        "li",
        null,
        nameLink(links.znode(path), path, path === open),
        excerpt !== null && h("div", { class: "hint mono" }, marked(excerpt, query.text)),
      ),
    );
  return h(
    Fragment,
    null,
    h("ul", { class: "long-list matches", "aria-label": "Matches" }, items),
    h(RangePager, { offset, size: PAGE, total: matches.length, unit: "Matches", onChange }),
  );
}

/**
 * @param {string} excerpt
 * @param {string} text
 */
function marked(excerpt, text) {
  const start = excerpt.toLowerCase().indexOf(text.toLowerCase());
  if (start < 0) return excerpt;
  const end = start + text.length;
  return [excerpt.slice(0, start), h("mark", null, excerpt.slice(start, end)), excerpt.slice(end)];
}
