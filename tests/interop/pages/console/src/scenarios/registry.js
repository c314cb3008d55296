// Three agents: services, checks, maintenance, overrides in a partition, keys, sessions and /ui/.

/** @import { Scenario } from "../browser.js" */
/** @import { Relay } from "../fixtures/relay.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { FAILING_OUTPUT, instances, startAgents } from "../fixtures/agents.js";
import { callerOf, startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { becomes, getJson, request } from "../fixtures/processes.js";
import { MARKUP } from "../fixtures/samples.js";

/** @type {Scenario} */
export async function registry(fixture, visit) {
  const { urls, relay } = await startAgents(fixture, await Ensemble.start(fixture));
  const { url } = await startConsole(
    fixture,
    ...urls.map((url) => `--agent=${url}`),
    "--allow-writes",
  );
  const operator = await visit(url);

  await explainsInstances(operator);
  await startsAndEndsMaintenance(operator, urls);
  await overridesWeights(operator, urls);

  relay.split();
  await writesConflictingOverrides(operator, urls);
  // The agents need some seconds to detect the partition.
  await editsKeys(operator, urls[0]);
  await endsSession(operator, urls[0]);
  await showsFailedNodes(operator);
  await resolvesConflict(operator, urls, relay);

  await agentServesReadOnlyPage(await visit(`${urls[0]}/ui/`), urls[0]);
}

/** @param {Operator} operator */
async function explainsInstances(operator) {
  await operator.open("");
  await operator.seesRow("Services", {
    Service: "shop",
    Offered: "2 of 3",
    Health: "2 passing 1 critical",
  });
  await operator.seesRow("Services", {
    Service: "payments",
    Health: "1 passing 1 warning",
    Tags: "eu",
  });
  await operator.sees(operator.table("Services"), MARKUP);
  await operator.audit();

  await operator.link("shop").click();
  const row = await operator.card("shop-1 on web-1").boundingBox();
  assert(row && row.height < 50, "an instance takes one row");
  const failing = await operator.expand("shop-3 on web-3");
  await operator.sees(failing, "Why it is not offered");
  await operator.sees(failing.getByRole("listitem"), /ready.*critical.*reported by web-3/);
  await operator.sees(failing.getByRole("table", { name: "Checks" }), FAILING_OUTPUT);
  await operator.sees(failing, `Metadataowner${MARKUP}version2.2`);
  await operator.audit();

  await operator.link("web-3", failing).click();
  await operator.sees(operator.card("Node"), /Metadata.*rackr3/);
  await operator.seesColumn("Instances", "Instance", ["consul", "shop-3"]);
  await operator.seesRow("Checks", { Status: "Critical", Output: FAILING_OUTPUT });
  await operator.audit();
}

/**
 * @param {Operator} operator
 * @param {string[]} urls
 */
async function startsAndEndsMaintenance(operator, urls) {
  const offered = () => instances(urls[0], "shop?passing");
  await operator.link("shop").click();
  const instance = await operator.expand("shop-2 on web-2");
  await operator.button("Start maintenance", instance).click();
  await operator.field("Reason").fill(`upgrade ${MARKUP}`);
  await operator.audit();
  await operator.confirm("Start maintenance");
  await becomes(offered, ["shop-1"]);
  await operator.sees(instance, `upgrade ${MARKUP}`);
  await operator.button("End maintenance", instance).click();
  await operator.confirm("End maintenance");
  await becomes(offered, ["shop-1", "shop-2"]);

  await operator.open("registry/nodes/web-1");
  await operator.button("Start maintenance", operator.card("Node")).click();
  await operator.confirm("Start maintenance");
  await becomes(offered, ["shop-2"]);
  await operator.button("End maintenance").click();
  await operator.confirm("End maintenance");
  await becomes(offered, ["shop-1", "shop-2"]);
}

/**
 * @param {Operator} operator
 * @param {string[]} urls
 */
async function overridesWeights(operator, urls) {
  const weights = async () =>
    (await getJson(`${urls[1]}/v1/health/service/shop?filter=Service.ID=="shop-1"`))[0].Service
      .Weights;
  await operator.link("shop").click();
  const instance = await operator.expand("shop-1 on web-1");
  await operator.button("Set override", instance).click();
  await operator.field("Override the weights").check();
  await operator.field("Weight when passing").fill("7");
  await operator.field("Weight when warning").fill("2");
  await operator.audit();
  await operator.confirm("Save");
  await operator.sees(instance, /Weights\s*passing 7, warning 2/);
  await becomes(weights, { Passing: 7, Warning: 2 });
  await operator.button("Remove override", instance).click();
  await operator.confirm("Remove");
  await becomes(weights, { Passing: 1, Warning: 1 });
}

/**
 * The comments of the overrides on `payments` that an agent knows.
 * @param {string} url
 */
async function comments(url) {
  /** @type {{ Notes: { Text: string }[] }} */
  const { Notes } = await getJson(`${url}/v1/quorate/notes?service=payments`);
  return Notes.map(({ Text }) => Text).sort();
}

/**
 * @param {Operator} operator
 * @param {string[]} urls
 */
async function writesConflictingOverrides(operator, urls) {
  await operator.open("registry/services/payments");
  await operator.heading("payments").waitFor();
  await operator.button("Set service override").click();
  await operator.field("Disable").check();
  await operator.field("Comment").fill(MARKUP);
  await operator.confirm("Save");
  await operator.sees(operator.main, "0 of 2 instances offered");

  await operator.field("Agent").selectOption({ index: 1 });
  await operator.sees(operator.main, "1 of 2 instances offered");
  await operator.button("Set service override").click();
  await operator.field("Comment").fill("keep serving");
  await operator.confirm("Save");
  assert.deepEqual(await Promise.all(urls.map(comments)), [[MARKUP], ["keep serving"], []]);
}

/** @param {Operator} operator */
async function showsFailedNodes(operator) {
  await operator.tab("Nodes").click();
  await operator.seesRow("Nodes", { Node: "web-1 the chosen agent", State: "Alive" });
  await operator.seesRow("Nodes", { State: "Failed" });
  await operator.audit();
}

/**
 * @param {Operator} operator
 * @param {string[]} urls
 * @param {Relay} relay
 */
async function resolvesConflict(operator, urls, relay) {
  relay.heal();
  await becomes(() => comments(urls[0]), [MARKUP, "keep serving"]);
  await operator.tab("Services").click();
  await operator.seesRow("Services", {
    Service: "payments",
    Overrides: "Conflict",
    Offered: "0 of 2",
  });
  await operator.link("payments").click();
  await operator.sees(operator.main, "Conflicting overrides");
  await operator.audit();
  const kept = operator.main.getByRole("listitem").filter({ hasText: "keep serving" });
  await operator.button("Keep this one", kept).click();
  await operator.audit();
  await operator.confirm("Keep");
  for (const url of urls) await becomes(() => comments(url), ["keep serving"]);
  await operator.sees(operator.main, "2 of 2 instances offered");
}

/**
 * @param {Operator} operator
 * @param {string} url
 */
async function editsKeys(operator, url) {
  const key = `${url}/v1/kv/shop/banner`;
  await operator.open("registry/keys");
  await operator.link("shop/").click();
  await operator.seesColumn("Keys", "Name", [MARKUP, "currency", "leader", "limits"]);
  await operator.audit();
  await operator.link(MARKUP).click();
  await operator.sees(operator.card("Value"), MARKUP);
  await operator.audit();
  // An open key leaves its siblings on the screen.
  await operator.link("currency").click();
  await operator.sees(operator.card("Value"), "EUR");

  await operator.button("Create key").click();
  await operator.field("Name").fill("banner");
  await operator.field("Value").fill("spring sale");
  await operator.audit();
  await operator.confirm("Create");
  assert.equal(await request("GET", `${key}?raw`), "spring sale");

  await operator.editValue("summer sale");
  await request("PUT", key, "no sale");
  await operator.button("Save").click();
  await operator.sees("alert", "changed by another client");
  assert.equal(await request("GET", `${key}?raw`), "no sale");
  await operator.confirm("Save");
  assert.equal(await request("GET", `${key}?raw`), "summer sale");

  await operator.sees(operator.card("Value"), "summer sale");
  await operator.button("Delete key").click();
  await operator.audit();
  await operator.confirm("Delete");
  await assert.rejects(request("GET", key), /: 404/);
}

/**
 * @param {Operator} operator
 * @param {string} url
 */
async function endsSession(operator, url) {
  const holder = async () => (await getJson(`${url}/v1/kv/shop/leader`))[0].Session;
  await operator.link("leader").click();
  await operator.link(await holder()).click();
  await operator.seesRow("Sessions", { Name: "deployer", Node: "web-1", Behavior: "release" });
  await operator.audit();
  await operator.button("End session deployer").click();
  await operator.audit();
  await operator.confirm("End session");
  await becomes(holder, undefined);
}

/**
 * @param {Operator} operator
 * @param {string} url
 */
async function agentServesReadOnlyPage(operator, url) {
  await operator.open("");
  await operator.link("shop").click();
  await operator.sees(await operator.expand("shop-3 on web-3"), FAILING_OUTPUT);
  await operator.sees(operator.page.getByRole("banner"), "Read-only");
  assert.deepEqual(await operator.main.getByRole("button").allTextContents(), []);
  await operator.audit();

  const key = {
    agent: 0,
    name: "forbidden",
    value: { content: "", format: "text", isGzip: false },
    flags: "0",
    modifyIndex: "0",
  };
  assert.equal((await callerOf(operator.url)("setKey", key)).failure.kind, "readOnly");
  await assert.rejects(request("GET", `${url}/v1/kv/forbidden`), /: 404/);
}
