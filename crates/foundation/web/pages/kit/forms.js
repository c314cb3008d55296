// Buttons, labelled inputs and small markers. Their styles are in forms.css.

/** @import { ComponentChildren } from "../vendor/preact.js" */
import { classes, h } from "./view.js";

/** @typedef {"good" | "warn" | "bad" | "info" | "neutral"} Mood */

/**
 * A button that keeps the focus when it becomes unavailable. Without `onClick` it submits its
 * form. `name` tells assistive technology which of several equal buttons this is.
 * @param {{ label: string, onClick?: () => void, name?: string, class?: string,
 *   isUnavailable?: boolean }} props
 */
export function Button({ label, onClick, name, class: extra, isUnavailable }) {
  /** @param {MouseEvent} event */
  const press = (event) => {
    // A double click must not also submit the next step of a dialog.
    if (isUnavailable || (!onClick && event.detail > 1)) event.preventDefault();
    else onClick?.();
  };
  return h(
    "button",
    {
      type: onClick ? "button" : "submit",
      class: extra,
      "aria-label": name,
      "aria-disabled": isUnavailable || undefined,
      onClick: press,
    },
    label,
  );
}

/**
 * @param {{ onSubmit: () => void, class?: string, children?: ComponentChildren }} props
 */
export function Form({ onSubmit, class: extra, children }) {
  /** @param {Event} event */
  const submit = (event) => {
    event.preventDefault();
    onSubmit();
  };
  return h("form", { class: extra, onSubmit: submit }, children);
}

/**
 * An input below its label. One that `isCompact` shows the label as its placeholder.
 * @param {{ label: string, value: string, onInput: (value: string) => void,
 *   type?: "text" | "password" | "search", placeholder?: string, isCompact?: boolean,
 *   hasFocus?: boolean }} props
 */
export function TextField({ label, value, onInput, type, placeholder, isCompact, hasFocus }) {
  const input = h("input", {
    type: /** @type {"text"} */ (type ?? "text"),
    class: "input",
    value,
    placeholder: placeholder ?? (isCompact ? label : undefined),
    "aria-label": isCompact ? label : undefined,
    autofocus: hasFocus,
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: false,
    onInput: (event) => onInput(event.currentTarget.value),
  });
  return isCompact ? input : h("label", { class: "labelled" }, h("span", null, label), input);
}

/** @param {{ label: string, onChoose: (file: File) => void }} props */
export function FileField({ label, onChoose }) {
  return h(
    "label",
    { class: "field file" },
    h("span", null, label),
    h("input", {
      type: "file",
      onChange: ({ currentTarget: { files } }) => files?.[0] && onChoose(files[0]),
    }),
  );
}

/** @param {{ mood: Mood, title?: string, children?: ComponentChildren }} props */
export function Badge({ mood, title, children }) {
  return h("span", { class: `badge mood-${mood}`, title }, children);
}

/**
 * A message in a tinted box, with optional buttons.
 * @param {{ mood: Mood, role?: "alert" | "status", actions?: ComponentChildren,
 *   children?: ComponentChildren }} props
 */
export function Callout({ mood, role, actions, children }) {
  return h(
    "div",
    { class: classes("callout", `mood-${mood}`) },
    h("div", { role }, children),
    actions && h("div", { class: "row" }, actions),
  );
}

/**
 * A titled region of a page.
 * @param {{ title: string, actions?: ComponentChildren, class?: string,
 *   children?: ComponentChildren }} props
 */
export function Card({ title, actions, class: extra, children }) {
  return h(
    "section",
    { class: classes("card", extra), "aria-label": title },
    h("div", { class: "card-head" }, h("h2", null, title), h("div", { class: "row" }, actions)),
    children,
  );
}

/**
 * Names and values, in as many columns as fit.
 * @param {{ facts: [string, ComponentChildren][] }} props
 */
export function Facts({ facts }) {
  const items = facts.map(([name, value]) =>
    h("div", { key: name }, h("dt", null, name), h("dd", null, value ?? "–")),
  );
  return h("dl", { class: "facts" }, items);
}
