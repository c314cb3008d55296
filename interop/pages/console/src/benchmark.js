// Measures the console on a server with one large parent and many sessions.
//
// The browser, the console, the server and the load share this machine, so the change of the latency
// includes their competition for processors. An operator's browser runs elsewhere, so it has the
// lowest priority while the latency is measured.

import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { launchChromium } from "../../src/chromium.js";
import { quantile, requireUsage } from "../../src/script.js";
import { startAgents } from "./fixtures/agents.js";
import { childName } from "./fixtures/client.js";
import { startConsole } from "./fixtures/console.js";
import { ALL_WORDS, Ensemble } from "./fixtures/ensemble.js";
import { eventually, Fixture } from "./fixtures/processes.js";
import { startTransactions } from "./fixtures/transactions.js";
import { Operator } from "./operator.js";

const SESSIONS_AT_ONCE = 50;
const CONTENDERS_PER_LOCK = 10;

/**
 * A view has opened when it has a row in the table.
 * @typedef {{ name: string, route: string, table: string }} View
 */

const { values, positionals } = parseArgs({
  options: {
    znodes: { type: "string", default: "1000000" },
    sessions: { type: "string", default: "10000" },
    rate: { type: "string", default: "5000" },
    seconds: { type: "string", default: "30" },
    rounds: { type: "string", default: "7" },
    openings: { type: "string", default: "5" },
  },
  allowPositionals: true,
});
requireUsage(
  positionals.length === 1 && Object.values(values).every((value) => /^[1-9]\d*$/.test(value)),
  "console/benchmark QUORATE [--znodes N] [--sessions N] [--rate N] [--seconds N] [--rounds N] " +
    "[--openings N]",
);
const [znodes, sessions, rounds] = [values.znodes, values.sessions, values.rounds].map(Number);

const fixture = new Fixture(positionals[0]);
// A snapshot would raise the latency of whichever measurement it falls into.
const ensemble = await Ensemble.start(fixture, {
  settings: [ALL_WORDS, "snapCount=2000000000", "snapSizeLimitInKb=-1"],
});
const client = await ensemble.connect();
await client.createChildren("/large", znodes);
await openSessions();

/** @type {Record<string, View>} */
const views = {
  ensemble: { name: "ensemble", route: "ensemble", table: "Members" },
  root: { name: "tree, root", route: "tree", table: "Children" },
  parent: { name: "tree, large parent", route: "tree/large", table: "Children" },
  child: {
    name: "tree, its last child",
    route: `tree/large/${childName(znodes - 1)}`,
    table: "ACL",
  },
  sessions: { name: "sessions", route: "sessions", table: "Sessions" },
  session: { name: "one session", route: `sessions/0x${client.id}`, table: "Watches" },
  locks: { name: "locks", route: "locks", table: "Locks" },
  lock: { name: "one lock", route: "locks/locks/0", table: "Contenders" },
  registry: { name: "registry", route: "registry", table: "Services" },
  transactions: { name: "transactions", route: "transactions", table: "Stuck steps" },
};

const browser = await launchChromium();
console.log(`${znodes} children of one parent, ${sessions} sessions, ${rounds} rounds\n`);
await measureOpening(Object.values(views));
await measureLatency([views.ensemble, views.parent, views.sessions]);
await assertSessionsLive();
await browser.close();
process.exit();

/** Each session queues for a lock, so that it has an ephemeral znode and the lock view has rows. */
async function openSessions() {
  await client.watch("/large", "getData");
  await client.create("/locks");
  for (let lock = 0; lock < sessions / CONTENDERS_PER_LOCK; lock++)
    await client.create(`/locks/${lock}`);
  let opened = 0;
  const openMore = async () => {
    while (opened < sessions) {
      const lock = Math.floor(opened++ / CONTENDERS_PER_LOCK);
      const session = await ensemble.connect();
      await session.create(`/locks/${lock}/lock-`, "", { mode: "EPHEMERAL_SEQUENTIAL" });
    }
  };
  await Promise.all(Array.from({ length: SESSIONS_AT_ONCE }, openMore));
}

/** Sessions that expire during the run would make the results too good. */
async function assertSessionsLive() {
  const count = (await ensemble.servers[0].ask("mntr")).match(/^zk_ephemerals_count\t(\d+)$/m)?.[1];
  assert(Number(count) >= sessions, `only ${count} ephemeral znodes remain`);
}

/**
 * Starts a new console and a new tab, so that neither has anything cached, and opens a view.
 * `time` runs from the start of the navigation to the end of the first frame with the view's data.
 * @param {View} view
 * @param {string[]} flags
 */
async function open({ route, table }, ...flags) {
  const { url, process } = await startConsole(fixture, `--server=${ensemble.hosts}`, ...flags);
  const operator = await Operator.start(browser, url);
  await operator.page.addInitScript((row) => {
    const look = () => {
      if (!document.querySelector(row)) return requestAnimationFrame(look);
      return setTimeout(() => Object.assign(window, { drawnAt: performance.now() }));
    };
    look();
  }, `table[aria-label="${table}"] tbody tr`);
  await operator.open(route);
  const time = Number(
    await (
      await operator.page.waitForFunction(() => Reflect.get(window, "drawnAt"), null, {
        polling: 250,
      })
    ).jsonValue(),
  );
  const close = async () => {
    assert.deepEqual(await operator.page.getByRole("alert").allTextContents(), []);
    assert.deepEqual(operator.problems, []);
    await operator.close();
    await process.kill("SIGTERM");
  };
  return { time, close };
}

/** @param {View[]} views */
async function measureOpening(views) {
  // These processes are stopped before the latency is measured.
  const others = new Fixture(fixture.quorate);
  const { urls } = await startAgents(others, ensemble);
  const tx = await startTransactions(others, ensemble);
  await tx.stickStep("stock");
  console.log("| view | median time to open, ms | minimum | maximum |\n|---|---|---|---|");
  for (const view of views) {
    const times = [];
    for (let round = 0; round < Number(values.openings); round++) {
      const { time, close } = await open(view, `--agent=${urls[0]}`, `--tx=${tx.url}`);
      times.push(time);
      await close();
    }
    console.log(`| ${[view.name, ...spread(times)].join(" | ")} |`);
  }
  others.close();
}

/**
 * Two arms have no console. Their difference shows how much of a change is noise.
 * @param {View[]} views
 */
async function measureLatency(views) {
  const arms = [undefined, ...views, undefined].map((view) => ({
    view,
    results: /** @type {Record<string, number>[]} */ ([]),
  }));
  for (let round = 0; round < rounds; round++) {
    // The order rotates, so that a drift of the machine affects all arms alike.
    for (const at of arms.keys()) {
      const { view, results } = arms[(at + round) % arms.length];
      const opened = view && (await open(view));
      await lowerBrowserPriority();
      results.push(await runLoad());
      console.error(`round ${round + 1}, ${view?.name ?? "no console"}:`, results.at(-1));
      await opened?.close();
    }
  }
  console.log(
    `\n${values.rate} requests per second, 90 % of them reads, for ${values.seconds} s\n`,
  );
  console.log(
    "| request | open view | median p99, µs | minimum | maximum | change of the median |",
  );
  console.log("|---|---|---|---|---|---|");
  for (const request of ["get", "set"]) {
    const samples = arms.map(({ results }) => results.map((result) => result[request]));
    for (const [at, { view }] of arms.entries()) {
      const change = 100 * (quantile(samples[at], 0.5) / quantile(samples[0], 0.5) - 1);
      const shown = at === 0 ? "" : `${change < 0 ? "" : "+"}${change.toFixed(1)} %`;
      console.log(
        `| ${[request, view?.name ?? "no console", ...spread(samples[at]), shown].join(" | ")} |`,
      );
    }
  }
}

async function lowerBrowserPriority() {
  const session = await browser.newBrowserCDPSession();
  for (const { id, type } of (await session.send("SystemInfo.getProcessInfo")).processInfo) {
    // Each thread has its own priority. The call fails if a thread exits meanwhile.
    const lower = () => fixture.run(["chrt", "--all-tasks", "--idle", "--pid", "0", `${id}`]);
    await eventually(async () => existsSync(`/proc/${id}`) && (await lower()));
    // Linux first divides the processors among sessions, and the browser has a session of its own.
    const group = `/proc/${id}/autogroup`;
    if (type === "browser" && existsSync(group)) writeFileSync(group, "19");
  }
  await session.detach();
}

/** Returns the 99th percentile of each kind of request, in microseconds. */
async function runLoad() {
  const flags = [
    "--workload=mixed",
    `--rate=${values.rate}`,
    `--seconds=${values.seconds}`,
    "--json=-",
  ];
  /** @type {{ errors: object, latency: { name: string, p99_us: number }[] }} */
  const { errors, latency } = JSON.parse(
    await fixture.run([fixture.quorate, "bench", "run", ...flags, ensemble.hosts]),
  );
  assert.deepEqual(errors, {});
  return Object.fromEntries(latency.map(({ name, p99_us }) => [name, p99_us]));
}

/**
 * The median, the minimum and the maximum.
 * @param {number[]} samples
 */
function spread(samples) {
  return [0.5, 0, 1].map((share) => quantile(samples, share).toFixed(0));
}
