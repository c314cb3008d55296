// Checks in the page that a chapter's highlights are on the screen.

/** @import { Highlight } from "../../../../../crates/simulation/lab/pages/types.js" */

/**
 * Describes each highlight that is missing, cut off or covered. It runs in the browser.
 * @param {Highlight[]} highlights
 */
export function findHiddenHighlights(highlights) {
  const stages = document.querySelectorAll(".lesson-stage");
  const box = (/** @type {Element} */ element) => element.getBoundingClientRect();
  const contains = (/** @type {DOMRect} */ outer, /** @type {DOMRect} */ inner) =>
    inner.left >= outer.left - 1 &&
    inner.right <= outer.right + 1 &&
    inner.top >= outer.top - 1 &&
    inner.bottom <= outer.bottom + 1;
  const overlap = (/** @type {DOMRect} */ a, /** @type {DOMRect} */ b) =>
    Math.min(a.right, b.right) - Math.max(a.left, b.left) > 3 &&
    Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 3;

  /** @param {Element} element */
  const isReadable = (element) => {
    const own = box(element);
    for (let outer = element.parentElement; outer; outer = outer.parentElement) {
      if (getComputedStyle(outer).overflowX !== "visible" && !contains(box(outer), own))
        return false;
    }
    // The names at the edges of a diagram or a table cover whatever is drawn before them.
    const covers = element.closest(".panel")?.querySelectorAll(".gutter, .logs th, .marker") ?? [];
    const isAbove = (/** @type {Element} */ cover) =>
      !cover.contains(element) &&
      !element.contains(cover) &&
      (cover.matches("th") ||
        element.compareDocumentPosition(cover) & Node.DOCUMENT_POSITION_FOLLOWING);
    const isCovered = [...covers].some((cover) => isAbove(cover) && overlap(box(cover), own));
    return own.width > 0 && !isCovered && contains(new DOMRect(0, 0, innerWidth, innerHeight), own);
  };

  const tables = [...document.querySelectorAll(".lesson-stage .scrolls")];
  if (tables.some((table) => table.scrollHeight > table.clientHeight + 1))
    return ["rows are cut off"];
  return highlights.flatMap(({ side, key }) => {
    const all = [...stages[side].querySelectorAll("[data-highlight]")];
    const own = all.filter((element) => element.getAttribute("data-highlight") === key);
    if (own.length === 0) return [`${side}: ${key} is not drawn`];
    // An arrow may leave the diagram, and the arrows of a broadcast share one label.
    const labels = own.filter((element) => !element.matches(".arrow"));
    const sheet = own[0].closest("svg");
    const isFine =
      labels.length > 0 ? labels.every(isReadable) : sheet && overlap(box(sheet), box(own[0]));
    return isFine ? [] : [`${side}: ${key} is cut off or covered`];
  });
}
