// The view library as the pages use it: Preact with a strictly typed `h`, and a few generic hooks.

/** @import { Attributes, ComponentChildren, JSX, RefObject, VNode } from "../vendor/preact.js" */
import { useLayoutEffect, useRef, useState } from "../vendor/hooks.js";
import { h as createElement } from "../vendor/preact.js";

export { useEffect, useLayoutEffect, useMemo, useRef, useState } from "../vendor/hooks.js";
export { Fragment, render } from "../vendor/preact.js";

/** @typedef {{ [name: `data-${string}`]: string | undefined }} DataAttributes */
/** @typedef {keyof JSX.IntrinsicElements | ((props: never) => ComponentChildren)} Tag */
/**
 * @template {Tag} T
 * @typedef {T extends keyof JSX.IntrinsicElements ? JSX.IntrinsicElements[T] & DataAttributes
 *   : T extends (props: infer P) => unknown ? P & Attributes : never} Props
 */

/**
 * Creates an element. Preact's own signature accepts misspelled tags and attributes.
 * @type {<T extends Tag>(tag: T, props: Props<T> | null,
 *   ...children: ComponentChildren[]) => VNode}
 */
export const h = /** @type {never} */ (createElement);

/**
 * Joins the class names that are not false.
 * @param {(string | false | undefined)[]} names
 */
export const classes = (...names) => names.filter(Boolean).join(" ");

export const prefersReducedMotion = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

/**
 * The size of an element in drawing units, and the pixels per unit. The unit grows with the root
 * font, so that drawings scale with the text on a projector.
 * @typedef {{ width: number, height: number, scale: number }} Size
 */

/**
 * Measures the element that receives the returned reference.
 * @template {HTMLElement} [E=HTMLDivElement]
 * @returns {[RefObject<E | null>, Size]}
 */
export function useSize() {
  const ref = useRef(/** @type {E | null} */ (null));
  const [size, setSize] = useState({ width: 0, height: 0, scale: 1 });
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element) return;
    const measure = () => {
      const scale = Number.parseFloat(getComputedStyle(document.documentElement).fontSize) / 14;
      const [width, height] = [element.clientWidth / scale, element.clientHeight / scale];
      setSize((old) =>
        old.width === width && old.height === height ? old : { width, height, scale },
      );
    };
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [ref, size];
}

/**
 * Returns a function of constant identity that calls the newest `callback`, so that memoized
 * elements and listeners never call a stale one.
 * @template {unknown[]} A
 * @template R
 * @param {(...values: A) => R} callback
 * @returns {(...values: A) => R}
 */
export function useStable(callback) {
  const newest = useRef(callback);
  newest.current = callback;
  return useRef((/** @type {A} */ ...values) => newest.current(...values)).current;
}

/**
 * Listens to an event of the window while the component is mounted.
 * @template {keyof WindowEventMap} K
 * @param {K} type
 * @param {(event: WindowEventMap[K]) => void} listener
 */
export function useWindowEvent(type, listener) {
  const stable = useStable(listener);
  useLayoutEffect(() => {
    addEventListener(type, stable);
    return () => removeEventListener(type, stable);
  }, [type]);
}
