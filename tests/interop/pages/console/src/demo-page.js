// What a user does and sees in the picture of `quorate demo`.

/** @import { Operator } from "./operator.js" */
import assert from "node:assert/strict";
import { eventually } from "./fixtures/processes.js";

/**
 * The shapes whose labels match, such as `worker-1: Master, connected to member-2`.
 * @type {(operator: Operator, label: RegExp) => ReturnType<Operator["button"]>}
 */
export const shapes = (operator, label) =>
  operator.page.getByRole("toolbar", { name: "Processes" }).getByRole("button", { name: label });

/**
 * Waits until the label of a process matches, and returns the name of that process.
 * @type {(operator: Operator, label: RegExp) => Promise<string>}
 */
export async function seesProcess(operator, label) {
  const text = await shapes(operator, label).first().getAttribute("aria-label");
  return String(text).split(":")[0];
}

/** @type {(operator: Operator, name: string) => Promise<void>} */
export const select = (operator, name) => shapes(operator, new RegExp(`^${name}:`)).click();

/** @type {(operator: Operator, action: string, name: string) => Promise<void>} */
export async function act(operator, action, name) {
  await select(operator, name);
  await operator.button(`${action} ${name}`).click();
  await operator.sees("status", new RegExp(`^You ${action}e?d? ${name}\\.`, "i"));
}

/**
 * Waits until the chart's newest value says that the ensemble commits writes, or that it does not.
 * @type {(operator: Operator, expected: "continue" | "stop") => Promise<void>}
 */
export function seesWrites(operator, expected) {
  const chart = operator.page.getByRole("img", { name: /^Writes per second/ });
  const pattern = expected === "stop" ? /now 0,/ : /now [1-9]/;
  return eventually(async () =>
    assert.match(String(await chart.getAttribute("aria-label")), pattern),
  );
}
