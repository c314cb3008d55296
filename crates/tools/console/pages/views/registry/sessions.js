// The sessions of Consul's API.

/** @import { AgentSession } from "../../types.js" */
import { call } from "../../core/api.js";
import { usePoll } from "../../core/poll.js";
import { links } from "../../core/route.js";
import { allowsWrites, openDialog } from "../../core/state.js";
import { Button } from "../../kit/forms.js";
import { Fragment, h } from "../../kit/view.js";
import { ActionDialog } from "../../parts/action-dialog.js";
import { Heading, link } from "../../parts/common.js";
import { list } from "../../parts/lists.js";
import { loaded } from "../../parts/loaded.js";
import { LIST_POLL_MS } from "./health.js";

/** @param {{ agent: number, name: string }} props With a name, the list has only that session. */
export function AgentSessionList({ agent, name: only }) {
  const poll = usePoll("agentSessions", { agent }, { everyMs: LIST_POLL_MS });
  /** @param {AgentSession} session */
  const endButton = (session) =>
    h(Button, {
      label: "End",
      name: `End session ${session.name || session.id}`,
      class: "small danger",
      onClick: () => confirmEnd(agent, session),
    });
  const content = loaded(poll, ({ sessions }) =>
    list({
      label: "Sessions",
      noun: "session",
      rows: only ? sessions.filter(({ id }) => id === only) : sessions,
      text: ({ id, name, host }) => `${id} ${name} ${host}`,
      rowKey: ({ id }) => id,
      empty: only ? "This session has ended." : "There are no sessions that your token may read.",
      columns: [
        {
          title: "Session",
          class: "wraps",
          cell: ({ id }) =>
            h("a", { class: "mono", href: links.registry(agent, "sessions", id) }, id),
        },
        {
          title: "Name",
          class: "wraps",
          cell: ({ name }) => name || null,
          sortBy: ({ name }) => name,
        },
        {
          title: "Node",
          class: "wraps",
          cell: ({ host }) => link(links.registry(agent, "nodes", host), host),
          sortBy: ({ host }) => host,
        },
        { title: "TTL", cell: ({ ttl }) => ttl || null },
        { title: "Behavior", cell: ({ behavior }) => behavior },
        { title: "Checks", class: "wraps", cell: ({ checks }) => checks.join(", ") || null },
        allowsWrites() && { title: "Actions", class: "actions", cell: endButton },
      ],
    }),
  );
  return h(
    Fragment,
    null,
    h(Heading, {
      title: only ? `Session ${only}` : "Sessions",
      trail: only ? [["Sessions", links.registry(agent, "sessions")]] : [],
    }),
    h("div", { class: "card" }, content),
  );
}

/**
 * @param {number} agent
 * @param {AgentSession} session
 */
function confirmEnd(agent, { id, name, behavior }) {
  async function run() {
    await call("endAgentSession", { agent, name: id });
    return `Ended the session ${name || id}.`;
  }
  const keys =
    behavior === "delete" ? "are deleted" : "are released, so other clients can lock them";
  openDialog(
    h(
      ActionDialog,
      {
        title: "End a session",
        subject: name ? `${name} (${id})` : id,
        label: "End session",
        isDangerous: true,
        run,
      },
      h(
        "p",
        null,
        `The keys that it has locked ${keys}. Its client may keep working until it notices.`,
      ),
    ),
  );
}
