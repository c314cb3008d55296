// Tables and their pagers. Their styles are in data.css.

/** @import { ComponentChildren } from "../vendor/preact.js" */
import { Button } from "./forms.js";
import { classes, h } from "./view.js";

/**
 * A cell that is `null` shows a dash. The class `number` aligns a column to the right.
 * @template R
 * @typedef {{ title: string, cell: (row: R) => ComponentChildren, class?: string,
 *   sortBy?: (row: R) => string | number }} Column
 */

/** @typedef {{ title: string, isDescending: boolean }} Order */

/**
 * A table. On a narrow screen, one with many columns shows each row as a block. This is a function
 * and not a component, so that the type of the rows is inferred.
 * @template R
 * @param {{ label: string, rows: R[], columns: (Column<R> | false)[], empty?: string,
 *   rowKey?: (row: R) => string, rowClass?: (row: R) => string | false,
 *   order?: Order | null, onOrder?: (order: Order) => void }} props
 */
export function table({ label, rows, columns: all, empty, rowKey, rowClass, order, onOrder }) {
  if (rows.length === 0) return h("p", { class: "empty" }, empty ?? "None");
  const columns = all.filter((column) => column !== false);
  const heads = columns.map(({ title, class: extra, sortBy }) => {
    if (!sortBy || !onOrder) return h("th", { scope: "col", class: extra }, title);
    const isSorted = order?.title === title;
    const direction = order?.isDescending ? "descending" : "ascending";
    const onClick = () => onOrder({ title, isDescending: isSorted && !order.isDescending });
    return h(
      "th",
      { scope: "col", class: extra, "aria-sort": isSorted ? direction : undefined },
      h(Button, { label: title, class: "plain", onClick }),
    );
  });
  const body = rows.map((row, index) =>
    h(
      "tr",
      { key: rowKey?.(row) ?? index, class: rowClass?.(row) || undefined },
      columns.map(({ title, cell, class: extra }) =>
        h("td", { class: extra, ...{ "data-title": title } }, cell(row) ?? "–"),
      ),
    ),
  );
  return h(
    "div",
    { class: classes("table scrolls", columns.length > 3 && "stacks"), tabIndex: 0 },
    h(
      "table",
      { "aria-label": label },
      h("thead", null, h("tr", null, heads)),
      h("tbody", null, body),
    ),
  );
}

/**
 * A position and the buttons to change it. A direction without a function is unavailable.
 * @param {{ text: string, onPrevious: (() => void) | false, onNext: (() => void) | false }} props
 */
export function Pager({ text, onPrevious, onNext }) {
  /** @type {(label: string, move: (() => void) | false) => ComponentChildren} */
  const button = (label, move) =>
    h(Button, { label, class: "small", isUnavailable: !move, onClick: move || (() => {}) });
  return h(
    "div",
    { class: "pager" },
    h("span", { class: "hint" }, text),
    (onPrevious || onNext) && [button("Previous", onPrevious), button("Next", onNext)],
  );
}

/**
 * A pager over a known number of items.
 * @param {{ offset: number, size: number, total: number, unit?: string,
 *   onChange: (offset: number) => void }} props
 */
export function RangePager({ offset, size, total, unit, onChange }) {
  if (total <= size && offset === 0) return null;
  const [first, last, all] = [offset + 1, Math.min(offset + size, total), total].map((number) =>
    number.toLocaleString("en"),
  );
  return h(Pager, {
    text: `${unit ?? "Rows"} ${first}–${last} of ${all}`,
    onPrevious: offset > 0 && (() => onChange(Math.max(0, offset - size))),
    onNext: offset + size < total && (() => onChange(offset + size)),
  });
}

/**
 * The offset, or that of the last page if the list has become shorter.
 * @type {(offset: number, size: number, total: number) => number}
 */
export const clampOffset = (offset, size, total) =>
  Math.min(offset, Math.max(0, Math.ceil(total / size) - 1) * size);
