// Reduces screenshots to the few colors of a PNG palette.

/** @import { Image } from "./png.js" */

/** Eight bits per pixel, a palette, and the default compression, filters and order of rows. */
export const PIXEL_FORMAT = Buffer.from([8, 3, 0, 0, 0]);
/** This leaves an animation one entry for its transparent color. */
const COLORS_MAX = 255;

/**
 * A color with `areaPixels` pixels in an image fills an area, and is kept exactly. Any other color
 * is replaced if the palette has one within `distanceMax` in RGB.
 * @typedef {{ areaPixels: number, distanceMax: number }} Fidelity
 */

/**
 * Returns the palette as RGB bytes, and for each color of the images the index of its entry.
 * @param {Image[]} images
 * @param {Fidelity} fidelity
 */
export function choosePalette(images, { areaPixels, distanceMax }) {
  const byFrequency = [...countColors(images)].sort((a, b) => b[1] - a[1]);
  /** @type {number[]} */
  const palette = [];
  for (const [color, count] of byFrequency) {
    const isDistinct = palette.every((other) => distance(color, other) > distanceMax);
    const isArea = count >= areaPixels * images.length;
    if ((isArea || isDistinct) && palette.length < COLORS_MAX) palette.push(color);
  }
  const indexes = new Map(byFrequency.map(([color]) => [color, nearest(palette, color)]));
  return { palette: Buffer.from(palette.flatMap(channels)), indexes };
}

/** @param {Image[]} images */
function countColors(images) {
  /** @type {Map<number, number>} */
  const counts = new Map();
  for (const { data } of images) {
    for (let offset = 0; offset < data.length; offset += 4) {
      const color = data.readUIntBE(offset, 3);
      counts.set(color, (counts.get(color) ?? 0) + 1);
    }
  }
  return counts;
}

/** @type {(palette: number[], color: number) => number} */
function nearest(palette, color) {
  const distances = palette.map((other) => distance(color, other));
  return distances.indexOf(Math.min(...distances));
}

/** @type {(first: number, second: number) => number} */
function distance(first, second) {
  const others = channels(second);
  return Math.hypot(...channels(first).map((value, at) => value - others[at]));
}

/** @param {number} color */
function channels(color) {
  return [color >> 16, (color >> 8) & 0xff, color & 0xff];
}
