// The views of one system, each with its title and its buttons.

/** @import { Panel } from "../types.js" */
/** @import { VNode } from "../vendor/preact.js" */
/** @import { Desk } from "./desk.js" */
import { downloadSvg } from "../kit/svg-export.js";
import { h, render } from "../kit/view.js";
import { Icon } from "../kit/widgets.js";
import { Cluster, wholeCluster } from "./cluster.js";
import { History, wholeHistory } from "./history.js";
import { Logs } from "./logs.js";
import { SpaceTime, wholeSpaceTime } from "./space-time.js";
import { StateTable } from "./state-table.js";
import { Tree } from "./tree.js";

/** @typedef {Exclude<Panel, "verdicts" | "counters">} TitledPanel */

/** @type {Record<TitledPanel, string>} */
export const TITLES = {
  cluster: "Cluster",
  diagram: "Space-time",
  state: "State",
  logs: "Logs",
  tree: "Znodes",
  history: "Client history",
};

/** @type {Partial<Record<TitledPanel, string>>} */
const LEGENDS = {
  cluster: "arc: next timer · ✕ blocked link",
  diagram: "dashed: delayed · ✕ lost · shaded: idle",
  state: "≠ differs from most replicas",
};

/**
 * @param {import("./scene.js").Scene} scene
 * @param {TitledPanel} panel
 */
export function panelLegend({ track }, panel) {
  const isUseful = panel !== "state" || track.recording.replicatedFields.length > 0;
  return h("span", { class: "hint" }, isUseful && LEGENDS[panel]);
}

/**
 * @param {Desk} desk
 * @param {number} side
 * @param {TitledPanel} panel
 */
export function panelBody({ scenes, verdict, timeWindow, chapter }, side, panel) {
  const scene = scenes[side];
  const hasStatus = chapter?.panels.flat().every((each) => each !== "state" && each !== "cluster");
  return {
    cluster: () => h(Cluster, { scene }),
    diagram: () => h(SpaceTime, { scene, timeWindow, hasStatus: hasStatus ?? false }),
    state: () => h(StateTable, { scene }),
    logs: () => h(Logs, { scene }),
    tree: () => h(Tree, { scene }),
    history: () => h(History, { scene, verdict }),
  }[panel]();
}

/**
 * The buttons in a panel's bar.
 * @param {Desk} desk
 * @param {number} side
 * @param {TitledPanel} panel
 */
export function panelTools({ scenes, titles, verdict, timeWindow }, side, panel) {
  const scene = scenes[side];
  const name = `${titles[side]} ${TITLES[panel]}`;
  const zoom = (
    /** @type {string} */ text,
    /** @type {string} */ label,
    /** @type {() => void} */ onClick,
  ) =>
    h(
      "button",
      { type: "button", class: "quiet small", title: label, "aria-label": label, onClick },
      text,
    );
  const tools = {
    cluster: () => exportButton(name, () => wholeCluster(scene)),
    history: () => exportButton(name, () => wholeHistory(scene, verdict)),
    diagram: () => [
      zoom("−", "Zoom out", () => timeWindow.zoomBy(1 / 1.5)),
      zoom("+", "Zoom in", () => timeWindow.zoomBy(1.5)),
      zoom("Fit", "Fit", timeWindow.fit),
      exportButton(name, () => wholeSpaceTime(scene, Math.max(1, timeWindow.zoom))),
    ],
    state: () => null,
    logs: () => null,
    tree: () => null,
  };
  return h("div", { class: "tools" }, tools[panel]());
}

/**
 * A button that saves a drawing. The panel shows only a part of it, so it is drawn anew.
 * @param {string} name
 * @param {() => VNode} draw
 */
function exportButton(name, draw) {
  /** @param {{ currentTarget: HTMLElement }} event */
  const onClick = ({ currentTarget }) => {
    // The drawing gets its styles and its background from the panel.
    const holder = document.createElement("div");
    holder.hidden = true;
    currentTarget.closest(".panel")?.append(holder);
    render(draw(), holder);
    const drawing = holder.querySelector("svg");
    if (drawing) downloadSvg(drawing, name);
    render(null, holder);
    holder.remove();
  };
  return h(
    "button",
    {
      type: "button",
      class: "quiet small export",
      "aria-label": `Save as SVG: ${name}`,
      title: "Save as SVG",
      onClick,
    },
    h(Icon, { name: "download" }),
    "SVG",
  );
}
