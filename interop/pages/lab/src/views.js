// Tests that each view shows what the recording says.

/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { formatLink, TABLET } from "./reader.js";

/** @type {Test[]} */
export const viewTests = [
  {
    name: "members, messages, logs and events can be inspected",
    async body(reader) {
      const { page } = reader;
      const run = reader.sandbox("raft");
      const { ready, recordings } = await reader.lab.play({ run });
      const { messages, contents, kinds, members } = recordings[0];
      const kindOf = (/** @type {{ content: number }} */ { content }) =>
        kinds[contents[content].kind];
      const message = messages.find((each) => each.sent >= ready && !kindOf(each).isRoutine);
      assert(message?.ended);
      await reader.open(formatLink({ run }, (message.sent + message.ended) >> 1));
      const inspector = page.getByRole("region", { name: "Inspector" });
      await page.locator(".message:not(.faint) .packet").first().click();
      await inspector.getByText(kindOf(message).about).waitFor();

      await reader.button(new RegExp(`^${members[1].name}:`)).press("Enter");
      await inspector.getByRole("heading", { name: members[1].name }).waitFor();
      await reader.press("Shift+M");
      await inspector.getByRole("heading", { name: members[0].name }).waitFor();
      await reader.press("Escape", "End");
      await inspector.waitFor({ state: "detached" });
      assert((await page.locator(".logs table .entry.applied").count()) > 0);

      await reader.tab("Commands").press("ArrowRight");
      await page.locator(".event.sent").last().press("Enter");
      assert((await reader.cursor()) < run.until);
      await page.locator(".arrow.selected").waitFor({ state: "attached" });
      await reader.button("Switch light and dark").click();
      await reader.checkLayout();
      await reader.checkAccessibility();
    },
  },
  {
    name: "a violation appears at its time and highlights its operations",
    async body(reader) {
      const { page, lab } = reader;
      const id = "stale-read";
      const { recordings } = await lab.play({ lesson: id });
      const evidence = recordings[0].consistency[0]?.violation;
      assert(evidence);
      await reader.open(formatLink({ lesson: id }, evidence.at - 1));
      assert.equal(await page.locator(".chip.violated").count(), 0);
      await reader.tab("Checks").click();
      await reader
        .button(/^Go to the violation/)
        .first()
        .click();
      await reader.cursorReaches(evidence.at);
      await page.locator(".history").getByText(evidence.text).waitFor();
      assert.equal(await page.locator(".operation.proof").count(), evidence.operations.length);
      await reader.checkAccessibility();
    },
  },
  {
    name: "the diagrams are saved as SVG with their colours",
    async body(reader) {
      const { page } = reader;
      const run = reader.sandbox("raft");
      await reader.open(formatLink({ run }, run.until));
      await reader.tab("Client history").click();
      const buttons = await reader.button(/^Save as SVG/).all();
      assert.equal(buttons.length, 3);
      for (const button of buttons) {
        const [download] = await Promise.all([page.waitForEvent("download"), button.click()]);
        const text = await readFile(await download.path(), "utf8");
        assert.match(text, /^<svg [^>]*xmlns="http:\/\/www.w3.org\/2000\/svg"/);
        assert.match(text, /<text [^>]*fill="rgb\(/);
        assert.doesNotMatch(text, /var\(|class=/);
      }
    },
  },
  {
    name: "a swarm of 200 members fits a tablet",
    options: { viewport: TABLET },
    async body(reader) {
      const run = { ...reader.sandbox("gossip"), systems: ["gossip size=200"], until: 1_000_000 };
      await reader.open(formatLink({ run }, run.until));
      const members = reader.page.locator(".swarm .member");
      assert((await members.count()) >= 200);
      await members.nth(150).click();
      await reader.page.locator(".space-time .lane-name.selected").waitFor();
      await reader.checkLayout();
    },
  },
];
