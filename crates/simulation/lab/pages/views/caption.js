// The caption of a lesson's current chapter, with the buttons that lead through the lesson.

/** @import { Player } from "../run/player.js" */
/** @import { Chapter } from "../types.js" */
import { classes, h } from "../kit/view.js";
import { Icon, IconButton } from "../kit/widgets.js";

/**
 * @param {{ chapters: Chapter[], player: Player, next?: { title: string, link: string },
 *   onTakeOver: () => void }} props
 */
export function Caption({ chapters, player, next, onTakeOver }) {
  const { chapter, cursor, openChapter } = player;
  const { caption, end } = chapters[chapter];
  const isLast = chapter === chapters.length - 1;
  const leave = () => location.assign(next?.link ?? "#");
  // One button serves all chapters, so that it keeps the focus from the first to the last.
  const forward = h(
    "button",
    {
      type: "button",
      class: classes("forward", cursor >= end && "primary"),
      title: isLast ? next?.title : undefined,
      onClick: isLast ? leave : () => openChapter(chapter + 1),
    },
    isLast ? (next ? "Next lesson" : "All lessons") : "Next chapter",
    h(Icon, { name: "right" }),
  );
  return h(
    "section",
    { class: "panel caption", "aria-label": "Lesson" },
    h("div", { class: "count" }, h("b", null, chapter + 1), `of ${chapters.length}`),
    h("p", { "aria-live": "polite" }, caption),
    h(
      "div",
      { class: "chapter-buttons" },
      h(IconButton, {
        icon: "left",
        label: "Previous chapter",
        isUnavailable: chapter === 0,
        onClick: () => openChapter(chapter - 1),
      }),
      forward,
      h(IconButton, {
        icon: "again",
        label: "Replay this chapter",
        onClick: () => openChapter(chapter),
      }),
      h(
        "button",
        {
          type: "button",
          title: "Give your own commands from this moment on",
          onClick: onTakeOver,
        },
        "Take over",
      ),
    ),
  );
}

/**
 * The chapter's definitions and asides.
 * @param {{ chapter: Chapter }} props
 */
export function Remarks({ chapter: { remarks } }) {
  const items = remarks.map(({ heading, text, isDefinition }) =>
    h(
      "div",
      { class: classes(!isDefinition && "aside") },
      h("dt", null, heading),
      " ",
      h("dd", null, text),
    ),
  );
  return items.length > 0 && h("dl", { class: "remarks" }, items);
}
