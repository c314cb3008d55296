// The form above a sandbox: the system, its settings, the seed, and a second system to compare.

/** @import { Opening } from "../run/player.js" */
/** @import { Catalog, Playback, Script, SystemSummary } from "../types.js" */
import { h } from "../kit/view.js";
import { Choice, Dropdown } from "../kit/widgets.js";
import { formatSystem, parseSystem, sandboxScript } from "../run/script.js";

/**
 * @param {{ catalog: Catalog, playback: Playback,
 *   onChange: (script: Script, opening: Opening) => void }} props
 */
export function Setup({ catalog, playback: { script, ready, recordings }, onChange }) {
  const [first, second] = script.systems.map((text) => parseSystem(catalog, text));
  const system = first.summary;
  // The replay of a seed has nothing to set.
  if (!system) return null;
  const restart = (/** @type {Partial<Script>} */ changes) =>
    onChange({ ...script, ...changes, check: null }, { at: ready, plays: "toLastEvent" });
  const find = (/** @type {string} */ id) => catalog.systems.find((each) => each.id === id);
  const options = (/** @type {SystemSummary[]} */ systems) =>
    systems.map(({ id, title }) => [id, title]);

  const onSystem = (/** @type {string} */ id) => {
    const next = find(id) ?? system;
    // Only the systems of one family understand the commands given so far.
    if (next.family !== system.family)
      return restart({ ...sandboxScript(catalog, next), seed: script.seed });
    restart({ systems: [formatSystem(next, first.settings), ...script.systems.slice(1)] });
  };
  const isMixed = second && second.summary?.family !== system.family;
  const verbs = recordings[0].controls.map(({ verb }) => verb);
  const onVersus = (/** @type {string} */ id) => {
    const versus = find(id);
    restart({
      // A lesson may compare two families. The commands of the second go with it.
      commands: script.commands.filter((text) => !isMixed || verbs.includes(text.split(" ")[1])),
      systems: [script.systems[0], ...(versus ? [formatSystem(versus, first.settings)] : [])],
    });
  };
  const settingsOf = (/** @type {number} */ side) =>
    h(Settings, {
      catalog,
      systems: script.systems,
      side,
      onChange: (systems) => restart({ systems }),
    });
  const seed = h("input", {
    type: "text",
    class: "seed",
    inputMode: "numeric",
    required: true,
    pattern: "\\d{1,20}",
    title: "A whole number",
    value: script.seed,
    onChange: whenValid((value) => restart({ seed: value })),
  });
  const family = catalog.systems.filter(
    (each) => each.family === system.family || each === second?.summary,
  );
  return h(
    "section",
    { class: "panel setup", "aria-label": "Sandbox" },
    h(Choice, {
      label: "System",
      value: system.id,
      options: options(catalog.systems),
      onChange: onSystem,
    }),
    settingsOf(0),
    h(Choice, {
      label: "Compare with",
      value: second?.summary?.id ?? "",
      options: [["", "nothing"], ...options(family)],
      onChange: onVersus,
    }),
    settingsOf(1),
    h("label", { class: "field" }, h("span", null, "Seed"), seed),
    !second && h("span", { class: "hint", title: system.about }, system.about),
  );
}

/**
 * The inputs for the settings of one side. Most are in a drop-down panel, since the views would
 * lose their room to a form of several lines.
 * @param {{ catalog: Catalog, systems: string[], side: number,
 *   onChange: (systems: string[]) => void }} props
 */
function Settings({ catalog, systems, side, onChange }) {
  const { summary, settings } = parseSystem(catalog, systems[side] ?? "");
  if (!summary) return null;
  const inputs = summary.settings.map(({ name, label, min, max, default: fallback }) => {
    const onValue = whenValid((value) =>
      onChange(systems.with(side, formatSystem(summary, new Map(settings).set(name, value)))),
    );
    const value = settings.get(name) ?? String(fallback);
    const input = h("input", {
      type: "number",
      required: true,
      min,
      max,
      value,
      onChange: onValue,
    });
    return h("label", { key: name, class: "field" }, h("span", null, label), input);
  });
  const shown = systems.length > 1 ? 0 : inputs.length <= 2 ? 2 : 1;
  const label = shown > 0 ? "More settings" : "Settings";
  return [
    inputs.slice(0, shown),
    inputs.length > shown && h(Dropdown, { label }, inputs.slice(shown)),
  ];
}

/**
 * Passes on an input's value if it is valid, and otherwise lets the browser explain why it is not.
 * @param {(value: string) => void} onValue
 * @returns {(event: { currentTarget: HTMLInputElement }) => void}
 */
function whenValid(onValue) {
  return ({ currentTarget }) => {
    if (currentTarget.reportValidity()) onValue(currentTarget.value);
  };
}
