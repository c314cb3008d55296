// The children of a znode, one page at a time.

/** @import { Child, ChildrenPage } from "../../types.js" */
import { bytes, counted, number } from "../../core/format.js";
import { usePoll, useSettled } from "../../core/poll.js";
import { childOf, links, parentOf, useRemembered } from "../../core/route.js";
import { Badge } from "../../kit/forms.js";
import { Pager, table } from "../../kit/table.js";
import { Fragment, h, useEffect } from "../../kit/view.js";
import { Icon } from "../../kit/widgets.js";
import { FilterField, nameLink, nameText } from "../../parts/common.js";
import { loaded } from "../../parts/loaded.js";

/** @param {{ path: string, version: string, open: string }} props `open` is the open znode. */
export function ChildList({ path, version, open }) {
  // `cursors` has the start of each page, up to the current one.
  const [view, setView] = useRemembered(`children ${path}`, {
    filter: "",
    cursors: /** @type {(string | null)[]} */ ([null]),
  });
  const { cursors } = view;
  const filter = useSettled(view.filter);
  const after = cursors.at(-1) ?? null;
  const poll = usePoll("children", { path, after, filter }, { version, keepsData: true });
  const isCurrent = poll.isCurrent && filter === view.filter;
  const turnTo = (/** @type {(string | null)[]} */ cursors) => setView({ ...view, cursors });

  // A filter may match nothing in a part of a large parent. The next part then replaces it.
  const skipTo = isCurrent && poll.data?.children.length === 0 ? poll.data.next : null;
  useEffect(() => {
    if (skipTo !== null) turnTo([...cursors.slice(0, -1), skipTo]);
  }, [skipTo]);
  const page = cursors.length;

  /** @param {ChildrenPage} children */
  const show = ({ children, total, isSorted, next }) => [
    h(
      "div",
      { key: after, class: "long-list" },
      childTable(path, open, children, emptyText(total, filter, next, page)),
    ),
    !isSorted &&
      h(
        "p",
        { class: "hint" },
        "This parent is too large to sort. Its children are in the server's order.",
      ),
    total > 0 &&
      h(Pager, {
        text:
          counted(total, "child", "children") + (page > 1 || next !== null ? `, page ${page}` : ""),
        onPrevious: page > 1 && (() => isCurrent && turnTo(cursors.slice(0, -1))),
        onNext: next !== null && (() => isCurrent && turnTo([...cursors, next])),
      }),
  ];
  return h(
    Fragment,
    null,
    h(
      "div",
      { class: "toolbar" },
      h(FilterField, {
        label: "Filter children",
        value: view.filter,
        onInput: (filter) => setView({ filter, cursors: [null] }),
      }),
      path !== "/" && h("a", { class: "button", href: links.znode(parentOf(path)) }, "Up"),
    ),
    h("p", { class: "hint wraps" }, "Children of ", nameText(path)),
    loaded(poll, show),
  );
}

/** @type {(total: number, filter: string, next: string | null, page: number) => string} */
function emptyText(total, filter, next, page) {
  if (next !== null) return "Looking for matches…";
  if (total === 0) return "This znode has no children.";
  return filter && page === 1 ? "No child matches the filter." : "There are no more children.";
}

/**
 * @param {string} path
 * @param {string} open
 * @param {Child[]} rows
 * @param {string} empty
 */
function childTable(path, open, rows, empty) {
  /** @param {Child} child */
  const nameCell = ({ name, numChildren, isEphemeral }) =>
    h(
      "div",
      { class: "entry" },
      h(Icon, { name: numChildren ? "branch" : "leaf" }),
      h(
        "div",
        null,
        nameLink(links.znode(childOf(path, name)), name, childOf(path, name) === open),
        isEphemeral && [" ", h(Badge, { mood: "info" }, "ephemeral")],
        numChildren === null && [" ", h(Badge, { mood: "neutral" }, "no access")],
      ),
    );
  return table({
    label: "Children",
    rows,
    empty,
    rowKey: ({ name }) => name,
    columns: [
      { title: "Name", class: "fills", cell: nameCell },
      { title: "Children", class: "number", cell: ({ numChildren }) => number(numChildren) },
      {
        title: "Size",
        class: "number",
        cell: (row) => (row.isNull ? "null" : bytes(row.dataLength)),
      },
    ],
  });
}
