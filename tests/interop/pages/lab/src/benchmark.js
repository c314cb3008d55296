// Measures the page in Chromium without a GPU. A latency runs from the key press to the end of the
// next frame, so it includes up to 17 ms of waiting for that frame.

/** @import { Lab } from "./harness.js" */
import assert from "node:assert/strict";
import { quantile, requireUsage } from "../../src/script.js";
import { withLab } from "./harness.js";
import { formatLink, Reader } from "./reader.js";

const EVENTS_MIN = 100_000;

const [binary, ...rest] = process.argv.slice(2);
requireUsage(binary && rest.length === 0, "lab/benchmark QUORATE");

/**
 * @param {string} name
 * @param {number[]} samples In milliseconds.
 */
function report(name, samples) {
  const quantiles = [0.5, 0.95, 1].map((share) => quantile(samples, share).toFixed(0));
  console.log(`| ${[name, samples.length, ...quantiles].join(" | ")} |`);
}

/**
 * The time from the start of the navigation to the first frame of the cluster, with an empty cache.
 * @param {Lab} lab
 * @param {string} fragment
 */
async function timeToOpen(lab, fragment) {
  const reader = await Reader.start(lab);
  await reader.page.addInitScript(() => {
    const drawn = new Promise((resolve) => {
      const look = () =>
        document.querySelector(".member")
          ? resolve(performance.now())
          : requestAnimationFrame(look);
      look();
    });
    Object.assign(window, { drawn });
  });
  await reader.open(fragment);
  const time = Number(await reader.page.evaluate("drawn"));
  await reader.page.context().close();
  return time;
}

/**
 * @param {Reader} reader
 * @param {string[]} keys
 */
function latencies({ page }, keys) {
  return page.evaluate(async (keys) => {
    const samples = [];
    for (const key of keys) {
      const start = performance.now();
      dispatchEvent(new KeyboardEvent("keydown", { key }));
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
      samples.push(performance.now() - start);
    }
    return samples;
  }, keys);
}

/**
 * The intervals between frames, while an element scrolls by `pixels` in each.
 * @param {Reader} reader
 * @param {string} selector
 * @param {number} pixels
 */
function frameTimes({ page }, selector, pixels) {
  return page.locator(selector).evaluate(async (element, pixels) => {
    const samples = [];
    let before = await new Promise(requestAnimationFrame);
    while (samples.length < 240) {
      element.scrollBy(pixels, pixels);
      const now = await new Promise(requestAnimationFrame);
      samples.push(now - before);
      before = now;
    }
    return samples;
  }, pixels);
}

const repeat = (/** @type {string[]} */ keys, /** @type {number} */ times) =>
  Array(times).fill(keys).flat();

/** @param {Lab} lab */
async function measureLessons(lab) {
  const starts = [];
  for (let round = 0; round < 5; round++) starts.push(await timeToOpen(lab, ""));
  report("first lesson running", starts);

  const reader = await Reader.start(lab);
  const [steps, jumps] = [[], []].map(() => /** @type {number[]} */ ([]));
  for (const { id } of lab.catalog.lessons) {
    await reader.open(formatLink({ lesson: id }));
    steps.push(...(await latencies(reader, repeat(["ArrowRight"], 15))));
    jumps.push(...(await latencies(reader, repeat(["End", "Home"], 3))));
  }
  report("step, all lessons", steps);
  report("jump, all lessons", jumps);
  assert.deepEqual(reader.problems, []);
  await reader.page.context().close();
}

/** @param {Lab} lab */
async function measureLongRun(lab) {
  const reader = await Reader.start(lab);
  const until = Math.min(lab.catalog.untilMax, 130_000_000);
  const run = { ...reader.sandbox("gossip"), systems: ["gossip size=200"], until };
  const [{ messages, notes, end }] = (await lab.play({ run })).recordings;
  const events =
    messages.length + messages.filter(({ ended }) => ended !== null).length + notes.length;
  assert(events >= EVENTS_MIN, `the run has only ${events} events`);
  const link = formatLink({ run }, end >> 1);
  report(`open a run of ${events} events (${messages.length} messages)`, [
    await timeToOpen(lab, link),
  ]);

  await reader.open(link);
  await reader.tab("Events").click();
  report("show its heartbeats", await latencies(reader, ["h"]));
  report("frame while scrolling its diagram", await frameTimes(reader, ".space-time", 30));
  report("frame while scrolling its events", await frameTimes(reader, ".virtual-list", 60));
  report("step in it", await latencies(reader, repeat(["ArrowRight"], 50)));
  await reader.press("k");
  report("frame while playing it", await frameTimes(reader, "main", 0));
  report("jump in it", await latencies(reader, repeat(["End", "Home"], 10)));
  assert.deepEqual(reader.problems, []);
}

await withLab(binary, async (lab) => {
  console.log("| measurement | samples | median, ms | 95th percentile, ms | maximum, ms |");
  console.log("|---|---|---|---|---|");
  await measureLessons(lab);
  await measureLongRun(lab);
});
