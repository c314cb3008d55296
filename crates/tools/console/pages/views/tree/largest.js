// The largest subtrees below a znode. Counting loads the server, so it runs only on request.

/** @import { LargestSubtrees as Result, ChildSubtreeSize } from "../../types.js" */
import { call } from "../../core/api.js";
import { number } from "../../core/format.js";
import { useAction } from "../../core/poll.js";
import { go, links, nameOf } from "../../core/route.js";
import { Button, Callout } from "../../kit/forms.js";
import { table } from "../../kit/table.js";
import { Fragment, h, useState } from "../../kit/view.js";
import { nameLink } from "../../parts/common.js";
import { FailureNote } from "../../parts/loaded.js";

/** @param {{ path: string }} props */
export function Largest({ path }) {
  // Earlier results are kept, so that going back up does not count again.
  const [results, setResults] = useState(/** @type {Record<string, Result>} */ ({}));
  const [counting, setCounting] = useState(path);
  const { run, isBusy, failure } = useAction();
  /** @param {string} path */
  function count(path) {
    setCounting(path);
    run(async () => {
      const result = await call("largest", { path });
      setResults((old) => ({ ...old, [path]: result }));
    });
  }
  /** @param {string} path */
  function drillDown(path) {
    go(links.znode(path));
    count(path);
  }
  const result = results[path];
  return h(
    Fragment,
    null,
    h(
      "div",
      { class: "pager" },
      h(
        "span",
        { class: "hint wraps", role: "status" },
        isBusy
          ? "Counting…"
          : `Counts the znodes below each child of ${path}. This loads the server.`,
      ),
      h(Button, {
        label: result ? "Count again" : "Count",
        class: "primary",
        isUnavailable: isBusy,
        onClick: () => count(path),
      }),
    ),
    counting === path && h(FailureNote, { failure }),
    result?.isComplete === false &&
      h(
        Callout,
        { mood: "warn" },
        "This list is incomplete: the time ran out, or you may not read some children.",
      ),
    result && h("div", { class: "long-list" }, subtreeTable(result.subtrees, drillDown)),
  );
}

/**
 * @param {ChildSubtreeSize[]} rows
 * @param {(path: string) => void} drillDown
 */
function subtreeTable(rows, drillDown) {
  /** @param {ChildSubtreeSize} subtree */
  const nameCell = ({ path, znodes }) => [
    nameLink(links.znode(path), nameOf(path)),
    h("div", { class: "share", style: { width: `${(100 * znodes) / rows[0].znodes}%` } }),
  ];
  /** @param {ChildSubtreeSize} subtree */
  const action = ({ path, znodes }) =>
    znodes > 1 &&
    h(Button, {
      label: "Drill down",
      name: `Drill down into ${nameOf(path)}`,
      class: "small",
      onClick: () => drillDown(path),
    });
  return table({
    label: "Largest subtrees",
    rows,
    empty: "There are no children to show.",
    columns: [
      { title: "Subtree", class: "fills", cell: nameCell },
      { title: "Znodes", class: "number", cell: ({ znodes }) => number(znodes) },
      { title: "Actions", class: "actions", cell: action },
    ],
  });
}
