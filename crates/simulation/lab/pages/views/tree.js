// The tree of committed znodes at the cursor, with their owners, watches and the lock's queue. It
// is a nested list, whose edges styles/tree.css draws.

/** @import { RecordedZnode } from "../types.js" */
/** @import { Scene } from "./scene.js" */
import { classes, h } from "../kit/view.js";
import { changeAt } from "../run/search.js";
import { highlight } from "./scene.js";

/** @param {{ scene: Scene }} props */
export function Tree({ scene }) {
  const znodes = changeAt(scene.track.recording.znodes, scene.cursor)?.[1];
  if (!znodes) return h("p", { class: "empty" }, "No server serves yet.");
  return h(
    "div",
    { class: "scrolls", tabIndex: 0, role: "group", "aria-label": "Znodes" },
    h("ul", { class: "znodes" }, subtree(scene, znodes[0], znodes.slice(1))),
  );
}

/**
 * @param {Scene} scene
 * @param {RecordedZnode} znode
 * @param {RecordedZnode[]} others All znodes except the root.
 * @returns {import("../vendor/preact.js").VNode}
 */
function subtree(scene, { path, fields }, others) {
  const children = others
    .filter((each) => (each.path.slice(0, each.path.lastIndexOf("/")) || "/") === path)
    .map((child) => subtree(scene, child, others));
  // No lesson is about the root's fields.
  const details = fields
    .filter(
      ([name, value]) => value && (!scene.fields || (path !== "/" && scene.fields.includes(name))),
    )
    .map(([name, value]) =>
      h(
        "span",
        highlight(scene, `znode ${path} ${name}`),
        name === "kind" ? value : `${name}: ${value}`,
      ),
    );
  const isEphemeral = Object.fromEntries(fields).kind === "ephemeral";
  return h(
    "li",
    { key: path },
    h(
      "div",
      { class: classes("znode", isEphemeral && "ephemeral") },
      h("b", null, h("span", highlight(scene, `znode ${path} path`), path)),
      details.length > 0 && h("div", null, details),
    ),
    children.length > 0 && h("ul", null, children),
  );
}
