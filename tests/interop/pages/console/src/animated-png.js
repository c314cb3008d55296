// Joins screenshots into an animated PNG. A viewer without animation shows the first frame.
// Source: the chunks acTL, fcTL and fdAT of the PNG specification, third edition.

/** @import { Image } from "../../src/png.js" */
import { deflateSync } from "node:zlib";
import { choosePalette, PIXEL_FORMAT } from "../../src/palette.js";
import { chunk, decodePng, integers, SIGNATURE } from "../../src/png.js";

/** @typedef {{ at: number, png: Buffer }} Frame `at` is in milliseconds. */

const FIDELITY = { areaPixels: 150, distanceMax: 36 };
/** The palette's first entry is transparent, and stands for an unchanged pixel. */
const TRANSPARENT = Buffer.alloc(3);
/** The delay is in milliseconds. The frame is drawn over the previous one, and stays. */
const FRAME_RULES = Buffer.from([1000 >> 8, 1000 & 0xff, 0, 1]);
const FOREVER = 0;
const LAST_FRAME_MS = 1000;

/** @param {Frame[]} frames All have the same size. */
export function encodeAnimation(frames) {
  const images = frames.map(({ png }) => decodePng(png));
  const { width, height } = images[0];
  const { palette, indexes } = choosePalette(images, FIDELITY);
  const chunks = [
    chunk("IHDR", integers(width, height), PIXEL_FORMAT),
    chunk("acTL", integers(frames.length, FOREVER)),
    chunk("PLTE", TRANSPARENT, palette),
    chunk("tRNS", Buffer.from([0])),
  ];
  const shown = Buffer.alloc(width * height);
  let sequence = 0;
  for (const [index, { at }] of frames.entries()) {
    const delay = Buffer.alloc(2);
    delay.writeUInt16BE(Math.round((frames[index + 1]?.at ?? at + LAST_FRAME_MS) - at));
    chunks.push(chunk("fcTL", integers(sequence++, width, height, 0, 0), delay, FRAME_RULES));
    const data = deflateSync(changedPixels(images[index], indexes, shown), { level: 9 });
    chunks.push(index === 0 ? chunk("IDAT", data) : chunk("fdAT", integers(sequence++), data));
  }
  return Buffer.concat([SIGNATURE, ...chunks, chunk("IEND")]);
}

/**
 * Updates `shown`, and returns the rows of the changes. Each row begins with its filter, which is 0
 * for none.
 * @type {(image: Image, indexes: Map<number, number>, shown: Buffer) => Buffer}
 */
function changedPixels({ width, height, data }, indexes, shown) {
  const rows = Buffer.alloc((width + 1) * height);
  for (let pixel = 0; pixel < width * height; pixel++) {
    const index = 1 + (indexes.get(data.readUIntBE(4 * pixel, 3)) ?? 0);
    if (index === shown[pixel]) continue;
    shown[pixel] = index;
    rows[pixel + Math.floor(pixel / width) + 1] = index;
  }
  return rows;
}
