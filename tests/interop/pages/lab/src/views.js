// Tests that each view shows what the recording says.

/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { formatLink, PHONE, TABLET } from "./reader.js";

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
      const { recordings, script } = await lab.play({ lesson: id });
      const evidence = recordings[0].consistency[0]?.violation;
      assert(evidence);
      await reader.open(formatLink({ lesson: id, check: script.check }, evidence.at - 1));
      await page.getByLabel("All panels").check();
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
    name: "the diagrams are saved as SVG with their colours, and with the parts outside the window",
    async body(reader) {
      const { page } = reader;
      const commands = Array.from(
        { length: 70 },
        (_, at) => `${3_000_000 + at * 60_000} write A 1`,
      );
      const run = { ...reader.sandbox("raft"), commands };
      const [{ messages, contents, kinds }] = (await reader.lab.play({ run })).recordings;
      await reader.open(formatLink({ run }, 3_100_000));
      await reader.tab("Client history").click();
      const files = [];
      const buttons = await reader.button(/^Save as SVG/).all();
      assert.equal(buttons.length, 3);
      for (const button of buttons) {
        const [download] = await Promise.all([page.waitForEvent("download"), button.click()]);
        const text = await readFile(await download.path(), "utf8");
        assert.match(text, /^<svg [^>]*xmlns="http:\/\/www.w3.org\/2000\/svg"/);
        assert.match(text, /<text [^>]*fill="rgb\(/);
        assert.doesNotMatch(text, /var\(|class=/);
        files.push(text);
      }
      const [, diagram, history] = files;
      const sent = messages.filter(({ content }) => !kinds[contents[content].kind].isRoutine);
      assert.equal(diagram.match(/<title[^>]*>[^<]* from (server|client) /g)?.length, sent.length);
      assert.equal(history.match(/<title/g)?.length, commands.length);
    },
  },
  {
    name: "both diagrams of a comparison zoom and scroll together",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const { page, lab } = reader;
      const lesson = "zab-and-raft";
      const { chapters, script } = await lab.play({ lesson });
      await reader.open(formatLink({ lesson, check: script.check }, chapters[1].end));
      const diagrams = page.locator(".space-time");
      /** Waits until both diagrams are at the same place, which is not `before`. */
      const place = async (before = "") => {
        const found = await page.waitForFunction((before) => {
          const [left, right] = [...document.querySelectorAll(".space-time")].map(
            ({ scrollLeft, scrollWidth }) => `${Math.round(scrollLeft)} of ${scrollWidth}`,
          );
          return left === right && left !== before && left;
        }, before);
        return String(await found.jsonValue());
      };
      const fitted = await place();
      await reader.button("Zoom in").first().click();
      const zoomed = await place(fitted);
      await diagrams.last().evaluate((element) => element.scrollBy(-100, 0));
      const scrolled = await place(zoomed);
      await reader.button("Fit").last().click();
      assert.equal(await place(scrolled), fitted);
      await reader.checkHighlights(chapters[1]);

      // The check of the highlights must be able to fail.
      for (let step = 0; step < 6; step++) await reader.button("Zoom in").first().click();
      await assert.rejects(reader.checkHighlights(chapters[1]));
    },
  },
  {
    name: "a sandbox shows the members' states and the znodes",
    async body(reader) {
      const { page } = reader;
      const commands = ["3000000 partition 1", "3000000 write B 2", "3100000 ephemeral B /alive"];
      await reader.open(formatLink({ run: { ...reader.sandbox("zab"), commands } }, 3_300_000));
      await reader.tab("State").click();
      const differing = page.getByRole("row").filter({ has: page.locator(".differs") });
      assert.deepEqual(await differing.getByRole("rowheader").allTextContents(), ["server 1"]);
      await reader.tab("Znodes").click();
      const texts = await page.locator(".znode.ephemeral span").allTextContents();
      assert.deepEqual(texts.slice(0, 4), ["/alive", "ephemeral", "version: 0", "owner: B"]);
      await reader.checkLayout();
      await reader.checkAccessibility();
    },
  },
  {
    name: "a reader who takes over keeps the chapter's table",
    async body(reader) {
      await reader.open(formatLink({ lesson: "paxos-two-phases" }));
      await reader.button("Take over").click();
      await reader.page.getByRole("tabpanel", { name: "State" }).waitFor();
    },
  },
  {
    name: "a lane names each outcome once, even at the end of a chapter",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const lesson = "3pc-textbook-partition";
      const { chapters, script } = await reader.lab.play({ lesson });
      await reader.open(formatLink({ lesson, check: script.check }, chapters[3].end));
      const outcomes = reader.page.locator(".space-time .label", { hasText: /^[✓✕] / });
      assert.deepEqual(await outcomes.allTextContents(), ["✕ aborted", "✕ aborted", "✓ committed"]);
    },
  },
  {
    name: "in a narrow window, no member covers the token, and no title is cut off",
    options: { viewport: { width: 683, height: 768 }, reducedMotion: "reduce" },
    async body(reader) {
      const { page } = reader;
      await reader.open(formatLink({ lesson: "totem-token" }));
      const token = await page.locator(".token rect").boundingBox();
      for (const part of await page.locator(".cluster .member :is(.body, text)").all()) {
        const own = await part.boundingBox();
        assert(token && own);
        const isBeside = own.x >= token.x + token.width || own.x + own.width <= token.x;
        const isAboveOrBelow = own.y >= token.y + token.height || own.y + own.height <= token.y;
        assert(isBeside || isAboveOrBelow, String(await part.textContent()));
      }
      await reader.open(formatLink({ lesson: "paxos-duel" }));
      const hidden = await page
        .locator(".bar h2")
        .evaluateAll((titles) => titles.filter((it) => it.scrollWidth > it.clientWidth).length);
      assert.equal(hidden, 0);
    },
  },
  {
    name: "each znode is drawn as a child of its parent",
    async body(reader) {
      const { chapters, script } = await reader.lab.play({ lesson: "znodes" });
      await reader.open(formatLink({ lesson: "znodes", check: script.check }, chapters[0].end));
      const edges = await reader.page
        .locator(".znodes li li")
        .evaluateAll((items) =>
          items.map((item) =>
            [item.parentElement?.parentElement, item]
              .map((each) => each?.querySelector("b")?.textContent)
              .join(" "),
          ),
        );
      assert.deepEqual(edges, ["/ /x", "/ /app", "/app /app/port"]);
      await reader.checkHighlights(chapters[0]);
    },
  },
  ...[undefined, PHONE].map(
    (viewport) =>
      /** @type {Test} */ ({
        name: `a partition is drawn as sides, a cut as links${viewport ? ", on a phone" : ""}`,
        options: { viewport },
        async body(reader) {
          /** @type {[string[], string[], number][]} */
          const cases = [
            [["partition 2,4"], ["135", "24"], 0],
            [["partition 2,4", "partition 5", "cut 1 3"], ["13", "24", "5"], 1],
            [["cut 1 2,3,4,5"], [], 4],
          ];
          for (const [faults, sides, links] of cases) {
            const commands = faults.map((fault) => `3000000 ${fault}`);
            const run = {
              ...reader.sandbox("raft"),
              systems: ["raft size=5"],
              commands,
              until: 3_200_000,
            };
            await reader.open(formatLink({ run }, run.until));
            assert.deepEqual((await reader.page.evaluate(membersOfSides)).sort(), sides);
            assert.equal(await reader.page.locator(".blocked").count(), links);
          }
        },
      }),
  ),
  {
    name: "a comparison and a sandbox fit windows of several sizes",
    options: { reducedMotion: "reduce" },
    async body(reader) {
      const commands = ["3000000 write A 1", "3500000 crash leader", "4000000 partition 1"];
      for (const systems of [["raft", "zab"], ["zab"]]) {
        const run = { ...reader.sandbox("zab"), systems, commands, until: 5_000_000 };
        await reader.open(formatLink({ run }, run.until));
        for (const viewport of [
          { width: 1400, height: 900 },
          { width: 1024, height: 768 },
          TABLET,
        ]) {
          await reader.page.setViewportSize(viewport);
          await reader.checkLayout();
        }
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

/** The ids of the members inside each side of a partition. It runs in the browser. */
function membersOfSides() {
  return [...document.querySelectorAll(".partition-side rect")].map((side) => {
    const { left, right, top, bottom } = side.getBoundingClientRect();
    const inside = [...document.querySelectorAll(".member .body")].filter((body) => {
      const own = body.getBoundingClientRect();
      return own.left >= left && own.right <= right && own.top >= top && own.bottom <= bottom;
    });
    return inside.map((body) => body.parentElement?.querySelector(".id")?.textContent).join("");
  });
}
