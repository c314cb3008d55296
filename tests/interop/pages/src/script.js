// What every script needs: installed tools, its usage, a server's address, and a test report.

import { createRequire } from "node:module";
import { homedir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** The directory into which .ci/install installs. */
export const cache = process.env.QUORATE_CACHE ?? join(homedir(), ".cache/quorate");
/** Loads the packages that .ci/install keeps outside the repository. */
export const requireTool = createRequire(join(cache, "pages/package.json"));

// A signal would otherwise skip the handlers of "exit", which stop the child processes.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));

/**
 * Exits with the usage unless the arguments are valid.
 * @param {unknown} isValid
 * @param {string} usage
 */
export function requireUsage(isValid, usage) {
  if (isValid) return;
  console.error(`usage: tests/interop/pages/${usage}`);
  process.exit(2);
}

/**
 * The first loopback URL that a server prints.
 * @param {NodeJS.ReadableStream} output
 */
export async function addressOf(output) {
  for await (const line of createInterface({ input: output })) {
    const address = line.match(/http:\/\/127\.0\.0\.1:\d+\//);
    if (address) return address[0];
  }
  throw new Error("the server exited without printing its address");
}

/**
 * Runs tests one after another, prints the totals and sets the exit code.
 * @template {{ name: string }} T
 * @param {T[]} tests
 * @param {(test: T) => Promise<void>} run
 */
export async function report(tests, run) {
  let failed = 0;
  for (const test of tests) {
    const started = performance.now();
    try {
      await run(test);
      console.log(`ok    ${test.name} (${((performance.now() - started) / 1000).toFixed(1)} s)`);
    } catch (error) {
      failed += 1;
      console.log(`FAIL  ${test.name}\n${error instanceof Error ? error.stack : error}`);
    }
  }
  console.log(`${tests.length - failed} passed, ${failed} failed`);
  process.exitCode = failed > 0 ? 1 : 0;
}

/**
 * The value that a share of the samples does not exceed.
 * @param {number[]} samples
 * @param {number} share
 */
export function quantile(samples, share) {
  const sorted = [...samples].sort((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)];
}
