// Conversions of the values of znodes and keys.

/** @import { DisplayValue } from "../types.js" */

/** Deeper levels are not indented further, which bounds the size of the result. */
const MOST_LEVELS = 32;

/**
 * Indents valid JSON by changing only the space between tokens. Parsing it would round large
 * numbers, reorder numeric keys and drop duplicate ones.
 * @param {string} json
 */
export function indentJson(json) {
  const parts = [];
  let level = 0;
  const newLine = () => `\n${"  ".repeat(Math.max(0, Math.min(level, MOST_LEVELS)))}`;
  for (const [token] of json.matchAll(
    /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[^\s",:[\]{}]+|\S/g,
  )) {
    if (token === "{" || token === "[") {
      level++;
      parts.push(token, newLine());
    } else if (token === "}" || token === "]") {
      level--;
      parts.push(newLine(), token);
    } else if (token === ",") {
      parts.push(token, newLine());
    } else {
      parts.push(token === ":" ? ": " : token);
    }
  }
  return parts.join("");
}

/** @param {string} text */
export function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** @param {DisplayValue} value */
export function bytesOf({ content, format }) {
  if (format !== "binary") return new TextEncoder().encode(content);
  return Uint8Array.fromBase64(content);
}

/**
 * The bytes as text, or `null` if they are not UTF-8 or contain a zero byte.
 * @param {Uint8Array} bytes
 */
export function toText(bytes) {
  if (bytes.includes(0)) return null;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/**
 * Lines of 16 bytes, as `hexdump -C` prints them.
 * @param {Uint8Array} bytes
 */
export function hexLines(bytes, from = 0, to = bytes.length) {
  const lines = [];
  for (let start = from; start < Math.min(to, bytes.length); start += 16) {
    let [digits, characters] = ["", ""];
    for (const byte of bytes.subarray(start, start + 16)) {
      digits += `${HEX[byte]} `;
      characters += byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".";
    }
    lines.push(`${start.toString(16).padStart(6, "0")}  ${digits.padEnd(48)} ${characters}`);
  }
  return lines;
}

/** @type {(name: string, content: BlobPart) => void} */
export function download(name, content) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
