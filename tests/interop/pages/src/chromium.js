// Launches Chromium, and checks a page for errors and for violations of accessibility rules.

/** @import { ConsoleMessage, Page } from "playwright-core" */
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { requireTool } from "./script.js";

export function launchChromium() {
  const candidates = (process.env.PATH ?? "")
    .split(delimiter)
    .map((path) => join(path, "chromium"));
  const executablePath = process.env.CHROMIUM ?? candidates.find((path) => existsSync(path));
  if (!executablePath) throw new Error("chromium is not on PATH: run .ci/install, or set CHROMIUM");
  /** @type {typeof import("playwright-core")} */
  const { chromium } = requireTool("playwright-core");
  // Playwright's own flags already turn off background networking, updates and synchronization.
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/**
 * Returns a list that collects a page's console errors, exceptions and requests to other places.
 * @param {Page} page
 * @param {string} url The prefix of all URLs that the page may request.
 * @param {(message: ConsoleMessage) => boolean} [isExpected]
 */
export function collectProblems(page, url, isExpected = () => false) {
  /** @type {string[]} */
  const problems = [];
  page.on("pageerror", (error) => problems.push(String(error.stack)));
  page.on("console", (message) => {
    if (message.type() !== "error" || isExpected(message) || isLateIconRequest(message)) return;
    problems.push(message.text());
  });
  page.on("request", (request) => {
    const isOwn = [url, "blob:"].some((prefix) => request.url().startsWith(prefix));
    if (!isOwn) problems.push(`requested ${request.url()}`);
  });
  return problems;
}

/**
 * Chromium requests the tab's icon some time after a navigation. If the test has moved on to
 * about:blank by then, Chromium blocks its own request and logs two errors. A missing icon gives a
 * different error, with the status 404.
 * @param {ConsoleMessage} message
 */
function isLateIconRequest(message) {
  const text = message.text();
  if (text.includes("/icon.svg' from origin 'null' has been blocked")) return true;
  return message.location().url.endsWith("/icon.svg") && text.endsWith("net::ERR_FAILED");
}

/**
 * The violations of axe-core's rules.
 * @param {Page} page
 * @param {string[]} [rules] By default, all rules.
 */
export async function findViolations(page, rules) {
  if (!(await page.evaluate(() => "axe" in window)))
    await page.evaluate(requireTool("axe-core").source);
  const options = { resultTypes: ["violations"], runOnly: rules };
  /** @type {import("axe-core").Result[]} */
  const violations = await page.evaluate(
    `axe.run(${JSON.stringify(options)}).then(({ violations }) => violations)`,
  );
  return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
}
