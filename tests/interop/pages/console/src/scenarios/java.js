// An ensemble of three ZooKeeper servers.

/** @import { Scenario } from "../browser.js" */
import assert from "node:assert/strict";
import { startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { becomes } from "../fixtures/processes.js";
import { createZnodes, startContenders, startWorker } from "../fixtures/samples.js";
import { showsHealthyMembers, showsLeaderKill } from "./ensemble.js";
import { showsLocks, showsSession } from "./sessions.js";
import {
  exportsAndImports,
  pagesAndFilters,
  previewsRefusal,
  searches,
  showsLargestSubtrees,
  tellsNullFromEmpty,
} from "./tree.js";

/** @type {Scenario} */
export async function java(fixture, visit) {
  const ensemble = await Ensemble.start(fixture, { size: 3, isJava: true });
  const client = await ensemble.connect();
  await createZnodes(client);
  const worker = await startWorker(ensemble);
  const holder = await startContenders(ensemble, client);
  const { url } = await startConsole(fixture, `--server=${ensemble.hosts}`, "--allow-writes");
  const operator = await visit(url);

  await operator.open("");
  await showsHealthyMembers(operator, ensemble, /^ZooKeeper 3\./);
  await operator.audit();

  await pagesAndFilters(operator);
  await searches(operator);
  await showsLargestSubtrees(operator);
  await operator.open("tree/app/features/search");
  await operator.editValue("on");
  await operator.confirm("Save");
  await becomes(() => client.text("/app/features/search"), "on");
  await exportsAndImports(operator, client);
  await previewsRefusal(operator, client);
  await tellsNullFromEmpty(operator, client);

  await showsSession(operator, worker, ["/app/config"]);
  await operator.sees(operator.main, "does not report watches on children");
  await showsLocks(operator, holder);

  await operator.view("Ensemble");
  const { leader } = await ensemble.roles();
  const election = await showsLeaderKill(operator, ensemble);
  assert.equal(election.Cause, `Leader ${leader.id} stopped responding`);
  await operator.open("tree/app/motd");
  await operator.sees(operator.card("Value"), "Welcome");
}
