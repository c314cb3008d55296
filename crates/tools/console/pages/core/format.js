// Numbers, sizes and times as text.

const NUMBER = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });

/** @param {number | null} value */
export const number = (value) => (value === null ? null : NUMBER.format(value));

/** @type {(count: number, one: string, many?: string) => string} */
export const counted = (count, one, many = `${one}s`) =>
  `${number(count)} ${count === 1 ? one : many}`;

/** @param {number | null} count */
export function bytes(count) {
  if (count === null) return null;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(count, 1)) / 10));
  const value = count / 1024 ** power;
  const digits = power > 0 && value < 10 ? 1 : 0;
  return `${value.toFixed(digits)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number | null} total */
export function seconds(total) {
  if (total === null) return null;
  const whole = Math.max(0, Math.floor(total));
  if (whole < 60) return `${whole} s`;
  const minutes = Math.floor(whole / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${number(Math.floor(hours / 24))} days`;
}

/** @param {number | null} total */
export function milliseconds(total) {
  if (total === null) return null;
  return total < 1000 ? `${number(total)} ms` : `${number(total / 1000)} s`;
}

/** @type {(at: number, now: number) => string} */
export const ago = (at, now) => `${seconds((now - at) / 1000)} ago`;

/**
 * A local time such as `2025-03-01 14:05:09`.
 * @param {number} at
 */
export function dateTime(at) {
  const local = new Date(at - new Date(at).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? "–" : local.toISOString().slice(0, 19).replace("T", " ");
}

/** @param {string} text */
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * A name or path without its percent-encoding. A name stays as it is if it is not valid
 * percent-encoding, or would get invisible characters.
 * @param {string} path
 */
export const decoded = (path) =>
  path.replace(/[^/]+/g, (name) => {
    try {
      const text = decodeURIComponent(name);
      return /\p{C}/u.test(text) ? name : text;
    } catch {
      return name;
    }
  });
