// The registry's keys: one level at a time, and one key.

/** @import { Crumb } from "../../parts/common.js" */
/** @import { KvEntry } from "../../types.js" */
/** @import { Revision } from "../../values/editor.js" */
import { call } from "../../core/api.js";
import { usePoll } from "../../core/poll.js";
import { go, links, nameOf } from "../../core/route.js";
import { allowsWrites, openDialog } from "../../core/state.js";
import { Button, Callout, Card, Facts, TextField } from "../../kit/forms.js";
import { Fragment, h, useState } from "../../kit/view.js";
import { Icon } from "../../kit/widgets.js";
import { ActionDialog } from "../../parts/action-dialog.js";
import { Heading, link, nameLink } from "../../parts/common.js";
import { list } from "../../parts/lists.js";
import { loaded } from "../../parts/loaded.js";
import { ValueEditor } from "../../values/editor.js";
import { ValueCard } from "../../values/value-card.js";
import { draftOf, draftValue, EMPTY, ValueInput } from "../../values/value-input.js";
import { DETAIL_POLL_MS, LIST_POLL_MS } from "./health.js";

/** @typedef {{ agent: number, name: string }} Props */

/**
 * The links to the prefixes above a key or prefix.
 * @type {(agent: number, name: string) => Crumb[]}
 */
function trailOf(agent, name) {
  const levels = name.replace(/\/$/, "").split("/").slice(0, -1);
  /** @type {Crumb[]} */
  const below = levels.map((level, index) => [
    level || "(empty)",
    links.registry(agent, "keys", `${levels.slice(0, index + 1).join("/")}/`),
  ]);
  return [["Keys", links.registry(agent, "keys")], ...below];
}

/** @param {string} key */
export const prefixOf = (key) => key.slice(0, key.lastIndexOf("/") + 1);

/**
 * The keys below a prefix, and beside them the open key, if there is one.
 * @param {{ agent: number, prefix: string, open: string | null }} props
 */
export function Keys({ agent, prefix, open }) {
  const poll = usePoll("keys", { agent, name: prefix }, { everyMs: LIST_POLL_MS });
  /** @param {string} key */
  function nameCell(key) {
    // A key can have the name of its own prefix.
    const isPrefix = key.endsWith("/") && key !== prefix;
    const href = links.registry(agent, isPrefix ? "keys" : "key", key);
    return h(
      "div",
      { class: "entry" },
      h(Icon, { name: isPrefix ? "branch" : "leaf" }),
      h("div", null, nameLink(href, key.slice(prefix.length) || key, key === open)),
    );
  }
  const content = loaded(poll, ({ keys }) =>
    list({
      label: "Keys",
      noun: "key",
      scope: prefix,
      rows: keys,
      text: (key) => key.slice(prefix.length),
      rowKey: (key) => key,
      empty: "There are no keys here that your token may read.",
      columns: [{ title: "Name", class: "fills", cell: nameCell }],
    }),
  );
  const onCreate = () => openDialog(h(CreateDialog, { agent, name: prefix }));
  return h(
    Fragment,
    null,
    h(
      Heading,
      { title: prefix || "Keys", trail: prefix ? trailOf(agent, prefix) : [] },
      allowsWrites() && h(Button, { label: "Create key", class: "small", onClick: onCreate }),
    ),
    h(
      "div",
      { class: "tree" },
      h("div", { class: "card key-list" }, content),
      open === null
        ? h("p", { class: "empty" }, "Choose a key to see its value.")
        : h(OneKey, { key: open, agent, name: open }),
    ),
  );
}

/** @param {Props} props */
function OneKey({ agent, name }) {
  const poll = usePoll("key", { agent, name }, { everyMs: DETAIL_POLL_MS });
  const isMissing = poll.failure?.kind === "notFound";
  const key = isMissing ? null : poll.data;
  /** @type {(key: KvEntry) => Revision} */
  const revisionOf = ({ value, flags, modifyIndex }) => ({
    value,
    replace: (value) => call("setKey", { agent, name, value, flags, modifyIndex }),
  });
  const reload = async () => revisionOf(await call("key", { agent, name }));
  /** @param {KvEntry} key */
  const show = (key) => [
    h(ValueCard, {
      value: key.value,
      fileName: nameOf(name),
      onEdit: () => openDialog(h(ValueEditor, { name, opened: revisionOf(key), reload })),
    }),
    h(
      Card,
      { title: "Metadata" },
      h(Facts, {
        facts: [
          ["Flags", key.flags],
          ["Modify index", key.modifyIndex],
          [
            "Locked by session",
            key.session && link(links.registry(agent, "sessions", key.session), key.session),
          ],
        ],
      }),
    ),
  ];
  return h(
    "div",
    { class: "stack" },
    h(
      "div",
      { class: "heading" },
      h("h2", { class: "wraps" }, name),
      key &&
        allowsWrites() &&
        h(Button, {
          label: "Delete key",
          class: "small danger",
          onClick: () => confirmDeletion(agent, name, key),
        }),
    ),
    isMissing
      ? h(
          Callout,
          { mood: "warn", role: "alert" },
          poll.data ? "This key was deleted." : "This key does not exist.",
        )
      : loaded(poll, show),
  );
}

/**
 * @param {number} agent
 * @param {string} name
 * @param {KvEntry} key
 */
function confirmDeletion(agent, name, { flags, modifyIndex, session }) {
  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    await call("setKey", { agent, name, value: null, flags, modifyIndex });
    if (isOpen()) go(links.registry(agent, "keys", prefixOf(name)));
    return `Deleted ${name}.`;
  }
  openDialog(
    h(
      ActionDialog,
      { title: "Delete a key", subject: name, label: "Delete", isDangerous: true, run },
      h("p", null, "This deletes the key and its value. It cannot be undone."),
      session !== null &&
        h(Callout, { mood: "warn" }, "A session holds this key's lock, and will lose it."),
    ),
  );
}

/** @param {Props} props */
function CreateDialog({ agent, name: prefix }) {
  const [name, setName] = useState("");
  const [draft, setDraft] = useState(draftOf(EMPTY));
  const key = prefix + name;
  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    await call("setKey", {
      agent,
      name: key,
      value: draftValue(draft),
      flags: "0",
      modifyIndex: "0",
    });
    if (isOpen()) go(links.registry(agent, "key", key));
    return `Created ${key}.`;
  }
  return h(
    ActionDialog,
    {
      title: "Create a key",
      subject: prefix && key,
      label: "Create",
      isWide: true,
      isGuarded: draft.text !== "",
      isUnavailable: name === "",
      run,
    },
    h(TextField, { label: "Name", value: name, onInput: setName, hasFocus: true }),
    h(ValueInput, { draft, onChange: setDraft, rows: 8 }),
  );
}
