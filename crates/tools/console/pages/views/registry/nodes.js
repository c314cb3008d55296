// The registry's nodes, which the calls name hosts.

/** @import { Mood } from "../../kit/forms.js" */
/** @import { Host, HostDetail } from "../../types.js" */
import { capitalized, number } from "../../core/format.js";
import { usePoll } from "../../core/poll.js";
import { links } from "../../core/route.js";
import { allowsWrites } from "../../core/state.js";
import { Badge, Card, Facts } from "../../kit/forms.js";
import { Fragment, h } from "../../kit/view.js";
import { Heading, link, mono, note } from "../../parts/common.js";
import { list } from "../../parts/lists.js";
import { loaded } from "../../parts/loaded.js";
import {
  CHECK_COLUMNS,
  DETAIL_POLL_MS,
  LIST_POLL_MS,
  MaintenanceButton,
  Metadata,
  statusBadge,
  WORST_FIRST,
} from "./health.js";

/** @type {Record<string, Mood>} */
const STATES = { alive: "good", leaving: "warn", failed: "bad" };

/** @param {Host} host */
const stateCell = ({ state, isInMaintenance }) =>
  h(
    "span",
    { class: "row" },
    h(Badge, { mood: STATES[state] ?? "neutral" }, capitalized(state)),
    isInMaintenance && h(Badge, { mood: "warn" }, "Maintenance"),
  );

/** @param {{ agent: number }} props */
export function NodeList({ agent }) {
  const poll = usePoll("hosts", { agent }, { everyMs: LIST_POLL_MS });
  const content = loaded(poll, ({ hosts, own }) =>
    list({
      label: "Nodes",
      noun: "node",
      rows: hosts,
      text: ({ name, address, state, status }) => `${name} ${address} ${state} ${status}`,
      rowKey: ({ name }) => name,
      empty: "There are no nodes that your token may read.",
      columns: [
        {
          title: "Node",
          class: "wraps",
          cell: ({ name }) => [
            link(links.registry(agent, "nodes", name), name),
            name === own && note("the chosen agent"),
          ],
          sortBy: ({ name }) => name,
        },
        { title: "Address", class: "wraps", cell: ({ address }) => mono(address) },
        { title: "State", cell: stateCell, sortBy: ({ state }) => state },
        {
          title: "Health",
          cell: ({ status }) => statusBadge(status),
          sortBy: ({ status }) => WORST_FIRST[status],
        },
        {
          title: "Failing checks",
          class: "number",
          cell: ({ failingChecks }) => number(failingChecks),
        },
      ],
    }),
  );
  return h(Fragment, null, h(Heading, { title: "Nodes" }), h("div", { class: "card" }, content));
}

/** @param {{ agent: number, name: string }} props */
export function OneNode({ agent, name }) {
  const poll = usePoll("host", { agent, name }, { everyMs: DETAIL_POLL_MS });
  return h(
    Fragment,
    null,
    h(Heading, { title: name, trail: [["Nodes", links.registry(agent, "nodes")]] }),
    loaded(poll, (detail) => h(Detail, { agent, ...detail })),
  );
}

/** @param {HostDetail & { agent: number }} props */
function Detail({ agent, host, meta, instances, checks }) {
  const { name, ownAgent } = host;
  const actions =
    allowsWrites() &&
    ownAgent !== null &&
    h(MaintenanceButton, {
      agent: ownAgent,
      host: name,
      instance: null,
      isOn: host.isInMaintenance,
    });
  const hosted = list({
    label: "Instances",
    noun: "instance",
    rows: instances,
    size: 25,
    text: ({ service, id, port }) => `${service} ${id} ${port}`,
    rowKey: ({ id }) => id,
    empty: "This node has no instances.",
    columns: [
      {
        title: "Service",
        class: "wraps",
        cell: ({ service }) => link(links.registry(agent, "services", service), service),
      },
      { title: "Instance", class: "wraps", cell: ({ id }) => id },
      { title: "Port", class: "number", cell: ({ port }) => port || null },
    ],
  });
  const checked = list({
    label: "Checks",
    noun: "check",
    rows: checks.toSorted((a, b) => WORST_FIRST[a.status] - WORST_FIRST[b.status]),
    size: 25,
    text: ({ id, name, status, instance, output }) =>
      `${id} ${name} ${status} ${instance ?? ""} ${output}`,
    rowKey: ({ id }) => id,
    empty: "This node has no checks.",
    columns: CHECK_COLUMNS,
  });
  return h(
    Fragment,
    null,
    h(
      Card,
      { title: "Node", actions },
      h(Facts, {
        facts: [
          ["State", stateCell(host)],
          ["Health", statusBadge(host.status)],
          ["Address", mono(host.address)],
          ["Failing checks", number(host.failingChecks)],
        ],
      }),
      h(Metadata, { meta }),
      allowsWrites() &&
        ownAgent === null &&
        h(
          "p",
          { class: "hint" },
          `Maintenance needs the agent on ${name}, which this console was not started with. ` +
            "You can disable each instance on its service's page.",
        ),
    ),
    h(Card, { title: "Instances" }, hosted),
    h(Card, { title: "Checks" }, checked),
  );
}
