// The read-only mode, ACLs and logins, the access token, and requests from other sites.

/** @import { Scenario } from "../browser.js" */
/** @import { Client } from "../fixtures/client.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { digestOf } from "../fixtures/client.js";
import { callerOf, startConsole } from "../fixtures/console.js";
import { ALL_WORDS, Ensemble } from "../fixtures/ensemble.js";
import { ALICE } from "../fixtures/samples.js";

const JAAS = `Server {
  org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="builder";
};
`;
const TOKEN = "0f6c1d7e-an-access-token-for-the-test";
const CREATION = {
  path: "/created",
  value: { content: "", format: "text", isGzip: false },
  acl: [{ scheme: "world", id: "anyone", permissions: "cdrwa" }],
};

/** @type {Scenario} */
export async function access(fixture, visit) {
  const settings = [
    ALL_WORDS,
    `java.security.auth.login.config=${fixture.write("jaas.conf", JAAS)}`,
    "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
  ];
  const ensemble = await Ensemble.start(fixture, { settings });
  const alice = await ensemble.connect(ALICE);
  await alice.create("/public", "for everyone");
  await alice.create("/alice", "swordfish", { owner: digestOf(ALICE) });
  await alice.create("/bob", "hammerhead", { owner: ["sasl", "bob"] });
  const start = (/** @type {string[]} */ ...flags) =>
    startConsole(fixture, `--server=${ensemble.hosts}`, ...flags);

  await isReadOnlyByDefault(await visit((await start()).url), alice);

  const writable = await start("--allow-writes");
  const operator = await visit(writable.url);
  await deniesAnonymousUser(operator, alice);
  await actsAsDigestUser(operator, alice);
  await actsAsSaslUser(operator);
  assert.match(writable.process.log(), / changed .*user="digest:alice".*call=setData/);
  assert.doesNotMatch(writable.process.log(), /wonderland|builder|barracuda/);
  await rejectsOtherSites(writable.url, alice);

  const guarded = await start(
    "--allow-writes",
    `--token-file=${fixture.write("tokens", `${TOKEN}\n`)}`,
  );
  await needsAccessToken(await visit(guarded.url), alice);
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function isReadOnlyByDefault(operator, client) {
  await operator.open("tree/public");
  await operator.sees(operator.card("Value"), "for everyone");
  await operator.sees(operator.page.getByRole("banner"), "Read-only");
  assert.deepEqual(await operator.main.getByRole("button").allTextContents(), [
    "Go",
    "Export",
    "Download",
  ]);
  const call = callerOf(operator.url);
  assert.equal((await call("create", CREATION)).failure.kind, "readOnly");
  assert.equal((await call("delete", { path: "/public", znodes: 1 })).failure.kind, "readOnly");
  assert.deepEqual(await client.children("/"), ["alice", "bob", "public", "zookeeper"]);
}

/**
 * Waits until the page says that the open znode cannot be read.
 * @param {Operator} operator
 * @param {string} path
 */
async function seesDenial(operator, path) {
  await operator.sees("alert", `${path}: `);
  await operator.button("Log in", operator.main).first().waitFor();
  assert.doesNotMatch(await operator.page.content(), /swordfish|hammerhead|barracuda/);
}

/**
 * @param {Operator} operator
 * @param {Client} alice
 */
async function deniesAnonymousUser(operator, alice) {
  await operator.open("tree/alice");
  await seesDenial(operator, "/alice");
  await operator.audit();
  await operator.button("Create child").click();
  await operator.field("Name").fill("intruder");
  await operator.button("Create").click();
  await operator.dialog.getByRole("alert").waitFor();
  await operator.confirm("Cancel");
  assert.deepEqual(await alice.children("/alice"), []);

  const call = callerOf(operator.url);
  const search = { path: "/", text: "swordfish", inNames: false, inValues: true, resume: null };
  assert.deepEqual((await call("search", search)).ok.matches, []);
  assert.equal((await call("export", { path: "/" })).failure.kind, "denied");

  const [scheme, id] = digestOf(ALICE);
  const acl = [
    { scheme, id, permissions: "cdrwa" },
    { ...CREATION.acl[0], permissions: "r" },
  ];
  await call("create", { ...CREATION, path: "/public/shared", acl });
  await operator.open("tree/public/shared");
  await operator.heading("/public/shared").waitFor();
  await operator.download("Export");
  await operator.sees("alert", "The exported file cannot restore 1 znode");
}

/**
 * @param {Operator} operator
 * @param {Client} alice
 */
async function actsAsDigestUser(operator, alice) {
  await operator.open("tree/alice");
  await operator.enterLogin("Digest", "alice:wrong");
  await operator.audit();
  await operator.confirm("Log in");
  await seesDenial(operator, "/alice");

  await operator.enterLogin("Digest", ALICE);
  await operator.confirm("Log in");
  await operator.sees(operator.card("Value"), "swordfish");
  await operator.editValue("barracuda");
  await operator.confirm("Save");
  assert.equal(await alice.text("/alice"), "barracuda");
  // The login belongs to this tab, not to the console.
  assert.equal((await callerOf(operator.url)("node", { path: "/alice" })).failure.kind, "denied");

  await operator.open("tree/bob");
  await seesDenial(operator, "/bob");
}

/** @param {Operator} operator */
async function actsAsSaslUser(operator) {
  await operator.enterLogin("SASL", "bob:wrong");
  await operator.button("Log in", operator.dialog).click();
  await operator.dialog.getByRole("alert").waitFor();
  await operator.field("Password").fill("builder");
  await operator.confirm("Log in");
  await operator.sees(operator.page.getByRole("banner"), "sasl:bob");
  await operator.sees(operator.card("Value"), "hammerhead");

  await operator.button("Log out").click();
  await seesDenial(operator, "/bob");
}

/**
 * @param {string} url
 * @param {Client} client
 */
async function rejectsOtherSites(url, client) {
  const headers = { "content-type": "application/json", origin: "http://other.example" };
  const body = JSON.stringify({ arguments: CREATION });
  assert.equal((await fetch(`${url}api/create`, { method: "POST", headers, body })).status, 403);
  assert(!(await client.exists(CREATION.path)));
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function needsAccessToken(operator, client) {
  const call = callerOf(operator.url);
  assert.equal((await call("node", { path: "/public" })).failure.kind, "needsToken");
  assert.equal(
    (await call("create", CREATION, { accessToken: "wrong" })).failure.kind,
    "needsToken",
  );
  assert(!(await client.exists(CREATION.path)));

  await operator.open("tree/public");
  await operator.field("Access token").fill("wrong");
  await operator.button("Continue").click();
  await operator.sees("alert", "does not accept this token");
  await operator.audit();
  await operator.field("Access token").fill(TOKEN);
  await operator.button("Continue").click();
  await operator.sees(operator.card("Value"), "for everyone");
  await operator.button("Log out").click();
  await operator.field("Access token").waitFor();
}
