// The counters and the verdicts of one system, each in one line.

/** @import { Scene } from "./scene.js" */
import { h } from "../kit/view.js";
import { formatDuration } from "../run/format.js";
import { violationAt } from "../run/track.js";
import { highlight } from "./scene.js";

/** @param {{ scene: Scene, ready: number }} props */
export function Counters({ scene, ready }) {
  const { track, cursor, highlights } = scene;
  const counted = track.counters(ready, cursor);
  const { messages, routine, syncs, roundTrips, outage, memberOutages } = counted;
  const pointed = memberOutages.findIndex((_, member) => highlights.has(`outage ${member}`));
  const worst = pointed >= 0 ? pointed : memberOutages.indexOf(Math.max(...memberOutages));
  const counters = [
    ["messages", messages.toLocaleString("en"), "Messages that requests and faults cause"],
    [
      "periodic",
      routine.toLocaleString("en"),
      "Messages that are also sent when nothing happens, such as heartbeats and tokens",
    ],
    ["disk syncs", syncs.toLocaleString("en"), "Syncs of all members' disks"],
    [
      "round trips",
      roundTrips?.toFixed(1),
      "The mean duration of a successful request, in round trips",
    ],
    outage !== undefined && [
      "no service at all",
      formatDuration(outage),
      "The time in which no write could have succeeded at any server",
      "outage",
    ],
    (pointed >= 0 || memberOutages[worst] > (outage ?? Infinity)) && [
      `no service at ${track.recording.members[worst].id}`,
      formatDuration(memberOutages[worst]),
      "The longest total time in which one running server could not have accepted a write",
      `outage ${worst}`,
    ],
  ].filter((counter) => counter !== false);
  return h(
    "dl",
    { class: "counters" },
    counters.map(([name, value, about, key = ""]) =>
      h(
        "div",
        {
          title: `${about}, from the start of the lesson or the end of startup`,
          ...highlight(scene, key),
        },
        h("dt", null, name),
        h("dd", null, value ?? "–"),
      ),
    ),
  );
}

/**
 * The properties with these names. If there are none, the violated ones, and how many others hold.
 * @param {{ scene: Scene, names?: string[], limit: number, onVerdict: (name: string) => void }} props
 */
export function VerdictChips({ scene, names, limit, onVerdict }) {
  const { track, cursor } = scene;
  const all = track.verdicts().filter(({ name }) => names?.includes(name) ?? true);
  const violated = all.filter((each) => violationAt(each, cursor));
  const named = names ? all : violated.slice(0, limit);
  const chip = (/** @type {string} */ text, /** @type {boolean} */ holds, name = "") =>
    h(
      "button",
      {
        type: "button",
        class: `chip ${holds ? "holds" : "violated"}`,
        onClick: () => onVerdict(name),
        ...highlight(scene, `verdict ${name}`),
      },
      h("span", { role: "img", "aria-label": holds ? "holds:" : "violated:" }, holds ? "✓" : "✕"),
      text,
    );
  const moreViolated = violated.filter((each) => !named.includes(each)).length;
  const moreHolding = all.length - named.length - moreViolated;
  return h(
    "div",
    { class: "verdict-chips" },
    named.map((each) => chip(each.name, !violated.includes(each), each.name)),
    moreViolated > 0 && chip(`${moreViolated} more`, false),
    moreHolding > 0 && chip(`${moreHolding} check${moreHolding === 1 ? "" : "s"}`, true),
  );
}
