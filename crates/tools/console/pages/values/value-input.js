// The fields in which the user writes a value.

/** @import { DisplayValue } from "../types.js" */
import { counted } from "../core/format.js";
import { useAction } from "../core/poll.js";
import { Button, Callout, FileField } from "../kit/forms.js";
import { Fragment, h, useMemo, useState } from "../kit/view.js";
import { Choice, Toggle } from "../kit/widgets.js";
import { FailureNote } from "../parts/loaded.js";
import { bytesOf, toText } from "./content.js";
import { restoreLineEndings } from "./diff.js";

/** Far above the servers' default limits. It keeps a wrongly chosen file from freezing the page. */
const MOST_FILE_BYTES = 16 << 20;
/** Browsers lay out every line of a textarea, which takes many seconds for some 100,000. */
const MOST_LINES = 20_000;

/**
 * A value that is being edited. `original` is the text whose line endings it keeps.
 * @typedef {{ text: string, original: string, isBinary: boolean, isGzip: boolean }} Draft
 */

/** @type {DisplayValue} */
export const EMPTY = { content: "", format: "text", isGzip: false };

/** @type {(value: DisplayValue) => Draft} */
export const draftOf = ({ content, format, isGzip }) => ({
  text: content,
  original: content,
  isBinary: format === "binary",
  isGzip,
});

/**
 * Throws if the draft is binary and not valid Base64.
 * @type {(draft: Draft) => DisplayValue}
 */
export function draftValue({ text, original, isBinary, isGzip }) {
  if (!isBinary) return { content: restoreLineEndings(text, original), format: "text", isGzip };
  try {
    return { content: Uint8Array.fromBase64(text).toBase64(), format: "binary", isGzip };
  } catch {
    throw new Error("The value is not valid Base64.");
  }
}

/**
 * @param {{ draft: Draft, onChange: (draft: Draft) => void, rows: number,
 *   hasFocus?: boolean }} props
 */
export function ValueInput({ draft, onChange, rows, hasFocus }) {
  const { run, failure } = useAction();
  const lines = useMemo(() => draft.original.split("\n").length, [draft.original]);
  const [isForced, setForced] = useState(false);
  /** @type {(bytes: Uint8Array, text: string | null) => void} */
  const replace = (bytes, text) => {
    const format = text === null ? "binary" : "text";
    onChange(draftOf({ content: text ?? bytes.toBase64(), format, isGzip: draft.isGzip }));
  };
  /** @param {string} encoding */
  const convert = (encoding) =>
    run(async () => {
      const bytes = bytesOf(draftValue(draft));
      const text = encoding === "text" ? toText(bytes) : null;
      if (encoding === "text" && text === null) {
        throw new Error("These bytes are not text. Clear the value to write text instead.");
      }
      replace(bytes, text);
    });
  /** @param {File} file */
  const onChoose = (file) =>
    run(async () => {
      if (file.size > MOST_FILE_BYTES) throw new Error("The file is larger than 16 MiB.");
      const bytes = new Uint8Array(await file.arrayBuffer());
      replace(bytes, toText(bytes));
    });
  const field = h(
    "label",
    { class: "labelled" },
    h("span", null, "Value"),
    h("textarea", {
      class: "input",
      rows,
      value: draft.text,
      autofocus: hasFocus,
      spellcheck: false,
      onInput: (event) => onChange({ ...draft, text: event.currentTarget.value }),
    }),
  );
  const force = h(Button, {
    label: "Edit here anyway",
    class: "small",
    onClick: () => setForced(true),
  });
  const tooLong = h(
    Callout,
    { mood: "info", actions: force },
    `This value has ${counted(lines, "line")}, which would make the browser's editor very slow. `,
    "Edit it in a file, choose that file below, and review the changes.",
  );
  return h(
    Fragment,
    null,
    lines > MOST_LINES && !isForced ? tooLong : field,
    h(
      "div",
      { class: "row spaced" },
      h(Choice, {
        label: "Encoding",
        value: draft.isBinary ? "base64" : "text",
        options: [
          ["text", "Text"],
          ["base64", "Base64"],
        ],
        onChange: convert,
      }),
      h(Toggle, {
        label: "Compress with gzip",
        isOn: draft.isGzip,
        onChange: (isGzip) => onChange({ ...draft, isGzip }),
      }),
      h(FileField, { label: "From a file", onChoose }),
    ),
    h(FailureNote, { failure }),
  );
}
