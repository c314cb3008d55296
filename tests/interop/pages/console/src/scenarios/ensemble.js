// Three servers lose their leader, then their quorum, and recover.

/** @import { Scenario } from "../browser.js" */
/** @import { Server } from "../fixtures/ensemble.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { digestOf } from "../fixtures/client.js";
import { startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { ALICE } from "../fixtures/samples.js";

/** @type {Scenario} */
export async function ensemble(fixture, visit) {
  // The view must be complete without a whitelist.
  const ensemble = await Ensemble.start(fixture, { size: 3, settings: [] });
  const client = await ensemble.connect();
  await client.create("/secrets", "swordfish", { owner: digestOf(ALICE) });
  client.close();
  const operator = await visit((await startConsole(fixture, `--server=${ensemble.hosts}`)).url);
  await operator.open("");

  await showsHealthyMembers(operator, ensemble, /^Quorate \d/);
  await operator.sees(operator.card("Last minutes"), "Requests per second");
  await operator.audit();

  const election = await showsLeaderKill(operator, ensemble);
  assert.match(election.Cause, /leader/);
  assert.match(election["Unavailable for"], /\d m?s$/);
  await operator.audit();

  await explainsLostQuorum(operator, ensemble);
  await logsInWithoutQuorum(operator);

  for (const server of ensemble.servers) if (!server.process.isRunning) server.restart();
  await operator.sees(operator.card("Value"), "swordfish");
  await operator.view("Ensemble");
  await showsHealthyMembers(operator, ensemble, /^Quorate \d/);
}

/** @param {Server} server */
const memberOf = ({ id, address }) => `Member ${id} ${address}`;

/**
 * @param {Operator} operator
 * @param {Ensemble} ensemble
 * @param {RegExp} version
 */
export async function showsHealthyMembers(operator, ensemble, version) {
  const { leader } = await ensemble.roles();
  // ZooKeeper's followers do not test the link between them.
  const testsLinks = version.test("Quorate 1");
  const advice = testsLinks ? "You can restart any one member now" : "Safe to restart now";
  await operator.sees("status", new RegExp(`^Healthy: 3 of 3 voters.*${advice}`));
  for (const server of ensemble.servers) {
    await operator.seesRow("Members", {
      Member: memberOf(server),
      Role: server === leader ? "Leader" : "Follower",
      Version: version,
      Zxid: /^0x/,
      Lag: "0",
      Connections: /^\d+$/,
      Disk: /^\d/,
      "Restart now?": testsLinks || server !== leader ? /^Yes / : /^Unknown /,
    });
  }
}

/**
 * Kills the leader, and returns the row of the election that follows.
 * @param {Operator} operator
 * @param {Ensemble} ensemble
 */
export async function showsLeaderKill(operator, ensemble) {
  const { leader: killed } = await ensemble.roles();
  await killed.process.kill();
  const { leader, followers } = await ensemble.roles();
  await operator.sees("status", /^Degraded: 2 of 3 voters/);
  await operator.seesRow("Members", {
    Member: memberOf(killed),
    Role: /^Unreachable Stale: last seen/,
  });
  await operator.seesRow("Members", { Member: memberOf(leader), Role: "Leader" });
  for (const server of [leader, ...followers])
    await operator.seesRow("Members", {
      Member: memberOf(server),
      "Restart now?": /^No .*not a quorum/,
    });
  return operator.seesRow("Recent elections", { "New leader": `Member ${leader.id}` });
}

/**
 * @param {Operator} operator
 * @param {Ensemble} ensemble
 */
async function explainsLostQuorum(operator, ensemble) {
  const {
    leader,
    followers: [survivor],
  } = await ensemble.roles();
  await leader.process.kill();
  await operator.sees("status", /^No quorum: 1 of 3 members respond/);
  await operator.seesRow("Members", {
    Member: memberOf(survivor),
    Role: /^Not serving/,
    "Restart now?": /^No /,
  });
  const problems = operator.main.getByRole("list", { name: "Problems" }).getByRole("listitem");
  const missing = ensemble.servers.filter((server) => server !== survivor).map(({ id }) => id);
  await operator.sees(
    problems,
    new RegExp(`Member ${survivor.id} has no quorum.*voters ${missing.join(".*")}`),
  );
  for (const id of missing) await operator.sees(problems, `Member ${id} does not respond`);
  await operator.audit();
}

/**
 * Leaves a znode open that only the new login may read.
 * @param {Operator} operator
 */
async function logsInWithoutQuorum(operator) {
  await operator.page.reload();
  await operator.enterLogin("Digest", ALICE);
  await operator.confirm("Log in");
  await operator.sees(operator.page.getByRole("banner"), "digest:alice");
  await operator.sees("status", /^No quorum/);
  await operator.open("tree/secrets");
  await operator.sees("alert", "no session with the ensemble");
}
