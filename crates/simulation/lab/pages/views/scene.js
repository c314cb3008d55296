// What every view of one system receives, and the parts that the drawings share.

/** @import { Timeline } from "../run/timeline.js" */
/** @import { Highlight } from "../types.js" */
/** @import { Track } from "../run/track.js" */
import { h, useSize, useState, useWindowEvent } from "../kit/view.js";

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
 * @property {Map<string, Highlight>} highlights What the chapter points at, by key.
 * @property {number} since The start of the chapter. Earlier messages are faint.
 * @property {string[] | null} fields The fields that the lesson has chosen; `null` for all.
 */

/** A lesson has few panels, and draws them this much larger. */
const LESSON_SCALE = 1.2;

/** The windows for which styles/narrow.css has one column. */
const PHONE = matchMedia("(max-width: 640px)");

export function useIsPhone() {
  const [isPhone, setIsPhone] = useState(PHONE.matches);
  useWindowEvent("resize", () => setIsPhone(PHONE.matches));
  return isPhone;
}

/**
 * Measures the element that holds a drawing of the scene.
 * @param {Scene} scene
 * @returns {ReturnType<typeof useSize<HTMLDivElement>>}
 */
export function useCanvas({ fields }) {
  const [ref, { width, height, scale }] = useSize();
  const isPhone = useIsPhone();
  const factor = fields && !isPhone ? LESSON_SCALE : 1;
  return [ref, { width: width / factor, height: height / factor, scale: scale * factor }];
}

/**
 * The attribute that emphasizes an element, if the chapter points at it.
 * @param {Scene} scene
 * @param {string} key
 */
export const highlight = ({ highlights }, key) =>
  highlights.has(key) ? { "data-highlight": key } : {};

/**
 * The fields of a member at the cursor: those that the lesson has chosen or points at, or all.
 * @param {Scene} scene
 * @param {number} member
 * @returns {[string, string][]}
 */
export function shownFields({ track, cursor, fields, highlights }, member) {
  const all = track.stateAt(member, cursor).fields;
  if (!fields) return all;
  const pointed = all.filter(([name]) => highlights.has(`field ${member} ${name}`));
  const chosen = fields.flatMap((field) => all.filter(([name]) => name === field));
  return [...new Set([...chosen, ...pointed])];
}

/**
 * The ids of the running members that a running member's messages cannot reach at the cursor.
 * @param {Scene} scene
 * @param {number} member
 */
export const unreachableFrom = ({ track, cursor }, member) =>
  (track.blockedAt(cursor) ?? [])
    .filter(([from]) => from === member)
    .filter((ends) => ends.every((end) => track.stateAt(end, cursor).tone !== "down"))
    .map(([, to]) => track.recording.members[to].id)
    .join(", ");

/**
 * A text in a drawing, on a marked background if it has a highlight's key.
 * @param {string} text
 * @param {{ x: number, y: number, class: string, key?: string, isCentred?: boolean }} place
 */
export function drawText(text, { x, y, class: name, key, isCentred }) {
  if (!key) return h("text", { class: `${name} halo`, x, y }, text);
  const width = textWidth(text, 11) + 10;
  const left = isCentred ? x - width / 2 : x - 3;
  return h(
    "g",
    { "data-highlight": key },
    h("rect", { class: "marker", x: left, y: y - 10.5, width, height: 14, rx: 3 }),
    h("text", { class: name, x, y }, text),
  );
}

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

/** @typedef {{ x: number, y: number, width: number, height: number }} Box */
const STRIP = 200;

/** Hands out the space of a drawing to labels, so that none covers another. */
export class LabelSpace {
  /**
   * The boxes by the strips that they touch, since an exported diagram has thousands of them.
   * @type {Map<number, Box[]>}
   */
  #strips = new Map();
  #texts = new Set();

  /** Whether this is the first call with this text. */
  isFirst(/** @type {string} */ text) {
    return !this.#texts.has(text) && Boolean(this.#texts.add(text));
  }

  /** Takes the box with this centre and size if it is free, and returns whether it was. */
  claim(/** @type {Box} */ box) {
    const overlaps = this.#stripsOf(box).some((boxes) =>
      boxes.some(
        ({ x, y, width, height }) =>
          Math.abs(x - box.x) < (width + box.width) / 2 &&
          Math.abs(y - box.y) < (height + box.height) / 2,
      ),
    );
    if (!overlaps) this.reserve(box);
    return !overlaps;
  }

  /** Takes a box whether or not it is free. */
  reserve(/** @type {Box} */ box) {
    for (const boxes of this.#stripsOf(box)) boxes.push(box);
  }

  #stripsOf(/** @type {Box} */ { x, width }) {
    const [first, last] = [x - width / 2, x + width / 2].map((edge) => Math.floor(edge / STRIP));
    return Array.from({ length: last - first + 1 }, (_, at) => {
      const boxes = this.#strips.get(first + at) ?? [];
      this.#strips.set(first + at, boxes);
      return boxes;
    });
  }
}
