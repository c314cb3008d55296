// The dialog that previews and imports an exported subtree.

/** @import { Mood } from "../../kit/forms.js" */
/** @import { ImportAction, ImportPreview, PreviewedZnode } from "../../types.js" */
import { CallError, call, failureOf } from "../../core/api.js";
import { counted, number } from "../../core/format.js";
import { useAction } from "../../core/poll.js";
import { go, links, typedPath } from "../../core/route.js";
import { Badge, Callout, Facts, FileField, TextField } from "../../kit/forms.js";
import { RangePager, table } from "../../kit/table.js";
import { Fragment, h, useState } from "../../kit/view.js";
import { Toggle } from "../../kit/widgets.js";
import { ActionDialog } from "../../parts/action-dialog.js";
import { nameText, note } from "../../parts/common.js";
import { FailureNote } from "../../parts/loaded.js";

const PAGE = 100;

/** @type {Record<ImportAction, [string, Mood]>} */
const ACTIONS = {
  overwrite: ["Overwrite", "warn"],
  keep: ["Keep", "info"],
  create: ["Create", "good"],
  unchanged: ["Equal", "neutral"],
};

/** @typedef {{ path: string, file: string, overwrite: boolean }} Input */

export function ImportDialog() {
  const [chosen, setChosen] = useState(
    /** @type {{ file: string, source: string | null } | null} */ (null),
  );
  const [typed, setTyped] = useState(/** @type {string | null} */ (null));
  const [overwrite, setOverwrite] = useState(false);
  const [last, setLast] = useState(/** @type {Input & { plan: ImportPreview } | null} */ (null));
  const reading = useAction();
  const text = typed ?? chosen?.source ?? "";
  const [path, file] = [typedPath(text), chosen?.file ?? ""];
  const isCurrent = last?.path === path && last.overwrite === overwrite && last.file === file;
  const plan = isCurrent ? last.plan : null;

  /** @param {File} picked */
  const onChoose = (picked) =>
    reading.run(async (isWanted) => {
      setChosen(null);
      const file = await picked.text();
      if (isWanted()) setChosen({ file, source: sourceOf(file) });
    });

  async function preview() {
    setLast(null);
    const plan = await call("planImport", { path, file, overwrite, fingerprint: null });
    setLast({ path, file, overwrite, plan });
  }

  /** @param {() => boolean} isOpen */
  async function run(isOpen) {
    if (!plan) return preview();
    try {
      const done = await call("import", { path, file, overwrite, fingerprint: plan.fingerprint });
      if (isOpen()) go(links.znode(path));
      const created = counted(done.created, "znode");
      return `Created ${created} and changed ${number(done.changed)} in ${path}.`;
    } catch (error) {
      setLast(null);
      const { kind, message } = failureOf(error);
      if (kind !== "conflict") throw error;
      // The message may say that some writes were done, so a failed preview must not replace it.
      await preview().catch(() => {});
      throw new CallError(kind, `${message}. Check the preview, and import again.`);
    }
  }
  return h(
    ActionDialog,
    {
      title: "Import a subtree",
      label: plan ? "Import" : "Preview",
      isWide: true,
      isDangerous: plan !== null && plan.changed > 0,
      isUnavailable: !chosen || !text.trim(),
      step: `${path} ${overwrite} ${reading.isBusy}`,
      run,
    },
    h(FileField, { label: "Exported file", onChoose }),
    h(FailureNote, { failure: reading.failure }),
    chosen &&
      note(
        chosen.source
          ? `The file was exported from ${chosen.source}.`
          : "The file does not record its source. Enter the destination.",
      ),
    h(TextField, { label: "Destination path", value: text, onInput: setTyped }),
    note(
      "The file's top znode is written to this path, whose parent must exist. " +
        "Existing znodes keep their ACLs, and nothing is deleted.",
    ),
    h(Toggle, { label: "Overwrite existing values", isOn: overwrite, onChange: setOverwrite }),
    plan && h(Preview, { key: plan.fingerprint, plan }),
  );
}

/**
 * The path from which a file was exported. The preview reports what is wrong with an invalid file.
 * @param {string} file
 */
function sourceOf(file) {
  try {
    const { source } = JSON.parse(file);
    return typeof source === "string" ? source : null;
  } catch {
    return null;
  }
}

/** @param {{ plan: ImportPreview }} props */
function Preview({ plan: { created, changed, unchanged, kept, znodes, warning } }) {
  const [offset, onChange] = useState(0);
  /** @param {PreviewedZnode} znode */
  const pathCell = ({ path, isEphemeral, hasOtherAcl }) => [
    nameText(path),
    isEphemeral && note("This znode is ephemeral. It still ends with its session."),
    hasOtherAcl && note("Its ACL differs from the file's, and stays as it is."),
    hasOtherAcl === null && note("It is unknown whether its ACL equals the file's."),
  ];
  /** @param {PreviewedZnode} znode */
  const actionCell = ({ action, hasOtherAcl }) => {
    const [label, mood] = ACTIONS[action];
    const isUncertain = action === "unchanged" && hasOtherAcl === null;
    return h(Badge, { mood }, isUncertain ? "Same value" : label);
  };
  const rows = table({
    label: "Preview",
    rows: znodes.slice(offset, offset + PAGE),
    empty: "The file has no znodes.",
    columns: [
      { title: "Action", class: "tight", cell: actionCell },
      { title: "Znode", class: "fills", cell: pathCell },
    ],
  });
  return h(
    Fragment,
    null,
    h(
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
    ),
    warning && h(Callout, { mood: "warn", role: "status" }, warning),
    h("div", { key: offset, class: "long-list" }, rows),
    h(RangePager, { offset, size: PAGE, total: znodes.length, unit: "Znodes", onChange }),
  );
}
