// The verdicts at the cursor: the consistency models of the clients' history, and the invariants.

/** @import { PropertyVerdict } from "../types.js" */
/** @import { Scene } from "./scene.js" */
import { h } from "../kit/view.js";
import { formatTime } from "../run/format.js";
import { violationAt } from "../run/track.js";

/**
 * @param {{ scene: Scene, onSeek: (time: number) => void,
 *   onVerdict: (name: string) => void }} props
 */
export function Checks({ scene: { track, cursor }, onSeek, onVerdict }) {
  const item = (/** @type {PropertyVerdict} */ verdict) => {
    const { name, about, violation } = verdict;
    const evidence = violationAt(verdict, cursor);
    const onClick = () => {
      onSeek(violation?.at ?? cursor);
      onVerdict(name);
    };
    return h(
      "li",
      { key: name },
      h(
        "div",
        { class: "row" },
        h("b", null, name),
        h(
          "span",
          { class: `chip ${evidence ? "violated" : "holds"}` },
          evidence ? "✕ violated" : "✓ holds",
        ),
      ),
      h("p", { class: "hint" }, about),
      evidence && h("p", { class: "evidence" }, evidence.text),
      violation &&
        h(
          "button",
          { type: "button", class: "small", onClick },
          `Go to the violation at ${formatTime(violation.at)}`,
        ),
    );
  };
  const group = (/** @type {string} */ heading, /** @type {PropertyVerdict[]} */ verdicts) =>
    verdicts.length > 0 &&
    h("div", { class: "group" }, h("h3", null, heading), h("ul", null, verdicts.map(item)));
  return h(
    "div",
    { class: "checks scrolls", tabIndex: 0, role: "group", "aria-label": "Verdicts" },
    group("Consistency of the history", track.recording.consistency),
    group(
      "Session guarantees, by the replicas' order of writes",
      track.recording.sessionGuarantees,
    ),
    group("Invariants", track.recording.invariants),
    track.verdicts().length === 0 && h("p", { class: "empty" }, "This system has no checks."),
  );
}
