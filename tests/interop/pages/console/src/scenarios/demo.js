// `quorate demo`: a failover and a compensated saga with each engine, and every other control once.

/** @import { Scenario } from "../browser.js" */
/** @import { Fixture } from "../fixtures/processes.js" */
/** @import { Operator } from "../operator.js" */
import assert from "node:assert/strict";
import { act, seesProcess, seesWrites, select, shapes } from "../demo-page.js";
import { startDemo } from "../fixtures/console.js";
import { becomes, eventually } from "../fixtures/processes.js";
import { fitsScreens } from "./layout.js";

const ENGINES = (process.env.DEMO_ENGINES ?? "zab,raft,paxos,totem").split(",");
const FAULTS = [
  ["Kill", "Restart"],
  ["Pause", "Resume"],
  ["Cut off", "Reconnect"],
];
const SERVING = "(Leader|Follower|In the ring)$";
/** With Totem, any member will do. */
const LEADS = /^member-\d: (Leader|In the ring)$/;
const PHONE = { width: 390, height: 800 };

/** @type {Scenario} */
export async function failover(fixture, visit) {
  for (const engine of ENGINES) {
    const { url, process } = await startDemo(fixture, engine);
    const operator = await visit(url);
    await operator.open("ensemble");
    await operator.seesRow("Members", { Engine: new RegExp(engine, "i") });
    if (engine === "totem") await showsNoLeader(operator);
    await operator.view("Transactions");
    await operator.button("Give up payment").click();
    await operator.confirm("Give up");
    await operator.view("Demo");
    for (const [fault, repair] of FAULTS) {
      const leader = await seesProcess(operator, LEADS);
      await act(operator, fault, leader);
      await hasRole(operator, leader, fault === "Cut off" ? "No quorum" : "No response");
      await seesProcess(operator, LEADS);
      await clientsAvoid(operator, leader);
      await tasksContinue(operator);
      if (fault === "Kill") {
        await opensLesson(operator);
        await compensates(operator);
      }
      await act(operator, repair, leader);
      await hasRole(operator, leader, SERVING);
    }
    await operator.seesRow("Orders", { Order: "1", Payment: "The refund failed", Saga: "Aborted" });
    await operator.page.goto("about:blank");
    await process.kill("SIGINT");
    assert.equal(process.child.exitCode, 0, process.log());
  }
}

/** @type {Scenario} */
export async function demo(fixture, visit) {
  const operator = await visit((await startDemo(fixture, "zab")).url);
  await everyViewHasContent(operator);
  await operator.open("");
  await opensLesson(operator);
  await operator.audit();
  await worksByKeyboard(operator);
  await commandsWork(operator, fixture);
  await mastersAreReplaced(operator);
  await ordersOutlastFaults(operator);
  await registryNeedsNoQuorum(operator);
  await fitsScreens(operator, "demo");
  await operator.page.setViewportSize(PHONE);
  await act(operator, "Restart", "member-2");
  await operator.audit();
}

/** @type {(operator: Operator, name: string, role: string) => Promise<unknown>} */
const hasRole = (operator, name, role) => seesProcess(operator, new RegExp(`^${name}: ${role}`));

/** @param {Operator} operator */
async function showsNoLeader(operator) {
  await operator.seesColumn("Members", "Role", Array(3).fill("In the ring"));
  await operator.table("Recent rings").waitFor();
  assert.doesNotMatch(String(await operator.main.textContent()), /leader/i);
}

/** @type {(operator: Operator, member: string) => Promise<void>} */
async function clientsAvoid(operator, member) {
  const others = new RegExp(`^worker-.*connected to (?!${member})`);
  await becomes(() => shapes(operator, others).count(), 3);
  await seesWrites(operator, "continue");
}

/** @param {Operator} operator */
async function worksByKeyboard(operator) {
  const { keyboard } = operator.page;
  await select(operator, "member-3");
  for (const key of ["ArrowRight", "Tab", "Tab", "Enter"]) await keyboard.press(key);
  await hasRole(operator, "tx-server", "Not serving, paused");
  await keyboard.press("Enter");
  await hasRole(operator, "tx-server", "Serving");
  for (const key of ["Shift+Tab", "Shift+Tab", "ArrowLeft"]) await keyboard.press(key);
  await operator.card("member-3").waitFor();
}

/** @type {(operator: Operator, at: number) => Promise<string | null>} */
const workFact = (operator, at) => operator.main.getByRole("definition").nth(at).textContent();

/**
 * Waits for two more tasks, because the page may not show the last one before a fault yet.
 * @param {Operator} operator
 */
async function tasksContinue(operator) {
  const exceeds = (/** @type {number} */ earlier) =>
    eventually(async () => {
      const done = Number(await workFact(operator, 0));
      assert(done > earlier, `${done} tasks are done`);
      return done;
    });
  await exceeds((await exceeds(-1)) + 1);
}

/** @param {Operator} operator */
async function opensLesson(operator) {
  const [lesson] = await Promise.all([
    operator.page.context().waitForEvent("page"),
    operator.link("Open the lesson").click(),
  ]);
  await lesson.getByRole("button", { name: /^Next/ }).first().waitFor();
  await lesson.close();
}

/**
 * Returns the text of the order's first cell.
 * @type {(operator: Operator, button: string) => Promise<string>}
 */
async function placeOrder(operator, button) {
  await operator.button(button).click();
  const title = await operator.page.getByRole("status").getByText("You placed").textContent();
  return `${title?.match(/\d+/)} (yours)`;
}

/** @param {Operator} operator */
async function compensates(operator) {
  await operator.seesRow("Orders", {
    Order: await placeOrder(operator, "Place an order that fails"),
    Stock: "Reserved, then released",
    Payment: "Charged, then refunded",
    Shipping: "Refused",
    Saga: "Aborted",
  });
}

/** @param {Operator} operator */
async function everyViewHasContent(operator) {
  for (const [route, text] of [
    ["ensemble", "Healthy: 3 of 3"],
    ["tree/demo/workers", "worker-3"],
    ["sessions", "127.0.0.1"],
    ["top", "digest:worker-1"],
    ["locks", "/demo/master"],
    ["locks", "/demo/lock"],
    ["registry/services", "shipping"],
    ["registry/nodes", "agent-3"],
    ["registry/keys/shop/", "currency"],
    ["registry/sessions", "shop"],
    ["transactions", "press Retry"],
  ]) {
    await operator.load(route);
    await operator.sees(operator.main, text);
  }
  await operator.seesRow("Orders", { Order: "1", Saga: "Compensating" });
  await operator.sees(operator.card("Transaction “order 1”"), "Compensating");
  assert.doesNotMatch(String(await operator.main.textContent()), /suspended/i);
  const { Order } = await operator.seesRow("Orders", { Saga: "Committed" });
  await operator.seesRow("Recent outcomes", { "Key or ID": `order ${Order}`, State: "Committed" });
  await operator.button("Retry payment").click();
  await operator.confirm("Retry");
  await operator.seesRow("Orders", {
    Order: "1",
    Payment: "Charged, then refunded",
    Saga: "Aborted",
  });
}

/** @type {(operator: Operator, fixture: Fixture) => Promise<void>} */
async function commandsWork(operator, fixture) {
  const lines = await operator.card("Try in a terminal").locator(".mono").allTextContents();
  const [workers, lock, health] = lines.map((line) => fixture.run(["sh", "-c", line]));
  assert.equal(await workers, "[worker-1, worker-2, worker-3]\n");
  assert.match(await health, /payment/);
  await eventually(async () => assert.equal(await workFact(operator, 1), "you"));
  await lock;
}

/** @param {Operator} operator */
async function mastersAreReplaced(operator) {
  for (const [fault, repair] of FAULTS) {
    const master = await seesProcess(operator, /: Master/);
    await act(operator, fault, master);
    await hasRole(operator, master, "No session");
    await tasksContinue(operator);
    await act(operator, repair, master);
    await hasRole(operator, master, "Worker");
  }
}

/** @param {Operator} operator */
async function ordersOutlastFaults(operator) {
  for (const [fault, repair] of FAULTS) {
    await act(operator, fault, "payment");
    await hasRole(operator, "payment", "Critical");
    const Order = await placeOrder(operator, "Place an order");
    await operator.seesRow("Orders", { Order, Stock: "Reserved", Payment: "–", Saga: "Running" });
    if (fault === "Kill") {
      await operator.view("Transactions");
      await operator.sees(operator.main, "It is running, and waits for a service.");
      await operator.view("Demo");
      await act(operator, "Restart", "tx-server");
    }
    await act(operator, repair, "payment");
    await hasRole(operator, "payment", "Healthy");
    await operator.seesRow("Orders", { Order, Shipping: "Booked", Saga: "Committed" });
  }
}

/** @param {Operator} operator */
async function registryNeedsNoQuorum(operator) {
  for (const name of ["member-1", "member-2"]) await act(operator, "Kill", name);
  await operator.sees("status", "there is no quorum");
  await hasRole(operator, "member-3", "No quorum");
  await seesWrites(operator, "stop");
  await act(operator, "Kill", "agent-1");
  await hasRole(operator, "agent-1", "Failed");
  await hasRole(operator, "payment", "Healthy");
  await operator.audit();
  await act(operator, "Restart", "agent-1");
  await hasRole(operator, "stock", "Healthy");
  await act(operator, "Restart", "member-1");
  await tasksContinue(operator);
  await compensates(operator);
}
