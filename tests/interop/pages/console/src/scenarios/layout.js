// Every view with long names, on tablets and a small laptop: nothing is cut off or out of reach.

/** @import { Scenario } from "../browser.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { startEverything } from "../fixtures/console.js";
import { request } from "../fixtures/processes.js";
import { createProviders, PROVIDERS, providerName } from "../fixtures/samples.js";

const SCREENS = [
  { width: 768, height: 1024 },
  { width: 1024, height: 768 },
  { width: 1280, height: 720 },
];
const LONG = "AVeryLongNameWithoutAnyBreak".repeat(4);

/** @type {Scenario} */
export async function layout(fixture, visit) {
  const { url, ensemble, worker, agents } = await startEverything(fixture);
  await createProviders(worker);
  await ensemble.contend(worker, "lock", `/locks/${LONG}`, LONG);
  await request("PUT", `${agents.urls[0]}/v1/kv/${LONG}/${LONG}`, LONG);
  await request("PUT", `${agents.urls[0]}/v1/session/create`, { Name: LONG });
  const service = { Name: LONG, Tags: [LONG], Meta: { [LONG]: LONG } };
  await request("PUT", `${agents.urls[0]}/v1/agent/service/register`, service);
  const operator = await visit(url);
  await operator.open("");
  await operator.enterLogin("Digest", `${LONG.slice(0, 40)}:password`);
  await operator.confirm("Log in");

  for (const route of [
    "ensemble",
    `tree${PROVIDERS}/${providerName(1)}`,
    "sessions",
    `sessions/0x${worker.id}`,
    "top",
    "locks",
    "locks/locks/schema",
    `locks/locks/${LONG}`,
    "registry/services",
    `registry/services/${LONG}`,
    "registry/services/shop",
    "registry/nodes",
    "registry/nodes/web-1",
    `registry/key/${LONG}/${LONG}`,
    "registry/sessions",
    "transactions",
  ]) {
    await operator.load(route);
    await fitsScreens(operator, route);
  }

  await operator.load(`tree${PROVIDERS}`);
  await operator.tab("Search").click();
  await operator.field("Search text").fill("10.0.0.2:20880");
  await operator.button("Search").click();
  await operator.sees("status", /^1 match in /);
  await fitsScreens(operator, "search");
  await operator.tab("Largest subtrees").click();
  await operator.button("Count").click();
  await operator.table("Largest subtrees").waitFor();
  await fitsScreens(operator, "largest subtrees");

  await operator.load("ensemble");
  await (await ensemble.roles()).leader.process.kill();
  await operator.seesRow("Members", { Role: /^Unreachable/ });
  await fitsScreens(operator, "degraded ensemble");
}

/**
 * @param {Operator} operator
 * @param {string} view
 */
export async function fitsScreens(operator, view) {
  await operator.hasLoaded();
  for (const screen of SCREENS) {
    await operator.page.setViewportSize(screen);
    const cut = await operator.page.evaluate(findCutElements);
    assert.deepEqual(cut, [], `${view} at ${screen.width} px: ${cut.join("\n")}`);
  }
}

/** Runs in the page. A breadcrumb only repeats the heading, and a hex dump needs its columns. */
function findCutElements() {
  return [...document.querySelectorAll("html, body :not(.breadcrumb a, .hex, svg *)")]
    .filter((element) => {
      const { overflowX, overflowY } = getComputedStyle(element);
      const hidesOverflow = overflowX !== "visible" || element === document.documentElement;
      const isWider = element.scrollWidth > element.clientWidth + 1;
      const isTaller = element.scrollHeight > element.clientHeight + 1;
      return (hidesOverflow && isWider) || (overflowY === "hidden" && isTaller);
    })
    .map((element) => element.outerHTML.slice(0, 200));
}
