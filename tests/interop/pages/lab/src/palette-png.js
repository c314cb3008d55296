// Converts a screenshot to a PNG file with a small palette, which is a fraction of its size.

import { deflateSync } from "node:zlib";
import { choosePalette, PIXEL_FORMAT } from "../../src/palette.js";
import { chunk, decodePng, integers, SIGNATURE } from "../../src/png.js";

const FIDELITY = { areaPixels: 400, distanceMax: 46 };

/** @param {Buffer} screenshot */
export function toPalettePng(screenshot) {
  const image = decodePng(screenshot);
  const { width, height, data } = image;
  const { palette, indexes } = choosePalette([image], FIDELITY);
  // Each row begins with its filter, which is 0 for none.
  const rows = Buffer.alloc((width + 1) * height);
  for (let pixel = 0; pixel < width * height; pixel++) {
    rows[pixel + Math.floor(pixel / width) + 1] = indexes.get(data.readUIntBE(4 * pixel, 3)) ?? 0;
  }
  return Buffer.concat([
    SIGNATURE,
    chunk("IHDR", integers(width, height), PIXEL_FORMAT),
    chunk("PLTE", palette),
    chunk("IDAT", deflateSync(rows, { level: 9 })),
    chunk("IEND"),
  ]);
}
