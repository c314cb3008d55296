// Sessions with their ephemeral znodes and watches, and the holders and waiters of locks.

/** @import { Scenario, Visit } from "../browser.js" */
/** @import { Client } from "../fixtures/client.js" */
/** @import { Fixture, Process } from "../fixtures/processes.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { becomes } from "../fixtures/processes.js";
import {
  createProviders,
  createZnodes,
  MARKUP,
  PROVIDERS,
  startContenders,
  startWorker,
} from "../fixtures/samples.js";

const AGO = /^\d+ (s|min) ago$/;

/** @type {Scenario} */
export async function sessions(fixture, visit) {
  const ensemble = await Ensemble.start(fixture);
  const client = await ensemble.connect();
  await createZnodes(client);
  const worker = await startWorker(ensemble);
  const holder = await startContenders(ensemble, client);
  await createProviders(client);
  const operator = await visit((await startConsole(fixture, `--server=${ensemble.hosts}`)).url);
  await operator.open("");

  await showsSession(operator, worker, ["/app/config", "/app/features"]);
  await operator.seesRow("Watches", { Path: "/app/config", Kind: "data" });
  await operator.seesRow("Watches", { Path: "/app/features", Kind: "children" });
  await operator.link("/workers/worker-1").click();
  await operator.link(`0x${worker.id}`, operator.card("Stat")).waitFor();
  worker.close();
  await operator.sees("alert", "This znode was deleted");

  await showsLocks(operator, holder);
  await showsOnlyWhatNamesTell(operator, client);
  await explainsDefaultWhitelist(fixture, visit);
}

/**
 * Leaves the worker's session open.
 * @param {Operator} operator
 * @param {Client} worker
 * @param {string[]} watched
 */
export async function showsSession(operator, worker, watched) {
  const id = `0x${worker.id}`;
  await operator.view("Sessions");
  await operator.seesRow("Sessions", {
    Session: id,
    Client: /^127\.0\.0\.1:\d+$/,
    Connected: AGO,
    Timeout: "40 s",
    Ephemerals: "3",
  });
  await operator.audit();
  await operator.field("Filter sessions").fill(id);
  await operator.seesColumn("Sessions", "Session", [id]);
  await operator.link(id).click();
  const paths = async (/** @type {string} */ table) =>
    (await operator.column(table, "Path")).sort();
  await becomes(
    () => paths("Ephemeral znodes"),
    [MARKUP, "worker-1", "worker-2"].map((name) => `/workers/${name}`),
  );
  await becomes(() => paths("Watches"), watched);
  await operator.audit();
}

/**
 * @param {Operator} operator
 * @param {Process} holder The holder of /locks/backup, which is stopped.
 */
export async function showsLocks(operator, holder) {
  await operator.view("Locks");
  await operator.seesRow("Locks", {
    Path: "/locks/backup",
    Holders: / backup-1$/,
    "Holder joined": AGO,
    Waiters: "2",
    "First waiter joined": AGO,
  });
  await operator.seesRow("Locks", {
    Path: "/locks/schema",
    Kind: "Read-write lock",
    Holders: /reader-1.*reader-2/,
    Waiters: "0",
  });
  await operator.seesRow("Locks", {
    Path: "/elections/scheduler",
    Kind: "Election",
    Holders: / scheduler-1$/,
    Waiters: "1",
  });
  await operator.audit();

  await operator.link("/locks/backup").click();
  await operator.seesColumn("Contenders", "Label", ["backup-1", "backup-2", MARKUP]);
  await operator.seesColumn("Contenders", "State", ["Holder", "Waiting", "Waiting"]);
  await holder.kill("SIGTERM");
  await operator.audit();
  await operator.seesRow("Contenders", { State: "Holder", Label: "backup-2", Joined: AGO });
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function showsOnlyWhatNamesTell(operator, client) {
  await operator.view("Locks");
  await becomes(
    async () => (await operator.column("Locks", "Path")).sort(),
    ["/elections/scheduler", "/locks/backup", "/locks/schema"],
  );
  await operator.open(`locks${PROVIDERS}`);
  await operator.sees(operator.card("Queue"), "No child of this znode is named like a contender");

  await client.create("/mixed");
  for (const prefix of ["_c_a-lock-", "b__lock__", "_c_c-lock-"])
    await client.create(`/mixed/${prefix}`, "", { mode: "EPHEMERAL_SEQUENTIAL" });
  await operator.open("locks/mixed");
  await operator.seesColumn("Contenders", "State", ["Holder", "Uncertain", "Waiting"]);
  await operator.sees(operator.card("Queue"), "1 holder, 1 waiter, 1 uncertain");
  await operator.audit();
}

/**
 * @param {Fixture} fixture
 * @param {Visit} visit
 */
async function explainsDefaultWhitelist(fixture, visit) {
  const ensemble = await Ensemble.start(fixture, { settings: [] });
  await ensemble.contend(await ensemble.connect(), "lock", "/locks/backup", "backup-1");
  const operator = await visit((await startConsole(fixture, `--server=${ensemble.hosts}`)).url);
  await operator.open("sessions");
  await operator.sees(operator.main, "add cons to 4lw.commands.whitelist");
  await operator.sees(operator.main, "The sessions are unknown");
  assert.equal(await operator.main.getByText("0 sessions").count(), 0);
  await operator.audit();
  await operator.view("Locks");
  await operator.heading("Locks").waitFor();
  await operator.sees(operator.main, "add dump to 4lw.commands.whitelist");
  // A lock whose path is known needs no four-letter word.
  await operator.field("Path of a lock").fill("/locks/backup");
  await operator.button("Open").click();
  await operator.seesRow("Contenders", { State: "Holder", Label: "backup-1" });
}
