// Serves the static site on loopback below a path prefix, and compares it with the binary.

/** @import { AddressInfo } from "node:net" */
/** @import { Request } from "../../../../../crates/simulation/lab/pages/types.js" */
/** @import { Test } from "./reader.js" */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname, join } from "node:path";
import { collectProblems } from "../../src/chromium.js";
import { requireUsage } from "../../src/script.js";
import { withLab } from "./harness.js";
import { formatLink, runTests, sandboxScript } from "./reader.js";

const PREFIX = "/courses/quorate/";
/** The laboratory must work under this policy. mdBook's pages have inline scripts. */
const POLICY =
  "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src 'self' data: blob:";
/** @type {Record<string, string>} */
const TYPES = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};
/** A module with the laboratory's exports, whose functions all execute `unreachable`. */
const TRAPPING_MODULE = Buffer.concat([
  Buffer.from(
    "0061736d01000000 0106016001 7f017f 03020100 0503010001 071b02".replaceAll(" ", ""),
    "hex",
  ),
  Buffer.from("\x06memory\x02\x00\x0erequest_buffer\x00\x00", "latin1"),
  Buffer.from("0a05010300000b", "hex"),
]);

const [binary, directory, ...rest] = process.argv.slice(2);
requireUsage(directory && rest.length === 0, "lab/site QUORATE SITE_DIRECTORY");

/** Served in place of lab.wasm while it is set. */
let substitute = /** @type {Buffer | undefined} */ (undefined);
const server = createServer(async (request, response) => {
  const { pathname } = new URL(request.url ?? "", "http://127.0.0.1");
  const name = pathname.replace(/\/$/, "/index.html").slice(PREFIX.length);
  const file =
    pathname.startsWith(PREFIX) && (await readFile(join(directory, name)).catch(() => false));
  if (!file) return response.writeHead(404).end();
  const type = TYPES[extname(name)] ?? "application/octet-stream";
  if (name.startsWith("laboratory/")) response.setHeader("content-security-policy", POLICY);
  response.writeHead(200, { "content-type": type });
  return response.end(name === "laboratory/lab.wasm" && substitute ? substitute : file);
});
await once(server.listen(0, "127.0.0.1"), "listening");
const siteUrl = `http://127.0.0.1:${/** @type {AddressInfo} */ (server.address()).port}${PREFIX}`;
const url = `${siteUrl}laboratory/`;

/** @type {Test} */
const manual = {
  name: "the manual's search finds a page, whose link opens a lesson",
  async body(reader) {
    // The reader's own tab may request nothing outside the laboratory.
    const page = await reader.page.context().newPage();
    const problems = collectProblems(page, siteUrl);
    try {
      await page.goto(siteUrl);
      await page.getByRole("button", { name: "Toggle Searchbar" }).click();
      await page.getByRole("searchbox").pressSequentially("split brain");
      await page
        .locator('#mdbook-searchresults a[href*="concepts/consensus.html"]')
        .first()
        .click();
      await page.locator('main a[href$="#lesson=why-three-servers"]').first().click();
      await page.locator(".workbench").waitFor();
      assert(page.url().startsWith(`${url}#lesson=why-three-servers`), page.url());

      await page.goto(`${siteUrl}manual/libraries/recipes.html`);
      await page.locator("code.language-rust").first().waitFor();
      assert.equal(await page.locator(".playground, .play-button").count(), 0);
      assert.deepEqual(problems, []);
    } finally {
      await page.close();
    }
  },
};

/** @type {Test} */
const works = {
  name: "the site plays a lesson, branches and refuses an invalid link",
  async body(reader) {
    const { page } = reader;
    await reader.open("");
    await page.locator(".preview .message").first().waitFor({ state: "attached" });
    await page.getByRole("link", { name: "Open a sandbox" }).click();
    await page.getByRole("slider").press("End");
    await reader.button(/^Run:/).click();
    await page.waitForURL(/check=.*at=\d*1$/);
    await reader.load("#lesson=missing");
    await page.getByRole("alert").filter({ hasText: "missing" }).waitFor();
  },
};

/** @type {Test} */
const traps = {
  name: "a trap gets a message, and so does the next one",
  async body(reader) {
    substitute = TRAPPING_MODULE;
    try {
      await reader.load(formatLink({ lesson: "any" }));
      const alert = reader.page.getByRole("alert").filter({ hasText: "The simulation crashed" });
      await alert.waitFor();
      await reader.button("Try again").click();
      await alert.waitFor();
    } finally {
      substitute = undefined;
    }
  },
};

/**
 * @param {string} name
 * @param {Request[]} requests
 * @returns {Test}
 */
function sameHashes(name, requests) {
  return {
    name: `${requests.length} ${name} have the same hash in WebAssembly as in the binary`,
    options: { reducedMotion: "reduce" },
    async body(reader) {
      await reader.load("");
      const differing = [];
      for (const request of requests) {
        const { check } = (await reader.lab.play(request)).script;
        assert(check);
        const inBrowser = await reader.page.evaluate(
          async ({ host, request }) =>
            (await (await import(host)).fetchPlayback(request)).script.check,
          { host: `${url}run/host.js`, request },
        );
        if (inBrowser !== check) differing.push(JSON.stringify(request));
      }
      assert.deepEqual(differing, []);
    },
  };
}

await withLab(binary, async (lab) => {
  const { catalog } = lab;
  await runTests({ ...lab, url }, [
    manual,
    works,
    traps,
    sameHashes(
      "lessons",
      catalog.lessons.map(({ id }) => ({ lesson: id })),
    ),
    sameHashes(
      "sandboxes",
      catalog.systems.map((system) => ({ run: sandboxScript(catalog, system) })),
    ),
  ]);
});
server.close();
