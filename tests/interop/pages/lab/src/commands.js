// Tests of commands, branches, the sandbox's settings and comparisons.

/** @import { SystemSummary } from "../../../../../crates/simulation/lab/pages/types.js" */
/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { formatLink } from "./reader.js";

/** @type {Test[]} */
export const commandTests = [
  {
    name: "a reader takes over a lesson, and Back returns to it",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const { page, lab } = reader;
      const lesson = lab.catalog.lessons[0].id;
      const { chapters, script, recordings } = await lab.play({ lesson });
      const at = chapters[0].end;
      const [{ id, name }] = recordings[0].members;
      await reader.open(formatLink({ lesson, check: script.check }, at));
      await reader.press("m");
      const crash = page.locator('.inspector button[title^="crash "]');
      const branch = await reader.rerun(() => crash.click());
      const kept = script.commands.filter((command) => Number.parseInt(command, 10) <= at);
      assert.deepEqual(branch.commands, [...kept, `${at + 1} crash ${id}`]);
      await reader.button(`${name}: down`).waitFor();
      assert.equal(await page.locator(".warning").count(), 0);

      await page.goBack();
      await page.locator(".caption").waitFor();
      await reader.cursorReaches(at);
    },
  },
  {
    name: "the keyboard draws a partition, and a second command adds to the first",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const { page } = reader;
      const run = { ...reader.sandbox("raft"), systems: ["raft size=5"], commands: [] };
      const { ready, recordings } = await reader.lab.play({ run });
      const choose = (/** @type {string} */ verb) =>
        reader
          .button(recordings[0].controls.find((each) => each.verb === verb)?.label ?? verb)
          .press("Enter");
      await reader.open(formatLink({ run }, ready));
      await reader.press("c");
      await page.locator(".commands button:focus").waitFor();
      await choose("partition");
      await page.getByRole("checkbox", { name: "2", exact: true }).press("Space");
      const split = await reader.rerun(() => reader.button(/^Run:/).press("Enter"));
      assert.deepEqual(split.commands, [`${ready + 1} partition 1,2`]);
      assert.equal(await page.locator(".partition-side").count(), 2);
      await reader.checkAccessibility();

      await choose("heal");
      const healed = await reader.rerun(() => reader.button(/^Run:/).press("Enter"));
      assert.equal(healed.commands.length, 2);
      assert.equal(await page.locator(".blocked, .partition-side").count(), 0);
      const removed = await reader.rerun(() => reader.button("Remove heal").press("Enter"));
      assert.deepEqual(removed.commands, split.commands);
    },
  },
  {
    name: "a sandbox plays up to the violation that ends its run, also after another command",
    async body(reader) {
      const { page } = reader;
      const commands = ["1000 commit", "25985 partition 2"];
      const run = { ...reader.sandbox("3pc-textbook"), commands, until: 1_025_984 };
      const [{ invariants, controls }] = (await reader.lab.play({ run })).recordings;
      const { violation } = invariants[0];
      assert(violation);
      const showsViolation = async () => {
        await reader.cursorReaches(violation.at);
        await page.locator(".chip.violated", { hasText: "atomicity" }).waitFor();
      };
      await reader.open(formatLink({ run }));
      await showsViolation();

      await reader.press("c");
      await reader.button(controls.find(({ verb }) => verb === "heal")?.label ?? "heal").click();
      await reader.rerun(() => reader.button(/^Run:/).click());
      await showsViolation();
    },
  },
  {
    name: "a comparison of two families continues with one system",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const { script } = await reader.lab.play({ lesson: "zab-and-2pc" });
      await reader.open(formatLink({ run: script }));
      const versus = reader.page.getByLabel("Compare with");
      assert.equal(await versus.inputValue(), "2pc");
      const { commands } = await reader.rerun(() => versus.selectOption(""));
      assert.deepEqual(
        commands,
        script.commands.filter((text) => !text.endsWith(" commit")),
      );
    },
  },
  {
    name: "two systems are compared under the same commands",
    options: { reducedMotion: "reduce", colorScheme: "dark" },
    async body(reader) {
      const { page } = reader;
      await reader.open(formatLink({ run: reader.sandbox("raft") }));
      const enter = async (/** @type {string} */ selector, /** @type {string} */ text) => {
        await page.locator(selector).first().fill(text);
        await reader.press("Enter");
      };
      await reader.rerun(() => enter(".setup input[type=number]", "7"));
      await reader.rerun(() => enter(".setup .seed", "18446744073709551615"));
      const run = await reader.rerun(() => page.getByLabel("Compare with").selectOption("zab"));
      assert.deepEqual(
        [run.systems, run.seed],
        [["raft size=7", "zab size=7"], "18446744073709551615"],
      );

      await page.getByRole("slider").press("End");
      const { ready, recordings } = await reader.lab.play({ run });
      for (const [side, { messages, contents, kinds, syncs }] of recordings.entries()) {
        const sent = messages.filter(({ sent }) => sent >= ready);
        const routine = sent.filter(
          ({ content }) => kinds[contents[content].kind].isRoutine,
        ).length;
        const expected = [
          sent.length - routine,
          routine,
          syncs.filter(([at]) => at >= ready).length,
        ];
        const shown = await page.locator(".counters").nth(side).locator("dd").allTextContents();
        assert.deepEqual(
          shown.slice(0, 3),
          expected.map((count) => count.toLocaleString("en")),
        );
      }
      await reader.checkLayout();
      await reader.checkAccessibility();
    },
  },
];

/**
 * Runs each command of a system with the arguments that its form proposes.
 * @param {SystemSummary} system
 * @returns {Test}
 */
export function everyCommand({ id }) {
  return {
    name: `every command of ${id}`,
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const { page } = reader;
      const run = reader.sandbox(id);
      const { ready, recordings } = await reader.lab.play({ run });
      await reader.open(formatLink({ run }, ready));
      for (const [at, { verb, label }] of recordings[0].controls.entries()) {
        await page.locator(".commands [aria-expanded]").getByText(label, { exact: true }).click();
        const { commands } = await reader.rerun(() => reader.button(`Run: ${label}`).click());
        assert.deepEqual(commands.at(-1)?.split(" ").slice(0, 2), [String(ready + at + 1), verb]);
      }
      await page.getByRole("slider").press("End");
      for (const tab of await page.getByRole("tab").all()) {
        await tab.click();
        await reader.checkLayout();
      }
      await reader.checkAccessibility();
    },
  };
}
