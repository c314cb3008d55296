// A browser tab with the console's page, used as an operator uses it.

/** @import { Browser, Locator, Page } from "playwright-core" */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { inspect } from "node:util";
import { collectProblems, findViolations } from "../../src/chromium.js";
import { becomes, eventually, TIMEOUT_MS } from "./fixtures/processes.js";
import { serveFromSources } from "./sources.js";

const LAPTOP = { width: 1440, height: 900 };

export class Operator {
  /**
   * Opens a tab with an empty cache and no credentials.
   * @param {Browser} browser
   * @param {string} url The URL of the page, which ends with a slash.
   */
  static async start(browser, url) {
    const context = await browser.newContext({ viewport: LAPTOP, reducedMotion: "reduce" });
    context.setDefaultTimeout(TIMEOUT_MS);
    if (process.env.QUORATE_PAGES === "1") await serveFromSources(context, url);
    return new Operator(await context.newPage(), url);
  }

  /**
   * @param {Page} page
   * @param {string} url
   */
  constructor(page, url) {
    this.page = page;
    this.url = url;
    this.problems = collectProblems(page, url);
    this.main = page.getByRole("main");
    this.dialog = page.getByRole("dialog");
  }

  /** @param {string} route Such as `tree/app`. */
  async open(route) {
    await this.page.goto(`${this.url}#/${route.split("/").map(encodeURIComponent).join("/")}`);
  }

  /**
   * Opens a route in a new document, which has no state but the credentials.
   * @param {string} route
   */
  async load(route) {
    await this.page.goto("about:blank");
    await this.open(route);
  }

  /** Waits until the page has a view, and no part of it waits for its first data. */
  async hasLoaded() {
    await this.page.getByRole("navigation", { name: "Views" }).waitFor();
    await this.page.waitForFunction(() => !document.body.textContent.includes("Loading…"));
  }

  /**
   * Follows a link of the navigation bar.
   * @param {string} name
   */
  view(name) {
    return this.link(name, this.page.getByRole("navigation", { name: "Views" })).click();
  }

  /** @type {(name: string, within?: Locator | Page) => Locator} */
  button = (name, within = this.page) => within.getByRole("button", { name, exact: true });

  /** @type {(name: string, within?: Locator | Page) => Locator} */
  link = (name, within = this.main) => within.getByRole("link", { name, exact: true });

  /** @param {string} name */
  tab(name) {
    return this.page.getByRole("tab", { name, exact: true });
  }

  /** @param {string} name */
  heading(name) {
    return this.page.getByRole("heading", { name, exact: true, level: 1 });
  }

  /** @param {string} name */
  card(name) {
    return this.page.getByRole("region", { name, exact: true });
  }

  /**
   * Opens a row that has details, and returns it.
   * @param {string} name
   */
  async expand(name) {
    await this.card(name).locator("summary").click();
    return this.card(name);
  }

  /** @param {string} name */
  table(name) {
    return this.page.getByRole("table", { name, exact: true });
  }

  /**
   * A text field, a drop-down list or a check box.
   * @param {string} name
   */
  field(name) {
    const [first, ...rest] = /** @type {const} */ ([
      "textbox",
      "searchbox",
      "combobox",
      "checkbox",
    ]).map((role) => this.page.getByRole(role, { name, exact: true }));
    return rest.reduce((either, other) => either.or(other), first);
  }

  /**
   * Waits until an element, or an element with a role, contains a text.
   * @param {Locator | "alert" | "status"} where
   * @param {string | RegExp} text
   */
  sees(where, text) {
    const elements = typeof where === "string" ? this.page.getByRole(where) : where;
    return elements.filter({ hasText: text }).first().waitFor();
  }

  /**
   * The rows of a table. Each maps the column titles to the texts of its cells.
   * @param {string} name
   * @returns {Promise<Record<string, string>[]>}
   */
  rows(name) {
    return this.table(name).evaluate((/** @type {HTMLTableElement} */ table) => {
      const [titles, ...rows] = [...table.rows].map(({ cells }) =>
        // biome-ignore lint/performance/useDomNodeTextContent: it separates the lines of a cell
        [...cells].map(({ innerText }) => innerText.replace(/\s+/g, " ").trim()),
      );
      return rows.map((row) => Object.fromEntries(row.map((text, at) => [titles[at], text])));
    });
  }

  /**
   * @param {string} table
   * @param {string} title
   */
  async column(table, title) {
    return (await this.rows(table)).map((row) => row[title]);
  }

  /**
   * Waits until a column has exactly these texts.
   * @param {string} table
   * @param {string} title
   * @param {string[]} texts
   */
  seesColumn(table, title, texts) {
    return becomes(() => this.column(table, title), texts);
  }

  /**
   * Waits until a table has a row with these cells, and returns the row.
   * @param {string} table
   * @param {Record<string, string | RegExp>} cells
   */
  seesRow(table, cells) {
    return eventually(async () => {
      const rows = await this.rows(table);
      const found = rows.find((row) =>
        Object.entries(cells).every(([title, text]) =>
          typeof text === "string" ? row[title] === text : text.test(row[title]),
        ),
      );
      assert(found, `${table} has no row ${inspect(cells)}: ${inspect(rows.slice(0, 10))}`);
      return found;
    });
  }

  /**
   * Presses the open dialog's button, and waits until the action has succeeded.
   * @param {string} label
   */
  async confirm(label) {
    await this.button(label, this.dialog).click();
    await this.dialog.waitFor({ state: "hidden" });
  }

  /**
   * Presses a button, and returns the file that the page saves.
   * @param {string} label
   */
  async download(label) {
    const [file] = await Promise.all([
      this.page.waitForEvent("download"),
      this.button(label).click(),
    ]);
    return readFile(await file.path());
  }

  /**
   * Enters a new text for the open value, and proceeds to the diff.
   * @param {string} text
   */
  async editValue(text) {
    await this.button("Edit value").click();
    await this.field("Value").fill(text);
    await this.button("Review changes").click();
  }

  /**
   * Opens the login dialog and fills it in.
   * @param {"Digest" | "SASL"} scheme
   * @param {string} credentials `user:password`
   */
  async enterLogin(scheme, credentials) {
    const [user, password] = credentials.split(":");
    await this.page
      .getByRole("banner")
      .getByRole("button", { name: /^(Log in|Change login)$/ })
      .click();
    await this.field("Scheme").selectOption({ label: scheme });
    await this.field("User").fill(user);
    await this.field("Password").fill(password);
  }

  /** Adds the violations of accessibility rules, and any interpreted markup, to the problems. */
  async audit() {
    const { page } = this;
    const found = await findViolations(page);
    // The dark theme changes only colors.
    await page.emulateMedia({ colorScheme: "dark" });
    found.push(...(await findViolations(page, ["color-contrast", "link-in-text-block"])));
    await page.emulateMedia({ colorScheme: "light" });
    if ((await page.locator(".injected").count()) > 0) found.push("markup was interpreted");
    this.problems.push(...found.map((problem) => `${page.url()}: ${problem}`));
  }

  close() {
    return this.page.context().close();
  }
}
