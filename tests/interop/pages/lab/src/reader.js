// A browser tab, operated as a reader operates it, and the runner of the tests.

/** @import { BrowserContextOptions, Page } from "playwright-core" */
/** @import { Chapter } from "../../../../../crates/simulation/lab/pages/types.js" */
/** @import { Lab } from "./harness.js" */
import assert from "node:assert/strict";
import { formatLink, parseLink } from "../../../../../crates/simulation/lab/pages/run/link.js";
import { sandboxScript } from "../../../../../crates/simulation/lab/pages/run/script.js";
import { collectProblems, findViolations } from "../../src/chromium.js";
import { report } from "../../src/script.js";
import { findHiddenHighlights } from "./highlights.js";

export { formatLink, sandboxScript };

const PROJECTOR = { width: 1280, height: 720 };
export const PHONE = { width: 390, height: 844 };
export const TABLET = { width: 820, height: 1180 };

export class Reader {
  /**
   * @param {Lab} lab
   * @param {BrowserContextOptions} [options]
   */
  static async start(lab, options) {
    const context = await lab.browser.newContext({
      viewport: PROJECTOR,
      permissions: ["clipboard-read", "clipboard-write"],
      ...options,
    });
    context.setDefaultTimeout(60_000);
    return new Reader(lab, await context.newPage());
  }

  /**
   * @param {Lab} lab
   * @param {Page} page
   */
  constructor(lab, page) {
    this.lab = lab;
    this.page = page;
    // Chromium logs each response with status 4xx, and a refused script gets one.
    this.problems = collectProblems(
      page,
      lab.url,
      (message) => message.location().url === `${lab.url}api` && /status of 4/.test(message.text()),
    );
  }

  /**
   * Loads the page anew with a link.
   * @param {string} fragment
   */
  async load(fragment) {
    if (this.page.url() !== "about:blank") await this.page.goto("about:blank");
    await this.page.goto(this.lab.url + fragment);
  }

  /**
   * Follows a valid link, and waits for its screen.
   * @param {string} fragment
   */
  async open(fragment) {
    const { page } = this;
    if (page.url() === "about:blank") await this.load(fragment);
    else await this.#follow(fragment);
    await page.locator(".workbench, .preview").waitFor();
    await this.#drawn();
  }

  /** Waits until the drawings have measured their panels. */
  async #drawn() {
    await this.page
      .locator(":is(.cluster, .space-time):not(:has(svg))")
      .first()
      .waitFor({ state: "detached" });
    await this.page.evaluate(
      () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
    );
  }

  /** @param {string} fragment */
  async #follow(fragment) {
    const { page } = this;
    // An invalid link discards the old screen and its state, in less time than a reload takes.
    await page.evaluate(() => {
      delete document.documentElement.dataset.theme;
      location.hash = "reset";
    });
    await page.locator(".notice").waitFor();
    await page.evaluate((fragment) => location.assign(fragment || "#"), fragment);
  }

  /**
   * The script of a system's sandbox.
   * @param {string} id
   */
  sandbox(id) {
    const system = this.lab.catalog.systems.find((each) => each.id === id);
    assert(system, `no system ${id}`);
    return sandboxScript(this.lab.catalog, system);
  }

  /** @param {string | RegExp} name */
  button(name) {
    return this.page.getByRole("button", { name, exact: true });
  }

  /** @param {string} name */
  tab(name) {
    return this.page.getByRole("tab", { name, exact: true });
  }

  /** @param {string[]} keys */
  async press(...keys) {
    for (const key of keys) await this.page.keyboard.press(key);
  }

  async cursor() {
    const duration = await this.page.locator(".clock").getAttribute("datetime");
    return Number(duration?.replace(/\D/g, ""));
  }

  /** @param {number} time */
  async cursorReaches(time) {
    await this.page.locator(`.clock[datetime="PT${(time / 1e6).toFixed(6)}S"]`).waitFor();
  }

  /** The script in the address bar. */
  async script() {
    const source = parseLink(await this.page.evaluate(() => location.hash))?.source;
    assert(source && "run" in source, "the address holds no script");
    return source.run;
  }

  /**
   * Performs an action that runs another script, and returns that script once its run is shown.
   * @param {() => Promise<unknown>} action
   */
  async rerun(action) {
    const { page } = this;
    const isApi = (/** @type {{ url: () => string }} */ response) =>
      response.url().endsWith("/api");
    await Promise.all([page.waitForResponse(isApi), action()]);
    await page.locator('main[aria-busy="false"]').waitFor();
    assert.deepEqual(await page.getByRole("alert").allTextContents(), []);
    return this.script();
  }

  /** Fails on any violation of axe-core's rules. */
  async checkAccessibility() {
    assert.deepEqual(await findViolations(this.page), []);
  }

  /**
   * Fails unless everything that a chapter points at is highlighted, and can be read.
   * @param {Chapter} chapter
   */
  async checkHighlights({ caption, highlights }) {
    await this.#drawn();
    assert.deepEqual(await this.page.evaluate(findHiddenHighlights, highlights), [], caption);
  }

  /** Fails if the page scrolls, a button or a counter is cut off, or a drawing has a coordinate that is not a number. */
  async checkLayout() {
    const faults = await this.page.evaluate(() => {
      const { scrollWidth, scrollHeight } = document.documentElement;
      return {
        scrolls: scrollWidth > innerWidth || scrollHeight > innerHeight,
        cutOff: [...document.querySelectorAll(".bar button, .counters dd")]
          .filter((element) => {
            const [own, panel] = [element, element.closest(".panel") ?? element].map((each) =>
              each.getBoundingClientRect(),
            );
            return own.right > panel.right + 1 || own.bottom > panel.bottom + 1;
          })
          .map(({ textContent }) => textContent),
        invalid: [...document.querySelectorAll(".drawing")].some(({ innerHTML }) =>
          /NaN|undefined|Infinity/.test(innerHTML),
        ),
      };
    });
    assert.deepEqual(faults, { scrolls: false, cutOff: [], invalid: false });
  }
}

/**
 * @typedef {{ name: string, options?: BrowserContextOptions,
 *   body: (reader: Reader) => Promise<void> }} Test
 */

/**
 * Runs the tests one after another, prints the totals and sets the exit code.
 * @param {Lab} lab
 * @param {Test[]} tests
 */
export async function runTests(lab, tests) {
  // The tests share one tab, since a new one costs more than most tests.
  const reader = await Reader.start(lab);
  await report(tests, async ({ options, body }) => {
    const { viewport, colorScheme = "light", reducedMotion = "no-preference" } = options ?? {};
    await reader.page.setViewportSize(viewport ?? PROJECTOR);
    await reader.page.emulateMedia({ colorScheme, reducedMotion });
    try {
      await body(reader);
      assert.deepEqual(reader.problems, []);
    } finally {
      for (const problem of reader.problems.splice(0)) console.log(problem);
    }
  });
}
