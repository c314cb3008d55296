// The tree: ways to find a znode on the left, the open znode on the right.

/** @import { Poll } from "../../core/poll.js" */
/** @import { Route } from "../../core/route.js" */
/** @import { Crumb } from "../../parts/common.js" */
/** @import { Stat } from "../../types.js" */
import { usePoll } from "../../core/poll.js";
import { go, links, parentOf, pathOf } from "../../core/route.js";
import { Callout } from "../../kit/forms.js";
import { classes, Fragment, h, useRef, useState } from "../../kit/view.js";
import { Tabs } from "../../kit/widgets.js";
import { Breadcrumb, PathForm, Title, useTitle } from "../../parts/common.js";
import { StaleNote } from "../../parts/loaded.js";
import { ChildList } from "./children.js";
import { Largest } from "./largest.js";
import { Search } from "./search.js";
import { OpenZnode } from "./znode.js";

const TABS = ["Children", "Search", "Largest subtrees"];

/**
 * Only stats are polled. A value or a list of children loads again when its znode's stat changes.
 * Search results stay while the user opens one after another.
 * @param {{ route: Route }} props
 */
export function TreeView({ route }) {
  const path = pathOf(route.parts);
  useTitle(path);
  const [tab, setTab] = useState(TABS[0]);
  const live = usePoll("stat", { path }, { everyMs: 1000 });
  const { data: stat, failure } = live;
  const isMissing = failure?.kind === "notFound";
  const isStale = stat !== null && failure !== null && !isMissing;
  const isKnown = (stat !== null || failure !== null) && !isMissing;
  const epoch = `${live.recoveries} ${stat?.czxid} ${stat?.aversion}`;

  const listed = useListed(path, live);
  const children = listed
    ? h(ChildList, { key: listed.path, ...listed, open: path })
    : h("p", { class: "empty" }, "Loading…");
  const panels = [tab === TABS[0] && children, h(Search, { path }), h(Largest, { path })].map(
    (content, index) =>
      h(
        "div",
        {
          class: "stack",
          role: "tabpanel",
          "aria-label": TABS[index],
          hidden: tab !== TABS[index],
        },
        content,
      ),
  );
  return h(
    Fragment,
    null,
    h(
      "div",
      { class: "heading" },
      h(Breadcrumb, { trail: trailOf(path), isLastCurrent: true }),
      h(PathForm, { label: "Go to path", button: "Go", onOpen: (to) => go(links.znode(to)) }),
    ),
    isStale && h(StaleNote, { failure, at: live.at, onRetry: live.reload }),
    h(
      "div",
      { class: classes("tree", isStale && "stale") },
      h(
        "div",
        { class: "card finder" },
        h(Tabs, { label: "Find a znode", names: TABS, current: tab, onChange: setTab }),
        panels,
      ),
      h(
        "div",
        { class: "stack" },
        isKnown
          ? h(OpenZnode, { key: path, path, stat, version: `${epoch} ${stat?.mzxid}` })
          : h(Absent, { path, live }),
      ),
    ),
  );
}

/**
 * The znode whose children are listed: the open one, or its parent if it has no children to show.
 * A list stays while one of its children loads, so that it keeps its page, filter and focus.
 * @param {string} open
 * @param {Poll<Stat>} live
 */
function useListed(open, live) {
  const last = useRef({ path: /** @type {string | null} */ (null), mzxid: "" }).current;
  const stat = live.failure?.kind === "notFound" ? null : live.data;
  if (stat || live.failure) {
    last.path = stat?.numChildren ? open : parentOf(open);
    // The list shows the open leaf's size.
    last.mzxid = stat && last.path !== open ? stat.mzxid : "";
  } else if (last.path !== open && last.path !== parentOf(open)) last.path = null;
  const path = last.path ?? open;
  const parent = usePoll("stat", { path }, { everyMs: path === open ? undefined : 1000 });
  const { data, recoveries } = path === open ? live : parent;
  const version = [
    recoveries,
    data?.czxid,
    data?.aversion,
    data?.pzxid,
    data?.cversion,
    last.mzxid,
  ];
  return last.path === null ? null : { path, version: version.join(" ") };
}

/** @type {(path: string) => Crumb[]} */
function trailOf(path) {
  const names = path.split("/").filter(Boolean);
  /** @type {Crumb[]} */
  const below = names.map((name, index) => [name, links.znode(pathOf(names.slice(0, index + 1)))]);
  return [["Root", links.znode("/")], ...below];
}

/** @param {{ path: string, live: Poll<Stat> }} props */
function Absent({ path, live: { data, failure } }) {
  const actions = h(
    "a",
    { class: "button small", href: links.znode(parentOf(path)) },
    "Go to the parent",
  );
  return h(
    Fragment,
    null,
    h("div", { class: "heading" }, h(Title, { title: path })),
    failure &&
      h(
        Callout,
        { mood: "warn", role: "alert", actions },
        data ? "This znode was deleted." : "This znode does not exist.",
        " It will appear here if it is created.",
      ),
  );
}
