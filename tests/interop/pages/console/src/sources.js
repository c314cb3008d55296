// Serves the page from the source tree, so that a change of the page needs no new binary.

/** @import { BrowserContext } from "playwright-core" */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const DIRECTORIES = ["tools/console", "foundation/web"].map((crate) =>
  fileURLToPath(new URL(`../../../../../crates/${crate}/pages`, import.meta.url)),
);

/**
 * Intercepts the requests for the page's files. They keep the binary's content security policy.
 * @param {BrowserContext} context
 * @param {string} url The URL of the page, which ends with a slash.
 */
export async function serveFromSources(context, url) {
  const name = "content-security-policy";
  const policy = (await fetch(`${url}kit/look.css`)).headers.get(name) ?? "";
  const isFile = (/** @type {URL} */ { href }) =>
    href.startsWith(url) && !href.startsWith(`${url}api/`);
  await context.route(isFile, (route) => {
    const file = route.request().url().slice(url.length).split(/[?#]/)[0] || "index.html";
    const path = DIRECTORIES.map((directory) => join(directory, file)).find(existsSync);
    return route.fulfill(path ? { path, headers: { [name]: policy } } : { status: 404 });
  });
}
