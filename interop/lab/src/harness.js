// Starts the laboratory and Chromium for the tests, the benchmark and the screenshots.

/** @import { Browser } from "playwright-core" */
/** @import { Catalog, Playback, Request } from "../../../crates/tools/lab/pages/types.js" */
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { createInterface } from "node:readline";

const cache = process.env.QUORATE_CACHE ?? join(homedir(), ".cache/quorate");
/** Loads the packages that .ci/install keeps outside the repository. */
export const requireTool = createRequire(join(cache, "pages/package.json"));

/**
 * @typedef {object} Lab
 * @property {string} url
 * @property {Browser} browser
 * @property {Catalog} catalog
 * @property {(request: Request) => Promise<Playback>} play Asks the binary directly.
 */

/**
 * Exits with the usage unless the arguments are valid.
 * @param {unknown} isValid
 * @param {string} usage
 */
export function requireUsage(isValid, usage) {
  if (isValid) return;
  console.error(`usage: interop/lab/${usage}`);
  process.exit(2);
}

/**
 * Runs `body` with a laboratory on a free port and a browser, and stops both afterwards.
 * @param {string} binary
 * @param {(lab: Lab) => Promise<void>} body
 */
export async function withLab(binary, body) {
  const child = spawn(binary, ["lab", "--port", "0"], { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => child.kill());
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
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
  const browser = await launch();
  try {
    const { catalog } = await ask("catalog");
    await body({ url, browser, catalog, play: async (request) => (await ask(request)).playback });
  } finally {
    await browser.close();
    child.kill();
  }
}

/** @param {NodeJS.ReadableStream} output */
async function addressOf(output) {
  for await (const line of createInterface({ input: output })) {
    const address = line.match(/http:\/\/127\.0\.0\.1:\d+\//);
    if (address) return address[0];
  }
  throw new Error("the laboratory exited without printing its address");
}

function launch() {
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
