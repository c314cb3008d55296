// Binary search in lists that are in order of time.

/**
 * Counts the items whose time is at most `time`.
 * @template T
 * @param {ArrayLike<T>} items
 * @param {number} time
 * @param {(item: T) => number} timeOf
 */
export function countUntil(items, time, timeOf) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (timeOf(items[middle]) <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Finds the last change at or before `time`.
 * @template V
 * @param {[number, V][]} changes
 * @param {number} time
 * @returns {[number, V] | undefined}
 */
export const changeAt = (changes, time) => changes[countUntil(changes, time, ([at]) => at) - 1];

/**
 * @param {number} value
 * @param {number} min
 * @param {number} max
 */
export const clamp = (value, min, max) => Math.max(min, Math.min(max, value));
