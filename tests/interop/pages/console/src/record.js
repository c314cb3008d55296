// Kills the demo's leader, restarts it, and saves what the page shows meanwhile, in real time.

/** @import { Frame } from "./animated-png.js" */
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { launchChromium } from "../../src/chromium.js";
import { requireUsage } from "../../src/script.js";
import { encodeAnimation } from "./animated-png.js";
import { act, seesProcess } from "./demo-page.js";
import { startDemo } from "./fixtures/console.js";
import { Fixture } from "./fixtures/processes.js";
import { Operator } from "./operator.js";

/** The window ends below the chart. */
const WINDOW = { width: 1080, height: 756 };
const FRAME_MS = 125;
/** The time in which the chart fills. */
const WARM_UP_MS = 30_000;
const SCENE_MS = 3500;

const [binary, file] = process.argv.slice(2);
requireUsage(file, "console/record QUORATE FILE");

const { url } = await startDemo(new Fixture(binary), "zab");
await sleep(WARM_UP_MS);
const browser = await launchChromium();
const operator = await Operator.start(browser, url);
const { page } = operator;
await page.setViewportSize(WINDOW);
await page.emulateMedia({ reducedMotion: "no-preference" });
await operator.open("");
const leader = await seesProcess(operator, /: Leader$/);

/** @type {Frame[]} */
const frames = [];
const session = await page.context().newCDPSession(page);
session.on("Page.screencastFrame", async ({ data, metadata, sessionId }) => {
  const at = 1000 * (metadata.timestamp ?? 0);
  const isDue = at - (frames.at(-1)?.at ?? 0) >= FRAME_MS;
  if (isDue) frames.push({ at, png: Buffer.from(data, "base64") });
  await session.send("Page.screencastFrameAck", { sessionId }).catch(() => {}); // it may have ended
});
await session.send("Page.startScreencast", { format: "png" });
await sleep(SCENE_MS);
await act(operator, "Kill", leader);
await seesProcess(operator, /: Leader$/);
await sleep(SCENE_MS);
await act(operator, "Restart", leader);
await seesProcess(operator, new RegExp(`^${leader}: Follower`));
await sleep(SCENE_MS);
await browser.close();

const animation = encodeAnimation(frames);
writeFileSync(file, animation);
console.log(`${file}: ${frames.length} frames, ${animation.length} bytes`);
for (const problem of operator.problems) console.error(problem);
process.exit(operator.problems.length > 0 ? 1 : 0);
