// Reads PNG files, and writes their chunks.

import { crc32 } from "node:zlib";
import { requireTool } from "./script.js";

/** @typedef {{ width: number, height: number, data: Buffer }} Image `data` is RGBA. */

export const SIGNATURE = Buffer.from("89504e470d0a1a0a", "hex");

/** @type {(png: Buffer) => Image} */
export const decodePng = requireTool("playwright-core/lib/utilsBundle").PNG.sync.read;

/** @param {number[]} values */
export function integers(...values) {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [index, value] of values.entries()) bytes.writeUInt32BE(value, 4 * index);
  return bytes;
}

/** @type {(type: string, ...fields: Buffer[]) => Buffer} */
export function chunk(type, ...fields) {
  const body = Buffer.concat([Buffer.from(type), ...fields]);
  return Buffer.concat([integers(body.length - type.length), body, integers(crc32(body))]);
}
