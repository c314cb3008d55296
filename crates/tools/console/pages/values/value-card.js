// Shows the value of a znode or key. A large value is shown in parts, so that layout stays fast.

/** @import { DisplayValue } from "../types.js" */
import { allowsWrites } from "../core/state.js";
import { Badge, Button, Card } from "../kit/forms.js";
import { clampOffset, RangePager } from "../kit/table.js";
import { classes, h, useMemo, useState } from "../kit/view.js";
import { Toggle } from "../kit/widgets.js";
import { bytesOf, download, hexLines, indentJson } from "./content.js";

const PAGE_CHARACTERS = 50_000;
const PAGE_BYTES = 4096;
const FORMATS = { text: "Text", json: "JSON", binary: "Binary" };

/**
 * @param {{ value: DisplayValue, isNull?: boolean, fileName: string, onEdit: () => void }} props
 */
export function ValueCard({ value, isNull, fileName, onEdit }) {
  const { content, format, isGzip } = value;
  const [isRaw, setRaw] = useState(false);
  const [wanted, setOffset] = useState(0);
  const whole = useMemo(() => {
    if (format === "binary") return bytesOf(value);
    return format === "json" && !isRaw ? indentJson(content) : content;
  }, [content, format, isRaw]);
  const isText = typeof whole === "string";
  const size = isText ? PAGE_CHARACTERS : PAGE_BYTES;
  const offset = clampOffset(wanted, size, whole.length);
  const part = isText
    ? whole.slice(offset, offset + size)
    : hexLines(whole, offset, offset + size).join("\n");
  const onDownload = () => download(fileName, bytesOf(value));
  const [blank, explanation] = isNull
    ? ["Null", "The value is null: the znode has no data."]
    : ["Empty", "The value is empty: it has zero bytes."];
  const actions = [
    h(Badge, { mood: "neutral" }, content === "" ? blank : FORMATS[format]),
    isGzip && h(Badge, { mood: "info", title: "Stored compressed, shown decompressed" }, "gzip"),
    format === "json" && h(Toggle, { label: "Raw", isOn: isRaw, onChange: setRaw }),
    content !== "" && h(Button, { label: "Download", class: "small", onClick: onDownload }),
    allowsWrites() && h(Button, { label: "Edit value", class: "small", onClick: onEdit }),
  ];
  return h(
    Card,
    { title: "Value", actions },
    content === ""
      ? h("p", { class: "muted" }, explanation)
      : h("pre", { key: offset, class: classes("code", !isText && "hex"), tabIndex: 0 }, part),
    h(RangePager, {
      offset,
      size,
      total: whole.length,
      unit: isText ? "Characters" : "Bytes",
      onChange: setOffset,
    }),
  );
}
