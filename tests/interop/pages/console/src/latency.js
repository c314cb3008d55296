// Measures how an open console changes the 99th percentile of a server's latency.
//
// The p99 of a shared machine drifts by far more than the effect that is to be measured. So short
// slices with and without the console alternate, and each is compared with its neighbor. Between
// its slices the console process is paused. Its timers still expire meanwhile, so it does up to
// twice as much work per slice as a console that runs all the time.
//
// Neither the browser nor the console normally runs on the server's processors. So the browser only
// records the calls that the open views make, and this script replays them. The script and the
// console are pinned to one processor, and the server and its load to another.

/** @import { Fixture, Process } from "./fixtures/processes.js" */
/** @import { Operator } from "./operator.js" */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { pid } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { quantile } from "../../src/script.js";
import { request } from "./fixtures/processes.js";

/** A multiple of the poll interval of every view. */
const RECORDING_MS = 10_000;
const SLICE_MS = 2000;
const WARM_UP_MS = 100;
/** The console resumes this long after the load starts, so that the warm-up hides none of its work. */
const RESUME_MS = 200;
/** A call that takes longer has made the server list its sessions. Other calls take a few ms. */
const LISTING_MS = 80;

/** @typedef {{ at: number, url: string, body: string }} Call */
/** @typedef {Record<string, number>} Percentiles The p99 of each kind of request, in µs. */
/** @typedef {{ closed: Percentiles, open: Percentiles, hasListing: boolean }} Pair */
/**
 * @typedef {object} Setup
 * @property {{ address: string, process: Process }} server
 * @property {Process} process The console.
 * @property {Call[]} calls
 * @property {string} rate Requests per second.
 * @property {number} count The number of pairs.
 */

/**
 * Records the calls that open tabs make.
 * @param {Operator[]} tabs
 */
export async function recordCalls(tabs) {
  /** @type {Call[]} */
  const calls = [];
  const began = performance.now();
  for (const { page } of tabs) {
    page.on("request", (sent) => {
      const [at, body] = [performance.now() - began, sent.postData()];
      if (body && at < RECORDING_MS) calls.push({ at, url: sent.url(), body });
    });
  }
  await sleep(RECORDING_MS);
  assert(calls.length >= tabs.length, `the views made only ${calls.length} calls`);
  return calls;
}

/**
 * Prints a table of the p99 with and without the console.
 * @param {Fixture} fixture
 * @param {Setup} setup
 */
export async function measureLatency(fixture, { server, process, calls, rate, count }) {
  const [serverCpu, consoleCpu] = allowedCpus();
  /** @type {(id: number | undefined, cpu: string) => Promise<string>} */
  const pin = (id, cpu) => fixture.run(["taskset", "--all-tasks", "-pc", cpu, `${id}`]);
  await pin(server.process.child.pid, serverCpu);
  await pin(process.child.pid, consoleCpu);
  await pin(pid, consoleCpu);
  const bench = ["taskset", "-c", serverCpu, fixture.quorate, "bench", "run"];
  const load = () => runLoad(fixture, [...bench, `--rate=${rate}`, server.address]);
  /** @type {Pair[]} */
  const pairs = [];
  process.child.kill("SIGSTOP");
  while (pairs.length < count) {
    // The order is random, so that no periodic activity of the machine favors one kind of slice.
    const before = Math.random() < 0.5 ? await load() : undefined;
    const loaded = load();
    await sleep(RESUME_MS);
    process.child.kill("SIGCONT");
    const durations = await replay(calls, (pairs.length * SLICE_MS) % RECORDING_MS);
    const open = await loaded;
    process.child.kill("SIGSTOP");
    const hasListing = durations.some((duration) => duration > LISTING_MS);
    pairs.push({ open, closed: before ?? (await load()), hasListing });
    console.error(`pair ${pairs.length}:`, JSON.stringify(pairs.at(-1)));
  }
  process.child.kill("SIGCONT");
  console.log(`\n${rate} requests per second, 90 % of them reads\n`);
  printTable(pairs);
}

/** @param {Pair[]} all */
function printTable(all) {
  console.log("| request | pairs | median p99, µs | with the console | change | 95 % interval |");
  console.log("|---|---|---|---|---|---|");
  const groups = { all, "with a listing": all.filter((pair) => pair.hasListing) };
  for (const [name, pairs] of Object.entries(groups).filter(([, pairs]) => pairs.length > 0)) {
    for (const kind of ["get", "set"]) {
      const p99s = [pairs.map(({ closed }) => closed[kind]), pairs.map(({ open }) => open[kind])];
      const medians = p99s.map((samples) => quantile(samples, 0.5).toFixed(0));
      const cells = [kind, `${name} (${pairs.length})`, ...medians, ...change(pairs, kind)];
      console.log(`| ${cells.join(" | ")} |`);
    }
  }
}

/** The first and the last processor that this process may use. */
function allowedCpus() {
  const status = readFileSync("/proc/self/status", "utf8");
  const numbers = status.match(/^Cpus_allowed_list:\s*(.*)$/m)?.[1].split(/[,-]/) ?? [];
  assert(numbers.length > 1, "the measurement needs two processors");
  return [numbers[0], numbers[numbers.length - 1]];
}

/**
 * Makes the calls of one slice of the recording. They are moved closer together, so that all of
 * them fall into the measurement. Returns the duration of each call, in ms.
 * @param {Call[]} calls
 * @param {number} from
 */
function replay(calls, from) {
  const due = calls.filter(({ at }) => from <= at && at < from + SLICE_MS);
  return Promise.all(
    due.map(async ({ at, url, body }) => {
      await sleep((at - from) * (1 - RESUME_MS / SLICE_MS));
      const began = performance.now();
      assert.equal(JSON.parse(await request("POST", url, body)).failure, undefined);
      return performance.now() - began;
    }),
  );
}

/**
 * @param {Fixture} fixture
 * @param {string[]} command
 * @returns {Promise<Percentiles>}
 */
async function runLoad(fixture, command) {
  const timing = [`--seconds=${SLICE_MS / 1000}`, `--warm-up=${WARM_UP_MS / 1000}`];
  const flags = ["--workload=mixed", ...timing, "--json=-"];
  /** @type {{ errors: object, latency: { name: string, p99_us: number }[] }} */
  const { errors, latency } = JSON.parse(await fixture.run([...command, ...flags]));
  assert.deepEqual(errors, {});
  return Object.fromEntries(latency.map(({ name, p99_us }) => [name, p99_us]));
}

/**
 * The median of the pairs' changes, and its confidence interval. A mean would mostly show the few
 * slices in which the machine stalled.
 * @param {Pair[]} pairs
 * @param {string} kind
 */
function change(pairs, kind) {
  const changes = pairs.map(({ closed, open }) => 100 * (open[kind] / closed[kind] - 1));
  // The rank of the true median has a binomial distribution. This is two standard deviations.
  const margin = Math.min(0.5, 1 / Math.sqrt(pairs.length));
  const [median, low, high] = [0.5, 0.5 - margin, 0.5 + margin]
    .map((share) => quantile(changes, share))
    .map((percent) => `${percent < 0 ? "" : "+"}${percent.toFixed(1)} %`);
  return [median, `${low} to ${high}`];
}
