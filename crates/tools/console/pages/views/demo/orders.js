// The orders of the demo's shop, with what each service has done.

/** @import { DemoOrder } from "../../types.js" */
/** @import { ComponentChildren } from "../../vendor/preact.js" */
import { refresh, usePoll } from "../../core/poll.js";
import { Card } from "../../kit/forms.js";
import { table } from "../../kit/table.js";
import { h, useEffect } from "../../kit/view.js";
import { note } from "../../parts/common.js";
import { loaded } from "../../parts/loaded.js";
import { stateBadge } from "../transactions/wording.js";

/**
 * @param {DemoOrder[]} orders
 * @param {ComponentChildren} whereToRetry
 */
export function orderTable(orders, whereToRetry) {
  const steps = ["Stock", "Payment", "Shipping"].map((title, at) => ({
    title,
    cell: (/** @type {DemoOrder} */ order) => order.steps[at],
  }));
  const rows = table({
    label: "Orders",
    rows: orders,
    rowKey: ({ number }) => String(number),
    columns: [
      {
        title: "Order",
        class: "tight",
        cell: ({ number, isUsers }) => (isUsers ? h("b", null, `${number} (yours)`) : number),
      },
      ...steps,
      { title: "Saga", cell: (order) => (order.state === "new" ? null : stateBadge(order)) },
    ],
  });
  const isStuck = orders.some(({ hasStuckStep }) => hasStuckStep);
  const remarks = [
    "Shipping refuses every third sample order on purpose.",
    isStuck && [" The refund of order 1 is stuck on purpose too: press Retry ", whereToRetry, "."],
  ];
  return h("div", { class: "demo-orders" }, rows, note(remarks));
}

/** For the transaction view, which otherwise lists only what needs an operator. */
export function DemoOrders() {
  const poll = usePoll("demo", {}, { everyMs: 1000 });
  // The other cards poll less often, and would contradict this table for seconds.
  useEffect(refresh, [poll.data?.orders.map(({ state }) => state).join()]);
  return h(
    Card,
    { title: "The demo's orders" },
    loaded(poll, ({ orders }) => orderTable(orders, "above")),
  );
}
