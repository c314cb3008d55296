// The committed znodes at the cursor, with their owners, watches and the lock's queue.

/** @import { Scene } from "./scene.js" */
import { h } from "../kit/view.js";
import { changeAt } from "../run/search.js";
import { highlight } from "./scene.js";
import { Table } from "./state-table.js";

/** @param {{ scene: Scene }} props */
export function Tree({ scene }) {
  const znodes = changeAt(scene.track.recording.znodes, scene.cursor)?.[1];
  if (!znodes) return h("p", { class: "empty" }, "No server serves yet.");
  const names = znodes[0].fields
    .map(([name]) => name)
    .filter((name) => scene.fields?.includes(name) ?? true);
  const body = znodes.map(({ path, fields }) => {
    const parts = path.split("/").filter(Boolean);
    const name = h("span", highlight(scene, `znode ${path} path`), path);
    const branch = parts.length > 0 && `${"\u2003".repeat(parts.length - 1)}└ `;
    const cells = fields
      .filter(([field]) => names.includes(field))
      .map(([field, value]) =>
        h("td", null, h("span", highlight(scene, `znode ${path} ${field}`), value)),
      );
    const head = h("th", { scope: "row" }, h("span", { "aria-hidden": true }, branch), name);
    return h("tr", { key: path }, head, cells);
  });
  return h(Table, { label: "Znodes", headings: ["znode", ...names], body });
}
