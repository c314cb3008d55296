// The dialogs that create, copy and delete znodes.

/** @import { Acl } from "../../types.js" */
import { call, failureOf } from "../../core/api.js";
import { counted, number } from "../../core/format.js";
import { usePoll } from "../../core/poll.js";
import { childOf, go, links, nameOf, parentOf, typedPath } from "../../core/route.js";
import { announce } from "../../core/state.js";
import { Callout, TextField } from "../../kit/forms.js";
import { h, useEffect, useRef, useState } from "../../kit/view.js";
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
  const [warning, setWarning] = useState("");
  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    const to = typedPath(text);
    setWarning("");
    const { created, warning } = await call("copy", { from, to });
    const message = `Copied ${counted(created, "znode")} to ${to}.`;
    // The dialog stays open, since an announcement would vanish before it is read.
    if (warning) return setWarning(`${message} ${warning}`);
    if (isOpen()) go(links.znode(to));
    return message;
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
    warning && h(Callout, { mood: "warn", role: "status" }, warning),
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
