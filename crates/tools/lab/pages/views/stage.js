// Everything that is shown of one system: the cluster with its counters and verdicts, the
// space-time diagram, the logs and the clients' history. A comparison has two stages.

/** @import { Scene } from "./scene.js" */
import { downloadSvg } from "../kit/svg-export.js";
import { classes, h, useState } from "../kit/view.js";
import { Icon, Tabs } from "../kit/widgets.js";
import { formatDuration } from "../run/format.js";
import { violationAt } from "../run/track.js";
import { Cluster } from "./cluster.js";
import { ModelBadge } from "./header.js";
import { History } from "./history.js";
import { Logs } from "./logs.js";
import { SpaceTime } from "./space-time.js";

const [DIAGRAM, LOGS, HISTORY] = ["Space-time", "Logs", "Client history"];

/**
 * @param {{ scene: Scene, ready: number, title: string, isCompared: boolean, verdict: string,
 *   onVerdict: (name: string) => void }} props `verdict` names the property that the reader chose.
 */
export function Stage({ scene, ready, title, isCompared, verdict, onVerdict }) {
  const { track, cursor } = scene;
  const { recording } = track;
  const names = [
    ...(isCompared ? [DIAGRAM] : []),
    ...(track.hasLogs ? [LOGS] : []),
    ...(recording.operations.length > 0 ? [HISTORY] : []),
  ];
  // A violation brings up its proof, until the reader chooses another tab.
  const proof = track.verdicts().some((each) => violationAt(each, cursor)?.operations.length);
  const occasion = proof ? `proof of ${verdict}` : "";
  const [chosen, choose] = useState({ name: "", occasion: "" });
  const wanted = proof && chosen.occasion !== occasion ? HISTORY : chosen.name;
  const tab = names.includes(wanted) ? wanted : names[0];

  const cluster = h(
    "div",
    { class: "panel cluster-panel" },
    h(
      "div",
      { class: "bar" },
      h("h2", null, title),
      recording.isModel && h(ModelBadge, null),
      exportButton(`${title} cluster`),
    ),
    h(Cluster, { scene }),
    h(Counters, { scene, ready }),
    h(VerdictChips, { scene, isBrief: isCompared, onVerdict }),
  );
  const diagram = h(
    "div",
    { class: "panel diagram-panel" },
    h(
      "div",
      { class: "bar" },
      h("h2", null, DIAGRAM),
      h("span", { class: "hint" }, "Shaded stretches are compressed"),
      exportButton(`${title} ${DIAGRAM}`),
    ),
    h(SpaceTime, { scene }),
  );
  const tabbed = h(
    "div",
    { class: "panel tabbed-panel" },
    h(
      "div",
      { class: "bar" },
      h(Tabs, {
        label: `Views of ${title}`,
        names,
        current: tab,
        onChange: (name) => choose({ name, occasion }),
      }),
      tab !== LOGS && exportButton(`${title} ${tab}`),
    ),
    h(
      "div",
      { class: "tab-panel", role: "tabpanel", "aria-label": tab },
      tab === DIAGRAM && h(SpaceTime, { scene }),
      tab === LOGS && h(Logs, { scene }),
      tab === HISTORY && h(History, { scene, verdict }),
    ),
  );
  return h(
    "div",
    { class: classes("stage", isCompared ? "compared" : "single", !tab && "untabbed") },
    cluster,
    !isCompared && diagram,
    tab && tabbed,
  );
}

/**
 * A button that saves the drawing in its panel.
 * @param {string} name
 */
function exportButton(name) {
  return h(
    "button",
    {
      type: "button",
      class: "quiet small export",
      "aria-label": `Save as SVG: ${name}`,
      title: "Save as SVG",
      onClick: (event) => {
        const drawing = event.currentTarget.closest(".panel")?.querySelector("svg.drawing");
        if (drawing instanceof SVGSVGElement) downloadSvg(drawing, name);
      },
    },
    h(Icon, { name: "download" }),
    "SVG",
  );
}

/** @param {{ scene: Scene, ready: number }} props */
function Counters({ scene: { track, cursor }, ready }) {
  const { messages, routine, syncs, roundTrips, outage } = track.counters(ready, cursor);
  const counters = [
    ["messages", messages.toLocaleString("en"), "Messages, without heartbeats"],
    [
      "heartbeats",
      routine.toLocaleString("en"),
      "Messages that are also sent when nothing happens",
    ],
    ["disk syncs", syncs.toLocaleString("en"), "Syncs of all members' disks"],
    [
      "round trips",
      roundTrips?.toFixed(1),
      "The mean duration of a successful request, in round trips",
    ],
    [
      "no service",
      outage === undefined ? undefined : formatDuration(outage),
      "The time in which no write could have succeeded",
    ],
  ];
  return h(
    "dl",
    { class: "counters" },
    counters.map(([name, value, about]) =>
      h(
        "div",
        { title: `${about}, from the start of the lesson or the end of startup` },
        h("dt", null, name),
        h("dd", null, value ?? "–"),
      ),
    ),
  );
}

/**
 * The consistency models by name, and the invariants together unless one is violated.
 * @param {{ scene: Scene, isBrief: boolean, onVerdict: (name: string) => void }} props
 */
function VerdictChips({ scene: { track, cursor }, isBrief, onVerdict }) {
  const all = track.verdicts();
  const violated = all.filter((each) => violationAt(each, cursor));
  const named = isBrief
    ? violated.slice(0, 1)
    : all.filter((each) => violated.includes(each) || track.recording.consistency.includes(each));
  const chip = (/** @type {string} */ text, /** @type {boolean} */ holds, name = "") =>
    h(
      "button",
      {
        type: "button",
        class: `chip ${holds ? "holds" : "violated"}`,
        onClick: () => onVerdict(name),
      },
      h("span", { role: "img", "aria-label": holds ? "holds:" : "violated:" }, holds ? "✓" : "✕"),
      text,
    );
  const moreViolated = violated.filter((each) => !named.includes(each)).length;
  const moreHolding = all.length - named.length - moreViolated;
  const noun = `${isBrief ? "check" : "invariant"}${moreHolding === 1 ? "" : "s"}`;
  return h(
    "div",
    { class: "verdict-chips" },
    named.map((each) =>
      chip(each.name.replace(/ consistency$/, ""), !violated.includes(each), each.name),
    ),
    moreViolated > 0 && chip(`${moreViolated} more`, false),
    moreHolding > 0 && chip(`${moreHolding} ${noun}`, true),
  );
}
