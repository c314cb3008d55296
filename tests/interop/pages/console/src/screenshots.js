// Saves a picture of each view, in light and dark.

import { join } from "node:path";
import { launchChromium } from "../../src/chromium.js";
import { requireUsage } from "../../src/script.js";
import { act, seesProcess } from "./demo-page.js";
import { startDemo, startEverything } from "./fixtures/console.js";
import { Fixture } from "./fixtures/processes.js";
import { createProviders, PROVIDERS, providerName } from "./fixtures/samples.js";
import { Operator } from "./operator.js";

const [binary, directory, ...names] = process.argv.slice(2);
requireUsage(directory, "console/screenshots QUORATE DIRECTORY [NAME...]");

const fixture = new Fixture(binary);
const { url, ensemble, worker } = await startEverything(fixture);
await createProviders(worker);
const browser = await launchChromium();
let operator = await Operator.start(browser, url);

/**
 * @param {string} name
 * @param {string} route
 * @param {() => Promise<unknown>} [prepare]
 */
async function save(name, route, prepare) {
  if (names.length > 0 && !names.some((part) => name.includes(part))) return;
  await operator.load(route);
  await operator.hasLoaded();
  await prepare?.();
  await operator.hasLoaded();
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await operator.page.emulateMedia({ colorScheme });
    const path = join(directory, `${name}-${colorScheme}.png`);
    await operator.page.screenshot({ path, fullPage: true });
    console.log(path);
  }
}

/** @param {string} label */
const press = (label) => () => operator.button(label).first().click();

/** @param {string} label */
const pressInRow = (label) => async () =>
  operator.button(label, await operator.expand("shop-1 on web-1")).click();

await save("tree", "tree/app");
await save("tree-json", "tree/app/config");
await save("tree-binary", "tree/app/certificate");
await save("tree-gzip", "tree/app/routes.gz");
await save("tree-pages", "tree/queue");
await save("tree-dubbo", `tree${PROVIDERS}/${providerName(1)}`);
await save("tree-denied", "tree/secrets");
await save("tree-search", "tree", async () => {
  await operator.tab("Search").click();
  await operator.field("Search text").fill("checkout");
  await operator.field("Values").check();
  await operator.button("Search").click();
  await operator.sees("status", /^\d+ match/);
});
await save("tree-largest", "tree", async () => {
  await operator.tab("Largest subtrees").click();
  await operator.button("Count").click();
  await operator.table("Largest subtrees").waitFor();
});
await save("tree-edit", "tree/app/config", press("Edit value"));
await save("tree-diff", "tree/app/motd", () =>
  operator.editValue("Welcome\nMaintenance is on Monday\nGoodbye\n"),
);
await save("tree-acl", "tree/app", press("Edit ACL"));
await save("tree-create", "tree/app", press("Create child"));
await save("tree-copy", "tree/app", press("Copy"));
await save("tree-import", "tree/app", async () => {
  const text = (await operator.download("Export")).toString().replace("Sunday", "Monday");
  const file = { name: "app.json", mimeType: "application/json", buffer: Buffer.from(text) };
  await operator.button("Import").click();
  await operator.dialog.getByLabel("Exported file").setInputFiles(file);
  await operator.button("Preview").click();
  await operator.table("Preview").waitFor();
});
await save("tree-delete", "tree/queue", press("Delete"));
await save("sessions", "sessions");
await save("session", `sessions/0x${worker.id}`);
await save("locks", "locks");
await save("lock", "locks/locks/backup");
await save("registry-services", "registry/services");
await save("registry-service", "registry/services/shop");
await save("registry-override", "registry/services/shop", pressInRow("Set override"));
await save("registry-maintenance", "registry/services/shop", pressInRow("Start maintenance"));
await save("registry-nodes", "registry/nodes");
await save("registry-node", "registry/nodes/web-3");
await save("registry-keys", "registry/keys/shop/");
await save("registry-key", "registry/key/shop/leader");
await save("registry-sessions", "registry/sessions");
await save("transactions", "transactions");
await save("transactions-give-up", "transactions", press("Give up stock"));
await save("login", "tree", press("Log in"));
// These come last, so that the charts have some history, and because they stop servers.
await save("ensemble", "ensemble");
await save("ensemble-degraded", "ensemble", async () => {
  await (await ensemble.roles()).leader.process.kill();
  await operator.sees("status", /^Degraded/);
});
await save("ensemble-no-quorum", "ensemble", async () => {
  const { leader, followers } = await ensemble.roles();
  for (const server of [leader, ...followers.slice(1)]) await server.process.kill();
  await operator.sees("status", /^No quorum/);
});

const { problems } = operator;
operator = await Operator.start(browser, (await startDemo(fixture, "zab")).url);
await save("demo", "demo", async () => {
  await operator.seesRow("Orders", { Order: "4", Saga: "Aborted" });
  await act(operator, "Kill", await seesProcess(operator, /: Leader$/));
  await seesProcess(operator, /: Leader$/);
  await operator.seesRow("Orders", { Order: "5", Payment: "Charged" });
});
problems.push(...operator.problems);

await browser.close();
for (const problem of problems) console.error(problem);
process.exit(problems.length > 0 ? 1 : 0);
