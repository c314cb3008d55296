// Stuck steps, and prepared branches in PostgreSQL that block statements.

/** @import { Scenario } from "../browser.js" */
/** @import { Client } from "../fixtures/client.js" */
/** @import { Postgres } from "../fixtures/postgres.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { startPostgres } from "../fixtures/postgres.js";
import { becomes, getJson, request } from "../fixtures/processes.js";
import { MARKUP } from "../fixtures/samples.js";
import { prepareBranch, startTransactions } from "../fixtures/transactions.js";

/** @type {Scenario} */
export async function transactions(fixture, visit) {
  const [ensemble, postgres] = await Promise.all([Ensemble.start(fixture), startPostgres(fixture)]);
  const tx = await startTransactions(fixture, ensemble, postgres);
  const operator = await visit(
    (await startConsole(fixture, `--tx=${tx.url}`, "--allow-writes")).url,
  );
  await operator.open("");
  await operator.sees("status", "No transaction is in doubt or has a stuck step");
  await operator.audit();

  await retriesAndGivesUp(operator, tx);
  await abortsSagas(operator, tx);
  await decidesMessages(operator, tx);
  await resolvesBranches(operator, await ensemble.connect(), postgres);
  await operator.sees("status", "No transaction is in doubt or has a stuck step");
}

/**
 * @param {Operator} operator
 * @param {Awaited<ReturnType<typeof startTransactions>>} tx
 */
async function retriesAndGivesUp(operator, { url, service, stickStep }) {
  const [retried, abandoned] = await Promise.all([stickStep("stock"), stickStep("shipping")]);
  for (const id of [retried, abandoned]) {
    await operator.sees(
      operator.card(`Transaction ${id}`),
      /Committing.*waiting for \d+ s.*confirm.*no retries left/,
    );
    await operator.sees(operator.card(`Transaction ${id}`), `out of stock ${MARKUP}`);
  }
  await operator.audit();
  service.isBroken = false;

  await operator.button("Give up shipping").click();
  await operator.audit();
  await operator.confirm("Give up");
  await operator.button("Retry stock").click();
  await operator.audit();
  await operator.confirm("Retry");
  await becomes(async () => (await getJson(`${url}/v1/in-doubt`)).steps, []);
  await becomes(() => service.confirmed, [retried]);
}

/**
 * @param {Operator} operator
 * @param {Awaited<ReturnType<typeof startTransactions>>} tx
 */
async function abortsSagas(operator, { url, service }) {
  const call = { url: service.url };
  const steps = ["stock", "charge", "ship"].map((name) => ({ name, try: call, cancel: call }));
  const key = `order/7?& ${MARKUP}`;
  /** @type {string[]} */
  const ids = [];
  const card = (/** @type {string} */ id) =>
    operator.main.getByRole("region").filter({ hasText: `ID: ${id}` });
  for (const saga of [{ steps }, { steps, key }]) {
    ids.push(JSON.parse(await request("POST", `${url}/v1/sagas`, saga)).id);
    await operator.sees(card(ids[ids.length - 1]), /Running.*It is running/);
  }
  assert.equal(await operator.button("Give up charge").count(), 0);
  await operator.audit();

  // The cards stay in place when the server's order changes.
  await operator.page.route("**/inDoubt", async (route) => {
    const json = await (await route.fetch()).json();
    json.ok.transactions.reverse();
    await route.fulfill({ json: { ok: { ...json.ok, problems: ["reversed"] } } });
  });
  await operator.sees(operator.main, new RegExp(`reversed.*${ids[0]}.*${ids[1]}`));
  await operator.page.unrouteAll({ behavior: "wait" });
  await operator.button("Abort", card(ids[0])).click();
  await operator.confirm("Abort");
  const shortId = `${ids[0].slice(0, 13)}…`;
  await operator.seesRow("Recent outcomes", { "Key or ID": shortId, State: "Aborted" });
  await operator.sees(operator.main, /Aborted in the last minute\s*1/);

  await operator.page.getByLabel("ID or key").fill(key);
  await operator.button("Find").click();
  await operator.seesRow("Steps", { Step: "charge", State: "Trying" });
  await operator.audit();
  await operator.button("Abort").click();
  await operator.confirm("Abort");
  await operator.seesRow("Steps", { Step: "stock", State: "Cancelled" });
  await operator.view("Transactions");
}

/**
 * @param {Operator} operator
 * @param {Awaited<ReturnType<typeof startTransactions>>} tx
 */
async function decidesMessages(operator, { url, service }) {
  const call = { url: service.url };
  const message = { steps: [{ name: "ship", try: call }], check: call, check_after: 0 };
  for (const [label, state] of [
    ["Send", "committed"],
    ["Drop", "aborted"],
  ]) {
    const { id } = JSON.parse(await request("POST", `${url}/v1/messages`, message));
    const card = operator.main.getByRole("region").filter({ hasText: `ID: ${id}` });
    await operator.button(label, card).click();
    await operator.audit();
    await operator.confirm(label);
    await becomes(async () => (await getJson(`${url}/v1/sagas/${id}`)).state, state);
  }
}

/**
 * @param {Operator} operator
 * @param {Client} client
 * @param {Postgres} postgres
 */
async function resolvesBranches(operator, client, postgres) {
  const committed = await prepareBranch(client, postgres, 1);
  const aborted = await prepareBranch(client, postgres, 2);
  const card = (/** @type {{ id: string }} */ { id }) => operator.card(`Transaction ${id}`);
  await operator.sees(
    "status",
    /^2 transactions are in doubt or have stuck steps\s*2 statements are blocked/,
  );
  for (const branch of [committed, aborted]) {
    await operator.sees(
      card(branch).getByRole("table", { name: "Prepared branches" }),
      /bank\s*\d+ s/,
    );
    await operator.sees(
      card(branch).getByRole("table", { name: "Blocked statements" }),
      branch.statement,
    );
  }
  await operator.audit();

  await operator.button("Abort", card(committed)).click();
  await operator.confirm("Cancel");
  assert.equal(await postgres.query("SELECT count(*) FROM pg_prepared_xacts"), "2");

  await operator.button("Commit", card(committed)).click();
  await operator.audit();
  await operator.confirm("Commit");
  await operator.button("Abort", card(aborted)).click();
  await operator.confirm("Abort");
  await becomes(() => postgres.query("SELECT balance FROM accounts ORDER BY id"), "91\n101");
}
