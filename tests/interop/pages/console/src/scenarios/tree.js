// Browsing and changing the tree, with the page below a path prefix.

/** @import { Scenario } from "../browser.js" */
/** @import { Client } from "../fixtures/client.js" */
/** @import { Process } from "../fixtures/processes.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { childName } from "../fixtures/client.js";
import { startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { becomes } from "../fixtures/processes.js";
import {
  CERTIFICATE,
  CONFIG,
  createProviders,
  createZnodes,
  MARKUP,
  PROVIDERS,
  providerName,
  providerUrl,
  ROUTES,
} from "../fixtures/samples.js";

/** More children than the console sorts, so that it requests them in pages. */
const LARGE_PARENT = 12_000;

/** @type {Scenario} */
export async function tree(fixture, visit) {
  const ensemble = await Ensemble.start(fixture);
  const client = await ensemble.connect();
  await createZnodes(client);
  const { url, process } = await startConsole(
    fixture,
    `--server=${ensemble.hosts}`,
    "--allow-writes",
  );
  const operator = await visit(`${url}tools/zookeeper/`);

  await pagesAndFilters(operator);
  await searches(operator);
  await showsLargestSubtrees(operator);
  await showsFormats(operator);
  await updatesLive(operator, client);
  await editsWithVersionCheck(operator, client);
  await keepsCompression(operator, client);
  await createsAndEditsAcl(operator, client);
  await copiesAndDeletes(operator, client);
  await exportsAndImports(operator, client);
  await previewsRefusal(operator, client);
  await keepsSiblings(operator, client);
  await tellsNullFromEmpty(operator, client);
  await decodesNames(operator, client);
  await pagesLargeParent(operator, client);
  logsChanges(process);
}

/** @type {(first: number, count: number) => string[]} */
const names = (first, count) => Array.from({ length: count }, (_, at) => childName(first + at));

/** @param {Operator} operator */
export async function pagesAndFilters(operator) {
  await operator.open("tree");
  await operator.seesRow("Children", { Name: "queue", Children: "1,000" });
  await operator.link("queue").click();
  await operator.seesColumn("Children", "Name", names(0, 200));
  await operator.button("Next").click();
  await operator.seesColumn("Children", "Name", names(200, 200));
  await operator.button("Previous").click();
  await operator.seesColumn("Children", "Name", names(0, 200));
  await operator.field("Filter children").fill("ITEM-000099");
  await operator.seesColumn("Children", "Name", names(990, 10));
  await operator.audit();
}

/** @param {Operator} operator */
export async function searches(operator) {
  const matches = operator.main.getByRole("list", { name: "Matches" });
  const search = async (/** @type {string} */ text, /** @type {string[]} */ paths) => {
    await operator.field("Search text").fill(text);
    await operator.button("Search").click();
    await becomes(() => matches.getByRole("link").allTextContents(), paths);
    await operator.sees("status", /^1 match in /);
  };
  await operator.link("Root").click();
  await operator.heading("/").waitFor();
  await operator.tab("Search").click();
  await search("CHECKOUT", ["/app/features/checkout"]);
  await operator.field("Values").check();
  await search("alert(2)", [`/app/${MARKUP}`]);
  await operator.sees(matches, "<script>alert(2)</script>");
  await operator.sees("status", "1 znode could not be read");
  await operator.audit();
}

/** @param {Operator} operator */
export async function showsLargestSubtrees(operator) {
  await operator.tab("Largest subtrees").click();
  await operator.button("Count").click();
  const rows = await operator.rows("Largest subtrees");
  // Only some scenarios have locks.
  const [first, second] = rows.filter((row) => !["locks", "elections"].includes(row.Subtree));
  assert.deepEqual([first.Subtree, first.Znodes], ["queue", "1,001"]);
  assert.deepEqual([second.Subtree, second.Znodes], ["app", "9"]);
  await operator.audit();
  await operator.button("Drill down into app").click();
  await operator.seesRow("Largest subtrees", { Subtree: "features", Znodes: "3" });
  await operator.tab("Children").click();
}

/** @param {Operator} operator */
async function showsFormats(operator) {
  const value = operator.card("Value");
  await operator.link(MARKUP).click();
  await operator.heading(`/app/${MARKUP}`).waitFor();
  await operator.sees(value, `<script>alert(2)</script>${MARKUP}`);
  await operator.audit();

  await operator.open("tree/app/config");
  // The number does not fit JavaScript's numbers.
  await operator.sees(value, /\n {2}"id": 12345678901234567890,\n/);
  await operator.seesRow("ACL", {
    Scheme: "world",
    ID: "anyone",
    Permissions: "create, delete, read, write, admin",
  });
  await operator.field("Raw").check();
  await operator.sees(value, CONFIG);

  await operator.open("tree/app/certificate");
  await operator.sees(value, /ca fe ba be 00 01 02 ff 6b 65 79 +\.{8}key/);
  assert.deepEqual(await operator.download("Download"), CERTIFICATE);
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function updatesLive(operator, client) {
  await operator.field("Go to path").fill("/app/features");
  await operator.button("Go").click();
  await operator.seesColumn("Children", "Name", ["checkout", "search"]);
  await client.set("/app/features", "changed elsewhere");
  await client.create("/app/features/reviews");
  await operator.sees(operator.card("Value"), "changed elsewhere");
  await operator.sees(operator.card("Stat"), /Data version\s*1/);
  await operator.seesColumn("Children", "Name", ["checkout", "reviews", "search"]);
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function editsWithVersionCheck(operator, client) {
  const { dialog } = operator;
  const edited = `Welcome\nMaintenance is on ${MARKUP}\nGoodbye\n`;
  const diff = () =>
    dialog.getByRole("deletion").or(dialog.getByRole("insertion")).allTextContents();
  await operator.open("tree/app/motd");
  await operator.sees(operator.card("Value"), "Sunday");
  await operator.editValue(edited);
  await becomes(diff, ["- Maintenance is on Sunday", `+ Maintenance is on ${MARKUP}`]);

  const concurrent = "Welcome\nMaintenance is on Monday\nGoodbye\n";
  await client.set("/app/motd", concurrent);
  // The version check must not follow the live update behind the dialog.
  await operator.sees(operator.card("Value"), "Monday");
  await operator.button("Save").click();
  await operator.sees("alert", "changed by another client");
  assert.equal(await client.text("/app/motd"), concurrent);
  await becomes(diff, ["- Maintenance is on Monday", `+ Maintenance is on ${MARKUP}`]);
  await operator.audit();

  await operator.button("Back to editing").click();
  await operator.audit();
  await operator.button("Review changes").click();
  await operator.confirm("Save");
  assert.equal(await client.text("/app/motd"), edited);
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function keepsCompression(operator, client) {
  await operator.open("tree/app/routes.gz");
  await operator.sees(operator.card("Value"), /gzip.*\/checkout -> shop/);
  await operator.editValue(`${ROUTES}/help -> wiki\n`);
  await operator.confirm("Save");
  assert.equal(
    gunzipSync(await client.bytes("/app/routes.gz")).toString(),
    `${ROUTES}/help -> wiki\n`,
  );
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function createsAndEditsAcl(operator, client) {
  const name = `50% #1? ${MARKUP}`;
  await operator.open("tree/app/features");
  await operator.sees(operator.card("Value"), "changed elsewhere");
  await operator.button("Create child").click();
  await operator.field("Name").fill(name);
  await operator.field("Value").fill("a confidential value");
  await operator.audit();
  await operator.confirm("Create");
  await operator.heading(`/app/features/${name}`).waitFor();
  assert.equal(await client.text(`/app/features/${name}`), "a confidential value");

  await operator.button("Edit ACL").click();
  await operator.field("admin").uncheck();
  assert(await operator.button("Save").isDisabled());
  await operator.field("I may lose my own admin permission").check();
  assert(await operator.button("Save").isEnabled());
  await operator.audit();
  await operator.field("admin").check();
  await operator.field("write").uncheck();
  await operator.confirm("Save");
  assert.deepEqual(await client.acl(`/app/features/${name}`), ["world:anyone:29"]);
  await operator.seesColumn("ACL", "Permissions", ["create, delete, read, admin"]);
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function copiesAndDeletes(operator, client) {
  const { dialog } = operator;
  await operator.open("tree/app");
  await operator.heading("/app").waitFor();
  await operator.button("Copy").click();
  await operator.field("Destination path").fill("/staging");
  await operator.audit();
  await operator.confirm("Copy");
  await operator.heading("/staging").waitFor();
  assert.deepEqual(await client.subtree("/staging"), await client.subtree("/app"));

  const confirmation = operator.field("Type the znode's name to confirm");
  await operator.button("Delete").click();
  await operator.sees(dialog, "This deletes 11 znodes");
  assert(await operator.button("Delete", dialog).isDisabled());
  await operator.audit();
  await client.create("/staging/late");
  await confirmation.fill("staging");
  await operator.button("Delete", dialog).click();
  await operator.sees("alert", "confirm again");
  await operator.sees(dialog, "This deletes 12 znodes");
  assert.equal((await client.subtree("/staging")).length, 12);
  await confirmation.fill("staging");
  await operator.confirm("Delete");
  await operator.sees("status", "Deleted 12 znodes");
  assert(!(await client.exists("/staging")));
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
export async function exportsAndImports(operator, client) {
  const { dialog } = operator;
  await operator.open("tree/app");
  await operator.heading("/app").waitFor();
  const file = (await operator.download("Export")).toString();
  const exported = await client.subtree("/app");
  const destination = () => operator.field("Destination path").inputValue();

  await operator.open("tree");
  await operator.heading("/").waitFor();
  await chooseFile(operator, file);
  await becomes(destination, "/app");
  await operator.field("Destination path").fill("/restored");
  await operator.button("Preview").click();
  await operator.sees(dialog, new RegExp(`To create\\s*${exported.length} znodes`));
  await operator.seesRow("Preview", { Action: "Create", Znode: "/restored/features/search" });
  assert(!(await client.exists("/restored")));
  await operator.audit();
  await operator.confirm("Import");
  await operator.heading("/restored").waitFor();
  assert.deepEqual(await client.subtree("/restored"), exported);

  // Earlier releases did not record the source.
  await client.set("/restored/config", "{}");
  await chooseFile(operator, JSON.stringify({ ...JSON.parse(file), source: undefined }));
  await operator.sees(dialog, "does not record its source");
  assert.equal(await destination(), "");
  await operator.field("Destination path").fill("/restored");
  await operator.button("Preview").click();
  await operator.seesRow("Preview", { Action: "Keep", Znode: "/restored/config" });
  await operator.field("Overwrite existing values").check();
  await operator.button("Preview").click();
  await operator.seesRow("Preview", { Action: "Overwrite", Znode: "/restored/config" });

  await client.set("/restored/motd", "changed after the preview");
  await operator.button("Import", dialog).click();
  await operator.sees("alert", "has changed since the preview");
  await operator.seesRow("Preview", { Action: "Overwrite", Znode: "/restored/motd" });
  assert.equal(await client.text("/restored/config"), "{}");
  await operator.audit();
  await operator.confirm("Import");
  assert.deepEqual(await client.subtree("/restored"), exported);
}

/**
 * @param {Operator} operator
 * @param {string} text
 */
async function chooseFile(operator, text) {
  const file = { name: "app.json", mimeType: "application/json", buffer: Buffer.from(text) };
  await operator.button("Import").click();
  await operator.dialog.getByLabel("Exported file").setInputFiles(file);
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
export async function previewsRefusal(operator, client) {
  const entry = { acl: [{ scheme: "world", id: "anyone", permissions: "r" }] };
  const znodes = { "": entry, "/child": { acl: [{ ...entry.acl[0], scheme: "ip" }] } };
  await chooseFile(operator, JSON.stringify({ format: "quorate-znodes-1", source: "/ro", znodes }));
  await operator.button("Preview").click();
  await operator.sees("alert", "/ro/child: the servers do not accept its ACL");
  assert(!(await client.exists("/ro")));
  await operator.button("Cancel").click();
}

/**
 * Each value takes one click, and the list keeps its page and stays live.
 * @param {Operator} operator
 * @param {Client} client
 */
async function keepsSiblings(operator, client) {
  const list = operator.table("Children");
  await operator.open("tree/queue");
  await operator.button("Next").click();
  for (let at = 300; at < 310; at++) {
    await operator.link(childName(at), list).click();
    await operator.sees(operator.card("Value"), `value ${at}`);
  }
  await operator.sees(list.locator("[aria-current]:focus"), childName(309));
  await client.set(`/queue/${childName(309)}`, "x");
  await operator.seesRow("Children", { Name: childName(309), Size: "1 B" });
  await client.create(`/queue/${childName(309)}-new`);
  await operator.seesRow("Children", { Name: `${childName(309)}-new` });
  await operator.page.reload();
  await operator.seesRow("Children", { Name: childName(200) });
  await operator.audit();
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
export async function tellsNullFromEmpty(operator, client) {
  await client.create("/blank");
  await client.create("/blank/empty", "");
  await client.create("/blank/null", null);
  await operator.open("tree/blank/empty");
  await operator.seesColumn("Children", "Size", ["0 B", "null"]);
  await operator.sees(operator.card("Value"), "The value is empty");
  await operator.link("null").click();
  await operator.sees(operator.card("Value"), "The value is null");
  await operator.editValue("");
  await operator.sees(operator.dialog, "The stored value is null");
  await operator.button("Cancel").click();
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function decodesNames(operator, client) {
  await createProviders(client);
  await client.create(`${PROVIDERS}/100%`);
  await client.create(`${PROVIDERS}/a%E2%80%AEb`);
  await operator.open(`tree${PROVIDERS}`);
  const shown = [1, 2].map((host) => `${providerUrl(host)} decoded ephemeral`);
  await operator.seesColumn("Children", "Name", ["100%", "a%E2%80%AEb", ...shown]);
  await operator.field("Filter children").fill("10.0.0.2:20880");
  await operator.seesColumn("Children", "Name", [shown[1]]);
  await operator.link(providerUrl(2)).click();
  await operator.heading(`${PROVIDERS}/${providerName(2)}`).waitFor();
  await operator.sees(operator.card("Decoded name"), /methods\s*reserve,release,count/);
  await operator.audit();
}

/**
 * @param {Operator} operator
 * @param {Client} client
 */
async function pagesLargeParent(operator, client) {
  await client.createChildren("/large", LARGE_PARENT);
  await operator.open("tree/large");
  await operator.sees(operator.main, "12,000 children, page 1");
  const first = await operator.column("Children", "Name");
  await operator.button("Next").click();
  await operator.link(first[0]).waitFor({ state: "detached" });
  assert.equal(new Set([...first, ...(await operator.column("Children", "Name"))]).size, 400);
  await operator.field("Filter children").fill(childName(LARGE_PARENT - 1));
  await operator.seesColumn("Children", "Name", [childName(LARGE_PARENT - 1)]);
}

/** @param {Process} process */
function logsChanges(process) {
  const log = process.log();
  const calls = (/** @type {string} */ outcome) =>
    log
      .split("\n")
      .flatMap((line) => (line.includes(outcome) ? line.match(/call=(\w+)/)?.[1] : []));
  assert.deepEqual(calls(" changed user="), [
    "setData",
    "setData",
    "create",
    "setAcl",
    "copy",
    "delete",
    "import",
    "import",
  ]);
  assert.deepEqual(calls(" a change failed "), ["setData", "delete", "import"]);
  assert.match(log, /user="anonymous".*client=127\.0\.0\.1:.*\/app\/motd/);
  assert.doesNotMatch(log, /confidential/);
}
