// What every view of one system receives, and the parts that the drawings share.

/** @import { Timeline } from "../run/timeline.js" */
/** @import { Track } from "../run/track.js" */
import { h } from "../kit/view.js";

/**
 * Something that the reader can inspect, as an index into its list in the recording.
 * @typedef {{ type: "member" | "message" | "note" | "operation", index: number }} Item
 */

/**
 * @typedef {object} Scene
 * @property {Track} track
 * @property {Timeline} timeline
 * @property {number} cursor
 * @property {Item | null} selected
 * @property {(item: Item) => void} onSelect Its identity is constant.
 */

/**
 * The index of the selected item if it has this type, and otherwise -1.
 * @param {Scene} scene
 * @param {Item["type"]} type
 */
export const selectedIndex = ({ selected }, type) =>
  selected?.type === type ? selected.index : -1;

/**
 * An estimate, since measuring each label would force a layout.
 * @param {string} text
 * @param {number} fontSize
 */
export const textWidth = (text, fontSize) =>
  fontSize * (0.6 * text.length + 0.12 * (text.match(/[A-Z]/g)?.length ?? 0));

/** Hands out the space of a drawing to labels, so that none covers another. */
export class LabelSpace {
  /** @type {{ x: number, y: number, width: number, height: number }[]} */
  #taken = [];
  #texts = new Set();

  /** Whether this is the first call with this text. */
  isFirst(/** @type {string} */ text) {
    return !this.#texts.has(text) && Boolean(this.#texts.add(text));
  }

  /** Takes the box with this centre and size if it is free, and returns whether it was. */
  claim(/** @type {{ x: number, y: number, width: number, height: number }} */ box) {
    const overlaps = this.#taken.some(
      ({ x, y, width, height }) =>
        Math.abs(x - box.x) < (width + box.width) / 2 &&
        Math.abs(y - box.y) < (height + box.height) / 2,
    );
    if (!overlaps) this.#taken.push(box);
    return !overlaps;
  }

  /** Takes a box whether or not it is free. */
  reserve(/** @type {{ x: number, y: number, width: number, height: number }} */ box) {
    this.#taken.push(box);
  }
}

/**
 * An arrowhead with its tip at a point. SVG's markers cannot take their line's colour everywhere.
 * @param {number} x
 * @param {number} y
 * @param {number} angle In radians.
 */
export function arrowhead(x, y, angle) {
  const transform = `translate(${x} ${y}) rotate(${(angle * 180) / Math.PI})`;
  return h("path", { class: "head", d: "M0 0l-8 -3.5v7z", transform });
}

/**
 * @param {number} x
 * @param {number} y
 */
export const cross = (x, y) => h("path", { class: "cross", d: `M${x - 4} ${y - 4}l8 8m0 -8l-8 8` });
