// Tests of the layout for a phone.

/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { formatLink, PHONE } from "./reader.js";

/** @type {Test["options"]} */
const options = { viewport: PHONE, reducedMotion: "reduce" };

/** @type {Test[]} */
export const phoneTests = [
  {
    name: "on a phone, the messages of a diagram get most of the width",
    options,
    async body(reader) {
      const { chapters, script } = await reader.lab.play({ lesson: "zab-write" });
      await reader.open(formatLink({ lesson: "zab-write", check: script.check }, chapters[0].end));
      const width = await reader.page
        .locator(".space-time")
        .evaluate((diagram) =>
          [...diagram.querySelectorAll(".gutter")].reduce(
            (rest, gutter) => rest - gutter.getBoundingClientRect().width,
            diagram.clientWidth,
          ),
        );
      assert(width >= 0.85 * PHONE.width, `${width} px`);
      assert.equal(
        await reader.page.evaluate(() => document.documentElement.scrollWidth),
        PHONE.width,
      );
      await reader.checkHighlights(chapters[0]);
      await reader.checkAccessibility();
    },
  },
  {
    name: "on a phone, the commands of a tapped server are on the screen",
    options,
    async body(reader) {
      const { page } = reader;
      for (const [link, server] of [
        [formatLink({ lesson: "why-three-servers" }), ".server .aura"],
        [formatLink({ lesson: "zab-write" }), ".lane-name"],
        [formatLink({ run: reader.sandbox("raft") }), ".server .aura"],
      ]) {
        await reader.open(link);
        await page.locator(server).first().click();
        const crash = page.locator('.inspector button[title^="crash 1"]');
        await crash.waitFor();
        const hidden = await page.locator(".inspector button").evaluateAll((buttons) =>
          buttons.flatMap((button) => {
            const { x, y, width, height } = button.getBoundingClientRect();
            const top = document.elementFromPoint(x + width / 2, y + height / 2);
            return button.contains(top) ? [] : button.textContent;
          }),
        );
        assert.deepEqual(hidden, [], link);
        await reader.rerun(() => crash.click());
        await reader.button("server 1: down").waitFor();
      }
    },
  },
];
