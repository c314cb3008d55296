// Measures the console on a server with one large parent and many sessions.

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { launchChromium } from "../../src/chromium.js";
import { quantile, requireUsage } from "../../src/script.js";
import { startAgents } from "./fixtures/agents.js";
import { childName } from "./fixtures/client.js";
import { startConsole } from "./fixtures/console.js";
import { ALL_WORDS, Ensemble } from "./fixtures/ensemble.js";
import { Fixture } from "./fixtures/processes.js";
import { startTransactions } from "./fixtures/transactions.js";
import { measureLatency, recordCalls } from "./latency.js";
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
    pairs: { type: "string", default: "100" },
    openings: { type: "string", default: "5" },
  },
  allowPositionals: true,
});
requireUsage(
  positionals.length === 1 && Object.values(values).every((value) => /^[1-9]\d*$/.test(value)),
  "console/benchmark QUORATE [--znodes N] [--sessions N] [--rate N] [--pairs N] [--openings N]",
);
const [znodes, sessions, pairs] = [values.znodes, values.sessions, values.pairs].map(Number);

const fixture = new Fixture(positionals[0]);
// A snapshot, or a burst of pings from the sessions, would raise the latency of whichever slice it
// falls into.
const ensemble = await Ensemble.start(fixture, {
  settings: [
    ALL_WORDS,
    "snapCount=2000000000",
    "snapSizeLimitInKb=-1",
    "minSessionTimeout=36000000",
    "maxSessionTimeout=36000000",
  ],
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
console.log(`${znodes} children of one parent, ${sessions} sessions\n`);
await measureOpening(Object.values(views));
await measureOpenViews([views.ensemble, views.parent, views.sessions]);
await assertSessionsConnected();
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

/**
 * Lost sessions or connections would make the results too good. A session outlives its connection
 * by ten hours here, so its ephemeral znode does not show that it is still connected.
 */
async function assertSessionsConnected() {
  const metrics = await ensemble.servers[0].ask("mntr");
  // The server also counts `client`, and the connection that asks for the metrics.
  const minimums = { num_alive_connections: sessions + 2, ephemerals_count: sessions };
  for (const [name, minimum] of Object.entries(minimums)) {
    const count = metrics.match(new RegExp(`^zk_${name}\\t(\\d+)$`, "m"))?.[1];
    assert(Number(count) >= minimum, `zk_${name} is ${count}, expected at least ${minimum}`);
  }
}

/** @param {Operator} tab */
async function assertNoErrors(tab) {
  assert.deepEqual(await tab.page.getByRole("alert").allTextContents(), []);
  assert.deepEqual(tab.problems, []);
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
    await assertNoErrors(operator);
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
 * Measures the server's latency while one console has all these views open, each in its own tab.
 * @param {View[]} views
 */
async function measureOpenViews(views) {
  const { url, process } = await startConsole(fixture, `--server=${ensemble.hosts}`);
  const tabs = [];
  for (const { route } of views) {
    const tab = await Operator.start(browser, url);
    await tab.open(route);
    await tab.hasLoaded();
    tabs.push(tab);
  }
  const calls = await recordCalls(tabs);
  for (const tab of tabs) await assertNoErrors(tab);
  await browser.close();
  const [server] = ensemble.servers;
  await measureLatency(fixture, { server, process, calls, rate: values.rate, count: pairs });
  // The console's own connections must not make up for lost ones in the final count.
  await process.kill("SIGTERM");
}

/**
 * The median, the minimum and the maximum.
 * @param {number[]} samples
 */
function spread(samples) {
  return [0.5, 0, 1].map((share) => quantile(samples, share).toFixed(0));
}
