// Everything that a sandbox shows of one system: the cluster with its counters and verdicts, the
// space-time diagram, and the other views as tabs. A comparison has two stages.

/** @import { Desk } from "./desk.js" */
/** @import { TitledPanel } from "./panels.js" */
import { classes, h, useState } from "../kit/view.js";
import { Tabs } from "../kit/widgets.js";
import { violationAt } from "../run/track.js";
import { CHECKS } from "./desk.js";
import { ModelBadge } from "./header.js";
import { panelBody, panelLegend, panelTools, TITLES } from "./panels.js";
import { Counters, VerdictChips } from "./summary.js";

/** @param {{ desk: Desk, side: number }} props */
export function Stage({ desk, side }) {
  const [scene, title, isCompared] = [desk.scenes[side], desk.titles[side], desk.scenes.length > 1];
  const { track, cursor } = scene;
  const { recording } = track;
  /** @type {(TitledPanel | false)[]} */
  const offered = [
    isCompared && "diagram",
    track.hasLogs && "logs",
    !track.isSwarm && "state",
    recording.znodes.length > 0 && "tree",
    recording.operations.length > 0 && "history",
  ];
  const tabs = offered.filter((each) => each !== false);
  // A violation brings up its proof, until the reader chooses another tab.
  const proof = track.verdicts().some((each) => violationAt(each, cursor)?.operations.length);
  const occasion = proof ? `proof of ${desk.verdict}` : "";
  // A reader who leaves a lesson's layout keeps the view that its chapter has shown.
  const inChapter = desk.run.playback.chapters[desk.player.chapter]?.panels.flat() ?? [];
  const kept = tabs.find((each) => inChapter.includes(each));
  const [chosen, choose] = useState({ name: kept ? TITLES[kept] : "", occasion: "" });
  const wanted = proof && chosen.occasion !== occasion ? TITLES.history : chosen.name;
  const tab = tabs.find((each) => TITLES[each] === wanted) ?? tabs.at(0);
  const onVerdict = (/** @type {string} */ name) => {
    desk.select(side, null);
    desk.setVerdict(name);
    desk.setTab(CHECKS);
  };

  const cluster = h(
    "div",
    { class: "panel cluster-panel" },
    h(
      "div",
      { class: "bar" },
      h("h2", null, title),
      recording.isModel && h(ModelBadge, null),
      panelTools(desk, side, "cluster"),
    ),
    panelBody(desk, side, "cluster"),
    h(Counters, { scene, ready: desk.run.playback.ready }),
    h(VerdictChips, { scene, limit: isCompared ? 1 : Infinity, onVerdict }),
  );
  const diagram = () =>
    h(
      "div",
      { class: "panel diagram-panel" },
      h(
        "div",
        { class: "bar" },
        h("h2", null, TITLES.diagram),
        panelLegend(scene, "diagram"),
        panelTools(desk, side, "diagram"),
      ),
      panelBody(desk, side, "diagram"),
    );
  const tabbed =
    tab &&
    h(
      "div",
      { class: "panel tabbed-panel" },
      h(
        "div",
        { class: "bar" },
        h(Tabs, {
          label: `Views of ${title}`,
          names: tabs.map((each) => TITLES[each]),
          current: TITLES[tab],
          onChange: (name) => choose({ name, occasion }),
        }),
        panelTools(desk, side, tab),
      ),
      h(
        "div",
        { class: "tab-panel", role: "tabpanel", "aria-label": TITLES[tab] },
        panelBody(desk, side, tab),
      ),
    );
  return h(
    "div",
    { class: classes("stage", isCompared ? "compared" : "single", !tab && "untabbed") },
    cluster,
    !isCompared && diagram(),
    tabbed,
  );
}
