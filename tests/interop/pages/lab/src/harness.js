// Starts the laboratory and Chromium for the tests, the benchmark and the screenshots.

/** @import { Browser } from "playwright-core" */
/** @import { Catalog, Playback, Request } from "../../../../../crates/simulation/lab/pages/types.js" */
import { spawn } from "node:child_process";
import { launchChromium } from "../../src/chromium.js";
import { addressOf } from "../../src/script.js";

/**
 * @typedef {object} Lab
 * @property {string} url
 * @property {Browser} browser
 * @property {Catalog} catalog
 * @property {(request: Request) => Promise<Playback>} play Asks the binary directly.
 */

/**
 * Runs `body` with a laboratory on a free port and a browser, and stops both afterwards.
 * @param {string} binary
 * @param {(lab: Lab) => Promise<void>} body
 */
export async function withLab(binary, body) {
  const child = spawn(binary, ["lab", "--port", "0"], { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => child.kill());
  const url = await addressOf(child.stdout);
  const ask = async (/** @type {Request} */ request) => {
    const headers = { "content-type": "application/json" };
    const response = await fetch(`${url}api`, {
      method: "POST",
      headers,
      body: JSON.stringify(request),
    });
    const result = await response.json();
    if (result.error) throw new Error(result.error);
    return result;
  };
  const browser = await launchChromium();
  try {
    const { catalog } = await ask("catalog");
    await body({ url, browser, catalog, play: async (request) => (await ask(request)).playback });
  } finally {
    await browser.close();
    child.kill();
  }
}
