// Saves the manual's picture of each lesson: the panels at the end of one chapter.

/** @import { Chapter } from "../../../../../crates/simulation/lab/pages/types.js" */
import { writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { requireUsage } from "../../src/script.js";
import { withLab } from "./harness.js";
import { toPalettePng } from "./palette-png.js";
import { formatLink, Reader } from "./reader.js";

const DIRECTORY = new URL("../../../../../docs/laboratory/lessons/", import.meta.url);
const VIEWPORT = { width: 1280, height: 760 };
/** The height of a diagram or a cluster in pixels, without and with other panels below it. */
const DRAWING_HEIGHTS = { alone: 430, shared: 310 };

/**
 * The chapter that shows a lesson's point, if that is not the last one. Chapters count from 1.
 * @type {Record<string, number>}
 */
const CHAPTERS = {
  "why-three-servers": 3,
  "zab-write": 4,
  "zab-election": 2,
  "zab-leader-dies-after-commit": 2,
  "zab-observers": 1,
  "raft-election": 4,
  "raft-replication": 2,
  "raft-split-vote": 3,
  "raft-stale-leader": 1,
  "raft-figure-8": 3,
  "paxos-two-phases": 2,
  "paxos-duel": 2,
  "multi-paxos": 1,
  "totem-token": 1,
  "totem-four-states": 3,
  "totem-merge": 1,
  "zab-and-raft": 1,
  "leader-or-ring": 2,
  "paused-leader": 2,
  clocks: 2,
  membership: 2,
  "stale-read": 2,
  "session-guarantees": 2,
  "eventual-consistency": 2,
  "2pc-blocks": 3,
  "zab-and-2pc": 2,
  "replicated-commit": 3,
  "transactional-message": 3,
  znodes: 3,
  acls: 3,
  sessions: 3,
  "three-outcomes": 2,
  locks: 1,
  "gossip-spreads": 2,
  "gossip-detects": 2,
  cap: 3,
  "version-vectors": 2,
};

const [binary, ...wanted] = process.argv.slice(2);
requireUsage(binary, "lab/pictures QUORATE [ID...]");

await withLab(binary, async (lab) => {
  const reader = await Reader.start(lab, {
    viewport: VIEWPORT,
    colorScheme: "light",
    reducedMotion: "reduce",
  });
  const lessons = wanted.length > 0 ? wanted : lab.catalog.lessons.map(({ id }) => id);
  for (const lesson of lessons) {
    const { chapters, script } = await lab.play({ lesson });
    const chapter = chapters[(CHAPTERS[lesson] ?? chapters.length) - 1];
    await reader.open(formatLink({ lesson, check: script.check }, chapter.end));
    const path = fileURLToPath(new URL(`${lesson}.png`, DIRECTORY));
    await writeFile(path, toPalettePng(await photograph(reader, chapter)));
    console.log(path);
  }
  for (const problem of reader.problems) console.error(problem);
  process.exitCode = reader.problems.length > 0 ? 1 : 0;
});

/**
 * @param {Reader} reader
 * @param {Chapter} chapter
 */
async function photograph(reader, chapter) {
  const views = reader.page.locator(".views");
  const { alone, shared } = DRAWING_HEIGHTS;
  await views.evaluate(shrinkToContent, chapter.panels.length === 1 ? alone : shared);
  await reader.checkHighlights(chapter);
  // The reader of a picture has not seen the earlier chapters, so they must not be faint.
  await views.locator(".earlier").evaluateAll((all) => {
    for (const each of all) each.classList.remove("earlier");
  });
  return views.screenshot();
}

/**
 * Removes the buttons and the empty space. It runs in the browser.
 * @param {HTMLElement} views
 * @param {number} drawingHeight
 */
function shrinkToContent(views, drawingHeight) {
  views.style.flex = "none";
  for (const tools of views.querySelectorAll(".tools")) tools.replaceChildren();
  for (const row of views.querySelectorAll(".panel-row:has(.shows-diagram, .shows-cluster)")) {
    if (row instanceof HTMLElement) row.style.flex = `0 0 ${drawingHeight}px`;
  }
}
