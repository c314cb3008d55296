// Tests of links: those that the page makes, those of `quorate sim`, and invalid ones.

/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { formatLink } from "./reader.js";

const MARKUP = "<img/src=x>";

/** @type {Test[]} */
export const linkTests = [
  {
    name: "a copied link restores the run and the cursor, and an outdated one warns",

    async body(reader) {
      const { page, lab } = reader;
      await reader.open(formatLink({ run: reader.sandbox("raft") }, 0));
      await reader.press("End", "ArrowLeft");
      const cursor = await reader.cursor();
      await reader.button("Copy link").click();
      await reader.button("Copied").waitFor();
      const link = await page.evaluate(() => navigator.clipboard.readText());
      await reader.load(link.slice(lab.url.length));
      await reader.cursorReaches(cursor);
      assert.equal(await page.locator(".warning").count(), 0);

      const run = await reader.script();
      assert(run.check);
      await page.goto(lab.url + formatLink({ run: { ...run, seed: "2" } }, 0));
      await page.locator(".warning").waitFor();
    },
  },
  {
    name: "links of an earlier release open, and say that they are from another version",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const links = [
        "#lesson=stale-read&at=3254000",
        "#v=1&system=raft&seed=1&until=8000000&do=3001000+write+A+1&check=e8f88090&at=3100000",
      ];
      for (const link of links) {
        await reader.open(link);
        await reader.page.locator(".warning").getByText("another version").waitFor();
      }
    },
  },
  {
    name: "an invalid link gets a message and a way back, and its text stays text",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const { page, lab } = reader;
      const valid = reader.sandbox("raft");
      const link = (/** @type {Partial<typeof valid>} */ changes) =>
        formatLink({ run: { ...valid, ...changes } });
      /** @type {[string, string | RegExp][]} */
      const cases = [
        ["#%E0%A4%A", "neither a lesson nor a system"],
        [link({ seed: "18446744073709551616" }), "“seed” must be"],
        [link({ until: -1 }), "“until” must be"],
        ["#v=1&system=raft&seed=1", "“until” is missing"],
        [link({ commands: ["1 heal".repeat(20_000)] }), "too long"],
        [link({ version: 99 }), /version/],
        [link({ systems: [MARKUP] }), MARKUP],
        [link({ commands: Array(lab.catalog.commandsMax + 1).fill("1 heal") }), /commands/],
        [formatLink({ lesson: MARKUP }), MARKUP],
      ];
      await reader.open("");
      for (const [fragment, expected] of cases) {
        await page.goto(lab.url + fragment);
        await page.getByRole("alert").filter({ hasText: expected }).waitFor();
        assert.equal(await page.locator("main img").count(), 0);
      }
      await reader.checkAccessibility();
      await page.getByRole("link", { name: "Go to the lessons" }).click();
      await page.locator(".home").waitFor();
    },
  },
  {
    name: "a replay without members shows its events",
    async body(reader) {
      await reader.load("#v=1&system=sim+commit+protocol%3Ddatabases&seed=7&until=0");
      await reader.page.locator(".event").first().click();
      await reader.press("m", "End");
      assert.equal(await reader.page.locator(".stage").count(), 0);
      await reader.checkLayout();
    },
  },
  {
    name: "the replay of a seed opens without commands",
    async body(reader) {
      await reader.open("#v=1&system=sim+members+engine%3Draft&seed=7&until=0");
      await reader.tab("Events").waitFor();
      assert.equal(await reader.tab("Commands").count(), 0);
      const start = await reader.cursor();
      await reader.press("End");
      assert((await reader.cursor()) > start);
      await reader.checkLayout();
    },
  },
];
