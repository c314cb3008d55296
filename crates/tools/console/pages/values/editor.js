// The dialog that edits a value: write, review the changes, save with a version check.

/** @import { DisplayValue } from "../types.js" */
import { CallError, failureOf } from "../core/api.js";
import { Button, Callout } from "../kit/forms.js";
import { h, useState } from "../kit/view.js";
import { ActionDialog } from "../parts/action-dialog.js";
import { isJson } from "./content.js";
import { DiffView } from "./diff-view.js";
import { draftOf, draftValue, ValueInput } from "./value-input.js";

/**
 * A stored value, and a function that replaces it unless it has changed since.
 * @typedef {{ value: DisplayValue, isNull?: boolean,
 *   replace: (value: DisplayValue) => Promise<unknown> }} Revision
 */

const CONFLICT =
  "The value was changed by another client, so nothing was saved. Your text is kept, and is now " +
  "compared with the new value. Saving again overwrites that value.";

/** @param {{ name: string, opened: Revision, reload: () => Promise<Revision> }} props */
export function ValueEditor({ name, opened, reload }) {
  const [base, setBase] = useState(opened);
  const [draft, setDraft] = useState(() => draftOf(opened.value));
  const [reviewed, setReviewed] = useState(/** @type {DisplayValue | null} */ (null));
  const isChanged = draft.text !== opened.value.content || draft.isGzip !== opened.value.isGzip;

  async function run() {
    if (!reviewed) return setReviewed(draftValue(draft));
    try {
      await base.replace(reviewed);
    } catch (error) {
      if (failureOf(error).kind !== "conflict") throw error;
      setBase(await reload());
      throw new CallError("conflict", CONFLICT);
    }
    return `Saved ${name}.`;
  }

  const breaksJson =
    reviewed?.format === "text" && base.value.format === "json" && !isJson(reviewed.content);
  return h(
    ActionDialog,
    {
      title: "Edit value",
      subject: name,
      label: reviewed ? "Save" : "Review changes",
      isWide: true,
      isGuarded: isChanged,
      step: reviewed ? "review" : "write",
      extra: reviewed && h(Button, { label: "Back to editing", onClick: () => setReviewed(null) }),
      run,
    },
    reviewed
      ? h(DiffView, { before: base.value, after: reviewed })
      : h(ValueInput, { draft, onChange: setDraft, rows: 16, hasFocus: true }),
    reviewed?.content === "" &&
      base.isNull &&
      h(
        Callout,
        { mood: "warn" },
        "The stored value is null. Saving replaces it with an empty one.",
      ),
    breaksJson &&
      h(Callout, { mood: "warn" }, "The stored value is JSON, but the new one is not valid JSON."),
  );
}
