// The members' states at the cursor as a table, with a mark where replicas differ.

/** @import { Scene } from "./scene.js" */
import { classes, h } from "../kit/view.js";
import { describeRole, SYMBOLS } from "../run/format.js";
import { highlight, shownFields, unreachableFrom } from "./scene.js";

/** @param {{ scene: Scene }} props */
export function StateTable({ scene }) {
  const { track, cursor, highlights } = scene;
  const { members, replicatedFields } = track.recording;
  const rows = members
    .map(({ kind }, index) => ({ kind, index, fields: new Map(shownFields(scene, index)) }))
    .filter(
      ({ kind, index, fields }) =>
        kind === "server" || (scene.fields && (fields.size > 0 || highlights.has(`role ${index}`))),
    );
  const used = new Set(rows.flatMap(({ fields }) => [...fields.keys()]));
  const names = [...new Set([...(scene.fields ?? []), ...used])].filter((name) => used.has(name));
  const usual = new Map(
    names
      .filter((name) => replicatedFields.includes(name))
      .map((name) => [name, majorityValue(rows.flatMap(({ fields }) => fields.get(name) ?? []))]),
  );
  const hasBlocks = rows.some(({ index }) => unreachableFrom(scene, index));

  const body = rows.map(({ index, fields }) => {
    const state = track.stateAt(index, cursor);
    const cells = names.map((name) => {
      const value = fields.get(name);
      const differs = value !== undefined && usual.has(name) && usual.get(name) !== value;
      return h(
        "td",
        { class: classes(differs && "differs") },
        value !== undefined && h("span", highlight(scene, `field ${index} ${name}`), value),
        differs && h("span", { role: "img", "aria-label": "differs" }, " ≠"),
      );
    });
    const role = h("span", highlight(scene, `role ${index}`), describeRole(state));
    return h(
      "tr",
      { key: index },
      h("th", { scope: "row" }, h(MemberButton, { scene, index, hasSymbol: false })),
      h("td", { class: `role tone-${state.tone}` }, role),
      cells,
      hasBlocks && h("td", { class: "fault" }, unreachableFrom(scene, index)),
    );
  });
  const headings = ["member", "role", ...names, ...(hasBlocks ? ["cannot reach"] : [])];
  return h(Table, { label: "State", headings, body });
}

/**
 * The value that more than half of the replicas have, if there is one.
 * @param {string[]} values
 */
const majorityValue = (values) =>
  values.find((value) => 2 * values.filter((each) => each === value).length > values.length);

/** @param {{ label: string, headings: string[], body: import("../vendor/preact.js").VNode[] }} props */
function Table({ label, headings, body }) {
  const head = headings.map((name) => h("th", { scope: "col" }, name));
  return h(
    "div",
    { class: "scrolls", tabIndex: 0, role: "group", "aria-label": label },
    h("table", { class: "values" }, h("thead", null, h("tr", null, head)), h("tbody", null, body)),
  );
}

/**
 * A member's name, which opens the inspector.
 * @param {{ scene: Scene, index: number, hasSymbol?: boolean }} props
 */
export function MemberButton({ scene: { track, cursor, onSelect }, index, hasSymbol = true }) {
  const { tone, role } = track.stateAt(index, cursor);
  return h(
    "button",
    {
      type: "button",
      class: `plain tone-${tone}`,
      title: role,
      onClick: () => onSelect({ type: "member", index }),
    },
    hasSymbol && h("span", { class: "symbol", "aria-hidden": true }, SYMBOLS[tone]),
    track.recording.members[index].name,
  );
}
