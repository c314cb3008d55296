// The dialogs that create, copy, import and delete znodes.

/** @import { Acl, ImportSummary } from "../../types.js" */
import { call, failureOf } from "../../core/api.js";
import { counted, number } from "../../core/format.js";
import { usePoll } from "../../core/poll.js";
import { childOf, go, links, nameOf, parentOf, typedPath } from "../../core/route.js";
import { announce } from "../../core/state.js";
import { Callout, Facts, FileField, TextField } from "../../kit/forms.js";
import { h, useEffect, useRef, useState } from "../../kit/view.js";
import { Toggle } from "../../kit/widgets.js";
import { ActionDialog } from "../../parts/action-dialog.js";
import { loaded } from "../../parts/loaded.js";
import { draftOf, draftValue, EMPTY, ValueInput } from "../../values/value-input.js";
import { AclInput, OPEN_ENTRY } from "./acl.js";

/** @param {{ parent: string, inherited: Acl[] | null }} props */
export function CreateDialog({ parent, inherited }) {
  const [name, setName] = useState("");
  const [draft, setDraft] = useState(draftOf(EMPTY));
  const [acl, setAcl] = useState(inherited?.length ? inherited : [OPEN_ENTRY]);
  const path = childOf(parent, name);
  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    await call("create", { path, value: draftValue(draft), acl });
    if (isOpen()) go(links.znode(path));
    return `Created ${path}.`;
  }
  return h(
    ActionDialog,
    {
      title: "Create a znode",
      subject: path,
      label: "Create",
      isWide: true,
      isGuarded: draft.text !== "",
      isUnavailable: name === "" || acl.length === 0,
      run,
    },
    h(TextField, { label: "Name", value: name, onInput: setName, hasFocus: true }),
    h(ValueInput, { draft, onChange: setDraft, rows: 6 }),
    h(AclInput, { acl, onChange: setAcl }),
    !inherited?.length &&
      h(
        Callout,
        { mood: "warn" },
        "The parent's ACL could not be read, so the suggested ACL is open to everyone.",
      ),
  );
}

/** @param {{ from: string }} props */
export function CopyDialog({ from }) {
  const [text, setText] = useState(`${from}-copy`);
  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    const to = typedPath(text);
    const { created } = await call("copy", { from, to });
    if (isOpen()) go(links.znode(to));
    return `Copied ${counted(created, "znode")} to ${to}.`;
  }
  return h(
    ActionDialog,
    { title: "Copy a subtree", subject: from, label: "Copy", isUnavailable: !text.trim(), run },
    h(TextField, { label: "Destination path", value: text, onInput: setText, hasFocus: true }),
    h(
      "p",
      { class: "hint" },
      "The destination must not exist. The copy has the same values and ACLs, but no " +
        "ephemeral znodes.",
    ),
  );
}

/**
 * A plan, and the input for which it was made.
 * @typedef {{ path: string, overwrite: boolean, chosen: File, file: string,
 *   plan: ImportSummary }} Planned
 */

/** @param {{ open: string }} props */
export function ImportDialog({ open }) {
  const [text, setText] = useState(open);
  const [chosen, setChosen] = useState(/** @type {File | null} */ (null));
  const [overwrite, setOverwrite] = useState(false);
  const [planned, setPlanned] = useState(/** @type {Planned | null} */ (null));
  const path = typedPath(text);
  const isPlanned =
    planned?.path === path && planned.overwrite === overwrite && planned.chosen === chosen;

  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    if (!chosen) return;
    if (!isPlanned) {
      const file = await chosen.text();
      const plan = await call("planImport", { path, file, overwrite, fingerprint: null });
      return setPlanned({ path, overwrite, chosen, file, plan });
    }
    const request = { path, file: planned.file, overwrite, fingerprint: null };
    const { created, changed } = await call("import", request);
    if (isOpen()) go(links.znode(path));
    return `Created ${counted(created, "znode")} and changed ${number(changed)} in ${path}.`;
  }
  return h(
    ActionDialog,
    {
      title: "Import a subtree",
      label: isPlanned ? "Import" : "Preview",
      isDangerous: isPlanned && planned.plan.changed > 0,
      isUnavailable: !chosen || !text.trim(),
      run,
    },
    h(FileField, { label: "Exported file", onChoose: setChosen }),
    h(TextField, { label: "Destination path", value: text, onInput: setText }),
    h(
      "p",
      { class: "hint" },
      "The file's top znode is written to this path, whose parent must exist. " +
        "Existing znodes keep their ACLs.",
    ),
    h(Toggle, { label: "Overwrite existing values", isOn: overwrite, onChange: setOverwrite }),
    isPlanned && h(Plan, planned.plan),
  );
}

/** @param {ImportSummary} plan */
function Plan({ created, changed, unchanged, kept }) {
  return h(
    Callout,
    { mood: changed > 0 ? "warn" : "info", role: "status" },
    h(Facts, {
      facts: [
        ["To create", counted(created, "znode")],
        ["To overwrite", counted(changed, "znode")],
        ["Already equal", counted(unchanged, "znode")],
        ["Different, but kept", counted(kept, "znode")],
      ],
    }),
  );
}

/** @param {{ path: string }} props */
export function DeleteDialog({ path }) {
  const [attempt, setAttempt] = useState(0);
  const count = usePoll("count", { path }, { version: String(attempt) });
  const [typed, setTyped] = useState("");
  const [deleted, setDeleted] = useState(/** @type {number | null} */ (null));
  const znodes = count.data?.znodes ?? 0;

  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    let done = 0;
    try {
      for (;;) {
        setDeleted(done);
        const progress = await call("delete", { path, znodes: znodes - done });
        done += progress.deleted;
        if (progress.isDone) break;
        if (!isOpen()) return `Stopped after deleting ${counted(done, "znode")}.`;
      }
    } catch (error) {
      // The subtree has grown or is partly deleted, so the user must confirm a new count.
      setDeleted(null);
      setTyped("");
      setAttempt(attempt + 1);
      if (!isOpen()) announce(`The deletion has failed. ${failureOf(error).message}`);
      throw error;
    }
    if (isOpen()) go(links.znode(parentOf(path)));
    return `Deleted ${counted(done, "znode")}.`;
  }

  const confirmation = () => [
    h(
      "p",
      null,
      "This deletes ",
      h("strong", null, counted(znodes, "znode")),
      znodes > 1 && ": this one and all below it",
      ". It cannot be undone.",
    ),
    znodes > 1 && h(NameField, { name: nameOf(path), value: typed, onInput: setTyped }),
  ];
  return h(
    ActionDialog,
    {
      title: "Delete a znode",
      subject: path,
      label: "Delete",
      isDangerous: true,
      isUnavailable:
        znodes === 0 || count.failure !== null || (znodes > 1 && typed !== nameOf(path)),
      run,
    },
    deleted === null
      ? loaded(count, confirmation)
      : [
          h("progress", { max: znodes, value: deleted, "aria-label": "Deletion" }),
          h(
            "p",
            { role: "status" },
            `Deleted ${number(deleted)} of ${counted(znodes, "znode")}. ` +
              "Cancel stops the deletion, but restores nothing.",
          ),
        ],
  );
}

/**
 * Takes the focus when it appears, which is after the dialog has opened.
 * @param {{ name: string, value: string, onInput: (text: string) => void }} props
 */
function NameField({ name, value, onInput }) {
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  useEffect(() => ref.current?.querySelector("input")?.focus(), []);
  return h(
    "div",
    { ref },
    h(TextField, { label: "Type the znode's name to confirm", placeholder: name, value, onInput }),
  );
}
