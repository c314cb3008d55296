// Statuses, checks and maintenance, which services and nodes share.

/** @import { Mood } from "../../kit/forms.js" */
/** @import { Check, CheckStatus } from "../../types.js" */
import { call } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { openDialog } from "../../core/state.js";
import { Badge, Button, Facts, TextField } from "../../kit/forms.js";
import { h, useState } from "../../kit/view.js";
import { ActionDialog } from "../../parts/action-dialog.js";
import { note } from "../../parts/common.js";

/** Agents answer from memory, but a list can have 10,000 rows. */
export const LIST_POLL_MS = 3000;
export const DETAIL_POLL_MS = 2000;

/** @type {Record<CheckStatus, Mood>} */
export const MOODS = { passing: "good", warning: "warn", critical: "bad" };

/** @type {Record<CheckStatus, number>} */
export const WORST_FIRST = { critical: 0, warning: 1, passing: 2 };

/** @param {CheckStatus} status */
export const statusBadge = (status) => h(Badge, { mood: MOODS[status] }, capitalized(status));

/** @param {string[]} tags */
export const tagList = (tags) =>
  h(
    "span",
    { class: "row tag-list" },
    tags.map((tag) => h(Badge, { mood: "neutral" }, tag)),
  );

/** @param {{ meta: Record<string, string | undefined> }} props */
export function Metadata({ meta }) {
  const facts = Object.entries(meta);
  if (facts.length === 0) return null;
  return h("div", { class: "metadata" }, h("h3", null, "Metadata"), h(Facts, { facts }));
}

/** @type {import("../../kit/table.js").Column<Check>[]} */
export const CHECK_COLUMNS = [
  {
    title: "Check",
    class: "wraps check",
    cell: ({ name, id, instance }) => [
      name || id,
      note(instance === null ? "of the node" : `of ${instance}`),
    ],
  },
  { title: "Status", class: "check-status", cell: ({ status }) => statusBadge(status) },
  {
    title: "Output",
    class: "wraps",
    cell: ({ output }) => (output ? h("pre", { class: "output", tabIndex: 0 }, output) : null),
  },
];

/**
 * A node, or with `instance` one of its instances. `agent` is the node's own agent.
 * @typedef {{ agent: number, host: string, instance: string | null, isOn: boolean }} Maintenance
 */

/** @param {Maintenance} props `isOn` is the current state. */
export function MaintenanceButton(props) {
  return h(Button, {
    label: props.isOn ? "End maintenance" : "Start maintenance",
    class: "small",
    onClick: () => openDialog(h(MaintenanceDialog, props)),
  });
}

/** @param {Maintenance} props */
function MaintenanceDialog({ agent, host, instance, isOn }) {
  const [reason, setReason] = useState("");
  const subject = instance === null ? host : `${instance} on ${host}`;
  const affected = instance === null ? "this node's instances" : "this instance";
  const label = isOn ? "End maintenance" : "Start maintenance";
  async function run() {
    await call("setMaintenance", { agent, instance, isOn: !isOn, reason });
    return `${isOn ? "Ended" : "Started"} the maintenance of ${subject}.`;
  }
  return h(
    ActionDialog,
    { title: label, subject, label, run },
    isOn
      ? h(
          "p",
          null,
          `Clients will get ${affected} again, unless a check or an override prevents it.`,
        )
      : [
          h("p", null, `Clients will not get ${affected} until the maintenance ends.`),
          h(TextField, { label: "Reason", value: reason, onInput: setReason, hasFocus: true }),
        ],
  );
}
