// Generic components in the look of look.css. None of them knows about the laboratory.

/** @import { ComponentChildren } from "../vendor/preact.js" */
import { classes, h, useLayoutEffect, useRef, useSize, useState, useWindowEvent } from "./view.js";

/** Outlines on a grid of 16 by 16. Fonts differ too much to rely on their symbols for buttons. */
const ICONS = {
  play: "M4.5 2.5v11l9-5.5z",
  pause: "M4 3h2v10H4zM10 3h2v10h-2z",
  back: "M12.5 3.5v9L6 8zM3.5 3v10",
  forward: "M3.5 3.5v9L10 8zM12.5 3v10",
  left: "M10 3 5 8l5 5",
  right: "m6 3 5 5-5 5",
  again: "M3 8a5 5 0 1 0 1.5-3.6L3 6M3 2.5V6h3.5",
  close: "m4 4 8 8M12 4l-8 8",
  download: "M8 2v8M4.5 7 8 10.5 11.5 7M3 13.5h10",
  keyboard: "M1.5 4h13v8h-13zM5 9.5h6M4.5 6.5h.1M8 6.5h.1M11.5 6.5h.1",
  branch: "M1.5 3.5h4.5l1.5 2h7v7.5h-13z",
  leaf: "M3.5 1.5h6l3 3v10h-9zM9.5 1.5v3h3",
  check: "m3 8.5 3.5 3.5L13 4.5",
  alert: "M8 3v6.5M8 12.8h.1",
  theme: "M13.5 9.5a5.8 5.8 0 1 1-7-7 5 5 0 0 0 7 7z",
};

/** @param {{ name: keyof typeof ICONS }} props */
export function Icon({ name }) {
  return h(
    "svg",
    { class: `icon icon-${name}`, viewBox: "0 0 16 16", "aria-hidden": true },
    h("path", { d: ICONS[name] }),
  );
}

/**
 * A button that shows only an icon. It keeps the focus when it becomes unavailable.
 * @param {{ icon: keyof typeof ICONS, label: string, onClick: () => void, class?: string,
 *   isUnavailable?: boolean }} props
 */
export function IconButton({ icon, label, onClick, isUnavailable, class: extra }) {
  return h(
    "button",
    {
      type: "button",
      class: classes("square", extra),
      title: label,
      "aria-label": label,
      "aria-disabled": isUnavailable,
      onClick: isUnavailable ? undefined : onClick,
    },
    h(Icon, { name: icon }),
  );
}

/**
 * A row of tabs, between which the arrow keys move.
 * @param {{ label: string, names: string[], current: string,
 *   onChange: (name: string) => void }} props
 */
export function Tabs({ label, names, current, onChange }) {
  /** @param {KeyboardEvent & { currentTarget: HTMLElement }} event */
  const onKeyDown = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const next = (names.indexOf(current) + step + names.length) % names.length;
    onChange(names[next]);
    event.currentTarget.querySelectorAll("button")[next].focus();
  };
  const tabs = names.map((name) =>
    h(
      "button",
      {
        key: name,
        type: "button",
        role: "tab",
        "aria-selected": name === current,
        tabIndex: name === current ? 0 : -1,
        onClick: () => onChange(name),
      },
      name,
    ),
  );
  return h("div", { class: "tabs", role: "tablist", "aria-label": label, onKeyDown }, tabs);
}

/**
 * A drop-down list. Each option is a value and its label.
 * @param {{ label: string, value: string, options: string[][],
 *   onChange: (value: string) => void }} props
 */
export function Choice({ label, value, options, onChange }) {
  return h(
    "label",
    { class: "field" },
    h("span", null, label),
    h(
      "select",
      { value, "aria-label": label, onChange: (event) => onChange(event.currentTarget.value) },
      options.map(([key, text]) => h("option", { key, value: key }, text)),
    ),
  );
}

/**
 * @param {{ label: string, isOn: boolean, onChange: (isOn: boolean) => void,
 *   class?: string }} props
 */
export function Toggle({ label, isOn, onChange, class: extra }) {
  return h(
    "label",
    { class: classes("toggle", extra) },
    h("input", {
      type: "checkbox",
      checked: isOn,
      onChange: (event) => onChange(event.currentTarget.checked),
    }),
    label,
  );
}

/** @param {{ fields: [string, string][] }} props */
export function Fields({ fields }) {
  const rows = fields.flatMap(([name, value]) => [h("dt", null, name), h("dd", null, value)]);
  return h("dl", { class: "fields" }, rows);
}

/**
 * A modal dialog, which is open while it is mounted. One that `isGuarded` ignores a stray Escape.
 * @param {{ title: string, onClose: () => void, class?: string, isGuarded?: boolean,
 *   children?: ComponentChildren }} props
 */
export function Dialog({ title, onClose, class: extra, isGuarded, children }) {
  const ref = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => ref.current?.showModal(), []);
  const close = h(IconButton, {
    icon: "close",
    label: "Close",
    onClick: () => ref.current?.close(),
  });
  /** @param {Event} event */
  const onCancel = (event) => isGuarded && event.preventDefault();
  return h(
    "dialog",
    { ref, class: extra, "aria-label": title, onClose, onCancel },
    h("div", { class: "bar" }, h("h2", null, title), close),
    children,
  );
}

/**
 * A panel that drops down from its label, and closes on Escape or a click elsewhere.
 * @param {{ label: string, children?: ComponentChildren }} props
 */
export function Dropdown({ label, children }) {
  const ref = useRef(/** @type {HTMLDetailsElement | null} */ (null));
  useWindowEvent("pointerdown", (event) => {
    if (ref.current && !event.composedPath().includes(ref.current)) ref.current.open = false;
  });
  /** @param {KeyboardEvent & { currentTarget: HTMLDetailsElement }} event */
  const onKeyDown = ({ key, currentTarget }) => {
    if (key !== "Escape") return;
    currentTarget.querySelector("summary")?.focus();
    currentTarget.open = false;
  };
  return h(
    "details",
    { ref, class: "dropdown", onKeyDown },
    h("summary", null, label),
    h("div", { class: "panel" }, children),
  );
}

/** Switches between light and dark. Until it is used, the page follows the system's setting. */
export function ThemeButton() {
  const onClick = () => {
    const { dataset } = document.documentElement;
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    dataset.theme = (dataset.theme ?? system) === "dark" ? "light" : "dark";
  };
  return h(IconButton, { icon: "theme", label: "Switch light and dark", class: "quiet", onClick });
}

/**
 * A list that renders only the visible rows, and scrolls to the row `current` when that changes.
 * @param {{ label: string, count: number, rowHeight: number, current: number,
 *   row: (index: number) => ComponentChildren }} props `rowHeight` is in drawing units.
 */
export function VirtualList({ label, count, rowHeight, current, row }) {
  const [ref, { height, scale }] = useSize();
  const [top, setTop] = useState(0);
  const pixels = rowHeight * scale;
  const visible = Math.ceil(height / rowHeight);
  useLayoutEffect(() => {
    const list = ref.current;
    if (!list || height === 0) return;
    const offset = current * pixels - list.scrollTop;
    if (offset < 0 || offset > list.clientHeight - 2 * pixels) {
      list.scrollTop = (current - Math.floor(visible * 0.7)) * pixels;
    }
    setTop(Math.floor(list.scrollTop / pixels));
  }, [current, count, height]);
  const rows = [];
  for (let index = Math.max(0, top - 3); index < Math.min(count, top + visible + 4); index++) {
    const style = { top: `${index * pixels}px`, height: `${pixels}px` };
    rows.push(h("li", { key: index, style }, row(index)));
  }
  return h(
    "div",
    {
      ref,
      class: "virtual-list",
      onScroll: (event) => setTop(Math.floor(event.currentTarget.scrollTop / pixels)),
    },
    h("ol", { "aria-label": label, style: { height: `${count * pixels}px` } }, rows),
  );
}
