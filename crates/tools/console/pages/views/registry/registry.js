// The registry: the choice of an agent, and the tabs.

/** @import { RegistryPage, Route } from "../../core/route.js" */
import { capitalized } from "../../core/format.js";
import { go, links } from "../../core/route.js";
import { state } from "../../core/state.js";
import { Callout } from "../../kit/forms.js";
import { Fragment, h } from "../../kit/view.js";
import { Choice, Tabs } from "../../kit/widgets.js";
import { Heading } from "../../parts/common.js";
import { Keys, prefixOf } from "./keys.js";
import { NodeList, OneNode } from "./nodes.js";
import { OneService } from "./service.js";
import { ServiceList } from "./services.js";
import { AgentSessionList } from "./sessions.js";

/** @type {RegistryPage[]} */
const TABS = ["services", "nodes", "keys", "sessions"];

/** @param {{ route: Route }} props */
export function RegistryView({ route: { parts, agent } }) {
  const agents = state.about?.agents ?? [];
  const page = parts[0] === "key" ? "key" : (TABS.find((tab) => tab === parts[0]) ?? TABS[0]);
  const name = parts.slice(1).join("/");
  const current = capitalized(page === "key" ? "keys" : page);
  const chooser = h(Choice, {
    label: "Agent",
    value: String(agent),
    options: agents.map((url, index) => [String(index), url]),
    onChange: (index) => go(links.registry(Number(index), page, name)),
  });
  const content =
    agents[agent] !== undefined
      ? contentOf(agent, page, name)
      : [
          h(Heading, { title: "No such agent" }),
          h(
            Callout,
            { mood: "warn" },
            "The link names an agent that this console was not started with.",
          ),
        ];
  return h(
    Fragment,
    null,
    h(
      "div",
      { class: "tab-bar" },
      h(Tabs, {
        label: "Registry",
        names: TABS.map(capitalized),
        current,
        onChange: (tab) =>
          go(
            links.registry(
              agents[agent] === undefined ? 0 : agent,
              /** @type {RegistryPage} */ (tab.toLowerCase()),
            ),
          ),
      }),
      agents.length > 1 && chooser,
    ),
    h("div", { class: "stack", role: "tabpanel", "aria-label": current }, content),
  );
}

/**
 * @param {number} agent
 * @param {RegistryPage} page
 * @param {string} name
 */
function contentOf(agent, page, name) {
  const props = { key: `${agent} ${page} ${name}`, agent, name };
  if (page === "services") return h(name ? OneService : ServiceList, props);
  if (page === "nodes") return h(name ? OneNode : NodeList, props);
  if (page === "sessions") return h(AgentSessionList, props);
  const open = page === "key" && name ? name : null;
  const prefix = open === null ? name : prefixOf(open);
  return h(Keys, { key: `${agent} ${prefix}`, agent, prefix, open });
}
