// The commands that a system accepts, as forms built from their descriptions, and the script so
// far.

/** @import { Track } from "../run/track.js" */
/** @import { RecordedProcess, ArgumentType, CommandDefinition, Script } from "../types.js" */
import { h, useLayoutEffect, useRef, useState } from "../kit/view.js";
import { Choice, IconButton, Toggle } from "../kit/widgets.js";
import { accepts, defaultArguments, expandRanges, ROLES } from "../run/controls.js";
import { formatTime } from "../run/format.js";
import { commandTime } from "../run/script.js";

/**
 * @typedef {object} Props
 * @property {Track} track
 * @property {Script} script
 * @property {RecordedProcess | undefined} member The selected member, which is the default argument.
 * @property {boolean} playsCommands
 * @property {(plays: boolean) => void} setPlaysCommands
 * @property {(text: string) => void} onCommand
 * @property {(script: Script) => void} onScript
 */

/** @param {Props} props */
export function Commands({
  track,
  script,
  member,
  playsCommands,
  setPlaysCommands,
  onCommand,
  onScript,
}) {
  const { controls } = track.recording;
  const [verb, setVerb] = useState("");
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  useLayoutEffect(() => {
    if (verb) ref.current?.querySelector("form")?.scrollIntoView({ block: "nearest" });
  }, [verb]);
  const open = controls.find((control) => control.verb === verb) ?? controls[0];
  const roles =
    script.systems.length > 1 && track.recording.states.some(({ tone }) => tone === "leading")
      ? ROLES
      : [];
  // Faults come second, so that they are in view however many other commands a system has.
  const faults = controls.filter(({ verb }) => verb === "crash" || verb === "partition");
  const headings = new Set([controls[0], ...faults, ...controls].map(({ group }) => group));
  const groups = [...headings].map((group) => {
    const buttons = controls
      .filter((control) => control.group === group)
      .map((control) =>
        h(
          "button",
          {
            type: "button",
            class: "small",
            title: control.about,
            "aria-expanded": control === open,
            onClick: () => setVerb(control.verb),
          },
          control.label,
        ),
      );
    // Another key resets the form to its defaults.
    const key = `${script.systems} ${open.verb} ${member?.id}`;
    return h(
      "div",
      { key: group, class: "group" },
      h("h3", null, group),
      h("div", { class: "row" }, buttons),
      open.group === group && h(Form, { key, control: open, track, member, roles, onCommand }),
    );
  });
  return h(
    "div",
    { ref, class: "commands scrolls" },
    groups,
    h(
      "div",
      { class: "group" },
      h("h3", null, "Script"),
      h(
        "p",
        { class: "hint" },
        "A command replaces those after the cursor. The browser's Back button undoes it.",
      ),
      h(Toggle, {
        label: "Play after each command",
        isOn: playsCommands,
        onChange: setPlaysCommands,
      }),
      h(
        "ol",
        { class: "script" },
        script.commands.map((_, index) => scriptLine(script, index, onScript)),
      ),
    ),
  );
}

/**
 * @param {Script} script
 * @param {number} index
 * @param {(script: Script) => void} onScript
 */
function scriptLine(script, index, onScript) {
  const command = script.commands[index];
  const text = command.replace(/^\s*\d+\s+/, "");
  const onClick = () =>
    onScript({ ...script, commands: script.commands.filter((_, at) => at !== index) });
  return h(
    "li",
    null,
    h("small", null, formatTime(commandTime(command))),
    h("code", { title: text }, text),
    h(IconButton, { icon: "close", label: `Remove ${text}`, class: "quiet small", onClick }),
  );
}

/**
 * @param {{ control: CommandDefinition, track: Track, member: RecordedProcess | undefined, roles: string[],
 *   onCommand: (text: string) => void }} props
 */
function Form({ control, track, member, roles, onCommand }) {
  const [words, setWords] = useState(() =>
    defaultArguments(control, track.recording, member ? [member] : [], roles),
  );
  const inputs = control.arguments.map(([label, type], at) =>
    h(Input, {
      label,
      type,
      track,
      value: words[at],
      onChange: (word) => setWords(words.map((old, index) => (index === at ? word : old))),
    }),
  );
  const onSubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const expanded = words.map((word, at) =>
      control.arguments[at][1] === "servers" ? expandRanges(word) : word,
    );
    onCommand([control.verb, ...expanded].join(" "));
  };
  return h(
    "form",
    { onSubmit },
    h("p", null, control.about),
    h(
      "div",
      { class: "row" },
      inputs,
      h(
        "button",
        {
          type: "submit",
          class: "primary",
          disabled: words.includes(""),
          "aria-label": `Run: ${control.label}`,
        },
        "Run",
      ),
    ),
  );
}

/**
 * @param {{ label: string, type: ArgumentType, track: Track, value: string,
 *   onChange: (word: string) => void }} props
 */
function Input({ label, type, track, value, onChange }) {
  const members = track.recording.members.filter((member) => accepts(type, member));
  const roles = type === "client" || track.isSwarm ? [] : ROLES;
  if (type === "server" || type === "client" || type === "member") {
    const options = members.map(({ id, name }) => [id, name]);
    if (roles.length > 0) options.push(...[...roles, "down"].map((role) => [role, role]));
    return h(Choice, { label, value, options, onChange });
  }
  if (type === "servers" && !track.isSwarm) {
    const words = [...members.map(({ id }) => id), ...roles];
    const chosen = value.split(",");
    const boxes = words.map((word) =>
      h(Toggle, {
        label: word,
        class: "pick",
        isOn: chosen.includes(word),
        onChange: (isOn) =>
          onChange(
            words.filter((each) => (each === word ? isOn : chosen.includes(each))).join(","),
          ),
      }),
    );
    return h("fieldset", null, h("legend", null, label), boxes);
  }
  const onInput = (/** @type {{ currentTarget: HTMLInputElement }} */ event) =>
    onChange(event.currentTarget.value);
  const common = { required: true, value, onInput };
  const input = {
    milliseconds: () => h("input", { ...common, type: "number", min: 1, max: 60_000 }),
    number: () => h("input", { ...common, type: "number", min: 0, max: 1000 }),
    path: () =>
      h("input", { ...common, type: "text", pattern: "/\\S*", title: "A path such as /tasks" }),
    servers: () => h("input", { ...common, type: "text" }),
  }[type]();
  return h(
    "label",
    { class: "field" },
    h("span", null, label, type === "servers" && ", such as 1-20,35"),
    input,
  );
}
