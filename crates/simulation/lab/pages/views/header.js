// The bar at the top of every screen.

/** @import { ComponentChildren } from "../vendor/preact.js" */
import { classes, h, useEffect } from "../kit/view.js";
import { ThemeButton } from "../kit/widgets.js";

/** @param {{ title?: string, isBusy: boolean, children?: ComponentChildren }} props */
export function Header({ title, isBusy, children }) {
  useEffect(() => {
    document.title = title ? `${title} · Quorate laboratory` : "Quorate laboratory";
  }, [title]);
  return h(
    "header",
    { class: classes("top", isBusy && "busy") },
    h(
      "a",
      { class: "brand", href: "#" },
      h("img", { src: "icon.svg", alt: "" }),
      "Quorate laboratory",
    ),
    title && h("h1", null, title),
    h("span", { class: "hint", role: "status" }, isBusy && "Simulating…"),
    h("div", { class: "row" }, children, h(ThemeButton, null)),
  );
}

export function ModelBadge() {
  const title = "A small model written for teaching, not the code that ships";
  return h("span", { class: "badge", title }, "Teaching model");
}
