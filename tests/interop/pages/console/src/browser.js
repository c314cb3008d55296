// Runs the scenarios. Each has processes of its own, and fails on any problem in any of its tabs.

import assert from "node:assert/strict";
import { launchChromium } from "../../src/chromium.js";
import { report, requireUsage } from "../../src/script.js";
import { Fixture } from "./fixtures/processes.js";
import { Operator } from "./operator.js";
import { access } from "./scenarios/access.js";
import { demo, failover } from "./scenarios/demo.js";
import { ensemble } from "./scenarios/ensemble.js";
import { java } from "./scenarios/java.js";
import { layout } from "./scenarios/layout.js";
import { registry } from "./scenarios/registry.js";
import { sessions } from "./scenarios/sessions.js";
import { top } from "./scenarios/top.js";
import { transactions } from "./scenarios/transactions.js";
import { tree } from "./scenarios/tree.js";

/**
 * `visit` opens a tab for the page at a URL, and closes the previous one.
 * @typedef {(url: string) => Promise<Operator>} Visit
 * @typedef {(fixture: Fixture, visit: Visit) => Promise<void>} Scenario
 */

const SCENARIOS = [
  ensemble,
  java,
  tree,
  sessions,
  top,
  registry,
  transactions,
  access,
  layout,
  failover,
  demo,
];

const [binary, ...names] = process.argv.slice(2);
const selected = SCENARIOS.filter(({ name }) => names.length === 0 || names.includes(name));
const choices = SCENARIOS.map(({ name }) => name).join("|");
requireUsage(
  binary && selected.length >= new Set(names).size,
  `console/browser QUORATE [${choices}]...`,
);

const browser = await launchChromium();
await report(selected, async (scenario) => {
  const fixture = new Fixture(binary);
  /** @type {Operator[]} */
  const operators = [];
  const problems = () => operators.flatMap((operator) => operator.problems);
  try {
    await scenario(fixture, async (url) => {
      await operators[0]?.close();
      operators.unshift(await Operator.start(browser, url));
      return operators[0];
    });
  } catch (error) {
    const snapshot = (await operators[0]?.page.locator("body").ariaSnapshot()) ?? "";
    console.log([snapshot.slice(0, 8000), ...problems()].join("\n"));
    throw error;
  } finally {
    await operators[0]?.close();
    fixture.close();
  }
  assert(problems().length === 0, problems().join("\n"));
});
await browser.close();
// Clients of the stopped servers would keep the script running until their timeouts.
process.exit();
