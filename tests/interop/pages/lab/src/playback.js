// Tests of the first screen, the lessons, and the playback controls by mouse and by keyboard.

/** @import { LessonSummary } from "../../../../../crates/simulation/lab/pages/types.js" */
/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { formatLink } from "./reader.js";

/** @type {Test[]} */
export const playbackTests = [
  {
    name: "the first screen plays a lesson and links to every lesson and sandbox",
    async body(reader) {
      const { page, lab } = reader;
      await reader.open("");
      await page.locator(".preview .message").first().waitFor({ state: "attached" });
      await reader.button("Pause playback").click();
      assert.equal(await page.locator(".topics a").count(), lab.catalog.lessons.length);
      assert.equal(await page.locator(".sandboxes a").count(), lab.catalog.systems.length);
      assert.equal(await page.locator(".path a").count(), lab.catalog.beginnerPath.length);
      await reader.checkAccessibility();

      await page.getByRole("link", { name: "Start the first lesson" }).click();
      const { chapters } = await lab.play({ lesson: lab.catalog.lessons[0].id });
      await page.getByLabel("Speed").selectOption("16");
      await reader.cursorReaches(chapters[0].end);
      await reader.button("Play").waitFor();
      await reader.button("Next chapter").click();
      await reader.cursorReaches(chapters[1].end);
      await reader.button("Previous chapter").click();
      await reader.cursorReaches(chapters[0].end);

      await reader.press("End");
      await reader.button("Next lesson").click();
      await page.waitForURL(new RegExp(`lesson=${lab.catalog.beginnerPath[1]}&path`));
    },
  },
  {
    name: "the mouse steps, scrubs, plays, pauses and extends a run",
    async body(reader) {
      const { page } = reader;
      const run = reader.sandbox("raft");
      const { ready } = await reader.lab.play({ run });
      await reader.open(formatLink({ run }, ready));
      await reader.button("Step forward").click();
      const first = await reader.cursor();
      await reader.button("Step forward").click();
      assert(ready < first && first < (await reader.cursor()));
      await reader.button("Step back").click();
      await reader.cursorReaches(first);

      await page.getByRole("slider").click({ position: { x: 2, y: 14 } });
      await reader.cursorReaches(0);
      await reader.button("Play").click();
      await page.locator('.clock:not([datetime="PT0.000000S"])').waitFor();
      await reader.button("Pause playback").click();
      await page.getByRole("slider").fill("10000");
      await reader.cursorReaches(run.until);
      const longer = await reader.rerun(() => reader.button("Run longer").click());
      assert(longer.until > run.until);
    },
  },
  {
    name: "the keyboard controls the playback",
    async body(reader) {
      const { page } = reader;
      const run = reader.sandbox("raft");
      await reader.open(formatLink({ run }, 0));
      await reader.press("End", "ArrowLeft");
      const lastEvent = await reader.cursor();
      assert(lastEvent < run.until);
      await reader.press("h", "End", "ArrowLeft");
      assert((await reader.cursor()) > lastEvent, "heartbeats add steps");
      await reader.press("h", "Home");
      await reader.cursorReaches(0);
      await reader.press("+", "+", "-");
      assert.equal(await page.getByLabel("Speed").inputValue(), "2");
      await reader.press("Space");
      await reader.button("Pause playback").waitFor();
      await reader.press("k");
      await reader.button("Play").waitFor();

      await reader.press("?");
      await page.getByRole("dialog").waitFor();
      await reader.press("Escape");
      await page.getByRole("dialog").waitFor({ state: "detached" });
    },
  },
];

/**
 * Goes through a lesson with reduced motion, which shows each chapter's result without playing.
 * @param {LessonSummary} lesson
 * @param {"light" | "dark"} colorScheme
 * @returns {Test}
 */
export function lessonTest({ id, title, isModel }, colorScheme) {
  return {
    name: `lesson ${id}, ${colorScheme}`,
    options: { colorScheme, reducedMotion: "reduce" },
    async body(reader) {
      const { page } = reader;
      const { chapters, script } = await reader.lab.play({ lesson: id });
      await reader.open(formatLink({ lesson: id }));
      assert.equal(await reader.button("Pause playback").count(), 0);
      assert.equal(await page.locator("h1").textContent(), title);
      assert.equal((await page.getByText("Teaching model", { exact: true }).count()) > 0, isModel);
      await reader.button("Replay this chapter").click();
      for (const chapter of chapters) {
        await reader.cursorReaches(chapter.end);
        assert.equal(await page.locator(".caption p").textContent(), chapter.caption);
        assert.deepEqual(
          await page.locator(".remarks > div").allTextContents(),
          chapter.remarks.map(({ heading, text }) => `${heading} ${text}`),
        );
        const panels = chapter.panels.flat().length * script.systems.length;
        assert.equal(await page.locator(".views .panel").count(), panels);
        await reader.checkHighlights(chapter);
        await reader.checkLayout();
        await reader.press("n");
      }
      await reader.checkAccessibility();
    },
  };
}
