// What a lesson shows of one system: only the panels that its chapter has chosen.

/** @import { Chapter, Panel } from "../types.js" */
/** @import { Desk } from "./desk.js" */
import { h } from "../kit/view.js";
import { ModelBadge } from "./header.js";
import { panelBody, panelLegend, panelTools, TITLES } from "./panels.js";
import { Counters, VerdictChips } from "./summary.js";

/** @param {{ desk: Desk, side: number, chapter: Chapter }} props */
export function LessonStage({ desk, side, chapter }) {
  const scene = desk.scenes[side];
  const { ready, chapters } = desk.run.playback;
  const names = chapters
    .flatMap(({ highlights }) => highlights)
    .flatMap(({ key }) => key.split("verdict ")[1] ?? []);
  const content = (/** @type {Panel} */ panel) => {
    if (panel === "counters") return h(Counters, { scene, ready });
    if (panel === "verdicts") {
      return h(VerdictChips, { scene, names, limit: 0, onVerdict: desk.setVerdict });
    }
    // The first panel also names the system.
    const isFirst = panel === chapter.panels[0][0];
    const bar = h(
      "div",
      { class: "bar" },
      h("h2", null, isFirst ? `${desk.titles[side]}: ${TITLES[panel]}` : TITLES[panel]),
      isFirst && scene.track.recording.isModel && h(ModelBadge, null),
      panelLegend(scene, panel),
      panelTools(desk, side, panel),
    );
    return [bar, panelBody(desk, side, panel)];
  };
  const rows = chapter.panels.map((row) =>
    h(
      "div",
      { key: row.join(), class: "panel-row" },
      row.map((panel) => h("div", { key: panel, class: `panel shows-${panel}` }, content(panel))),
    ),
  );
  return h("div", { class: "lesson-stage" }, rows);
}
