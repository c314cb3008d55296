// The clients' history up to the cursor: each request is a bar from its invocation to its result.
// Only the order of these events matters for consistency, so the bars are as long as their labels
// need, and two bars overlap exactly if the requests were concurrent.

/** @import { Scene } from "./scene.js" */
import { classes, h, useLayoutEffect, useState } from "../kit/view.js";
import { describeOperation, outcomeAt, shorten } from "../run/format.js";
import { clamp, countUntil } from "../run/search.js";
import { violationAt } from "../run/track.js";
import { highlight, selectedIndex, textWidth, useCanvas } from "./scene.js";

/** Older requests are left out, unless they prove a violation. */
const REQUESTS_MAX = 60;
const ROW = 28;

/** @typedef {{ index: number, text: string, left: number, right: number, row: number }} Bar */

/** @param {{ scene: Scene, verdict: string }} props `verdict` names the property to prove. */
export function History({ scene, verdict }) {
  const { track } = scene;
  const [ref, size] = useCanvas(scene);
  const { width, scale } = size;
  const [scrolled, setScrolled] = useState(0);
  const shown = provenViolation(scene, verdict);
  const proof = shown?.violation?.operations ?? [];
  const layout = arrange(scene, proof, REQUESTS_MAX);
  const { bars, clients, gutter, length } = layout;
  const marked = bars.filter(({ index }) => scene.highlights.has(`operation ${index}`));
  const wanted = marked.length > 0 ? marked : bars.filter(({ index }) => proof.includes(index));
  const right =
    gutter + (wanted.length > 0 ? Math.max(...wanted.map(({ right }) => right)) + 12 : length);
  useLayoutEffect(() => ref.current?.scrollTo({ left: (right - width) * scale }), [right, width]);

  const drawing = draw(scene, { ...layout, scrolled }, size);
  const label = `History of ${track.recording.title}`;
  return h(
    "div",
    { class: "history" },
    shown &&
      h(
        "p",
        { class: "evidence" },
        h("b", null, `✕ Violates “${shown.name}”. `),
        shown.violation?.text,
      ),
    h(
      "div",
      {
        ref,
        class: "canvas",
        // In a lesson, the panel is as high as its rows.
        style: scene.fields
          ? { minHeight: `${(Math.max(1, clients.length) * ROW + 10) * scale}px` }
          : {},
        tabIndex: 0,
        role: "group",
        "aria-label": label,
        onScroll: (event) => setScrolled(event.currentTarget.scrollLeft / scale),
      },
      bars.length > 0
        ? width > 0 && drawing
        : h("p", { class: "empty" }, "No client has sent a request yet."),
    ),
  );
}

/**
 * The history of the whole run, for a file.
 * @param {Scene} shown
 * @param {string} verdict
 */
export function wholeHistory(shown, verdict) {
  const scene = { ...shown, cursor: shown.timeline.end, since: 0, selected: null };
  const proof = provenViolation(scene, verdict)?.violation?.operations ?? [];
  const layout = { ...arrange(scene, proof, Infinity), scrolled: 0 };
  return draw(scene, layout, { width: 0, height: ROW * layout.clients.length, scale: 1 });
}

/**
 * The violated property that the reader has chosen, or else the one that was violated last. A
 * lesson shows only one that it points at.
 * @param {Scene} scene
 * @param {string} chosen
 */
function provenViolation({ track, cursor, fields, highlights }, chosen) {
  const violated = track
    .verdicts()
    .filter((each) => violationAt(each, cursor))
    .filter(({ name }) => !fields || name === chosen || highlights.has(`verdict ${name}`));
  violated.sort((a, b) => Number(b.violation?.at) - Number(a.violation?.at));
  return violated.find(({ name }) => name === chosen) ?? violated.at(0);
}

/**
 * @param {Scene} scene
 * @param {ReturnType<typeof arrange> & { scrolled: number }} layout
 * @param {import("../kit/view.js").Size} size
 */
function draw(scene, { bars, clients, length, proof, gutter, scrolled }, { width, height, scale }) {
  const { cursor } = scene;
  const { operations, members } = scene.track.recording;
  const gap = clamp(height / Math.max(1, clients.length), 22, 48);
  const [fullWidth, fullHeight] = [
    Math.max(width, gutter + length),
    Math.max(height, gap * clients.length),
  ];
  const ys = clients.map((_, row) => gap * (row + 0.5));
  const lanes = ys.map((y) =>
    h("line", { class: "grid", x1: gutter, x2: fullWidth, y1: y, y2: y }),
  );
  const names = h(
    "g",
    { transform: `translate(${Math.min(scrolled, fullWidth - width)} 0)` },
    h("rect", { class: "gutter", width: gutter - 2, height: fullHeight }),
    clients.map(
      (client, row) =>
        client !== clients[row - 1] &&
        h("text", { class: "lane-name", x: gutter - 6, y: ys[row] + 4 }, members[client].name),
    ),
  );
  const boxes = bars.map(({ index, text, left, right, row }) =>
    h(
      "g",
      {
        key: index,
        class: classes(
          "operation",
          outcomeAt(operations[index], cursor),
          proof.includes(index)
            ? "proof"
            : (operations[index].returned ?? Infinity) < scene.since && "earlier",
          index === selectedIndex(scene, "operation") && "selected",
        ),
        ...highlight(scene, `operation ${index}`),
        transform: `translate(${gutter + left} ${gap * (row + 0.5)})`,
        onClick: () => scene.onSelect({ type: "operation", index }),
      },
      h(
        "title",
        null,
        `${members[operations[index].client].name}: ${describeOperation(operations[index], cursor)}`,
      ),
      h("rect", { y: -10, width: right - left, height: 20, rx: 5 }),
      h("text", { x: 6, y: 4 }, text),
    ),
  );
  return h(
    "svg",
    {
      class: "drawing",
      viewBox: `0 0 ${fullWidth} ${fullHeight}`,
      style: { width: `${fullWidth * scale}px`, height: `${fullHeight * scale}px` },
      role: "img",
      "aria-label": `History: ${bars
        .slice(-8)
        .map(({ text }) => text)
        .join("; ")}`,
    },
    h("g", null, lanes),
    h("g", null, boxes),
    names,
  );
}

/**
 * Sweeps over the invocations and results in order. A client with several requests in progress gets
 * several rows; `clients` has the client of each row.
 * @param {Scene} scene
 * @param {number[]} proof The requests that prove a violation.
 * @param {number} limit The number of other requests.
 */
function arrange({ track, cursor, highlights }, proof, limit) {
  const { operations, members } = track.recording;
  const count = countUntil(operations, cursor, ({ invoked }) => invoked);
  const recent = Array.from({ length: Math.min(count, limit) }, (_, at) => count - 1 - at);
  const indexes = [...new Set([...recent, ...proof])].sort((a, b) => a - b);
  /** @type {Bar[]} */
  const bars = indexes.map((index) => {
    const { detail } = highlights.get(`operation ${index}`) ?? {};
    const text = shorten(describeOperation(operations[index], cursor, detail), 56);
    return { index, text, left: 0, right: 0, row: 0 };
  });
  const events = bars.flatMap((bar) => {
    const { invoked, returned } = operations[bar.index];
    const end = returned === null || returned > cursor ? cursor + 1 : returned;
    // At equal times, earlier requests return before later ones start.
    return [
      { bar, time: invoked, isStart: true },
      { bar, time: end, isStart: false },
    ];
  });
  /** @type {{ client: number, bars: Bar[], isBusy: boolean }[]} */
  const rows = [];
  let x = 0;
  for (const { bar, isStart } of events.sort((a, b) => a.time - b.time)) {
    const { client } = operations[bar.index];
    if (isStart) {
      const free = rows.find((each) => each.client === client && !each.isBusy);
      const row = free ?? { client, bars: /** @type {Bar[]} */ ([]), isBusy: true };
      if (!free) rows.push(row);
      row.isBusy = true;
      row.bars.push(bar);
      bar.left = x;
    } else {
      for (const row of rows) if (row.bars.at(-1) === bar) row.isBusy = false;
      x = Math.max(x, bar.left + textWidth(bar.text, 11) + 12);
      bar.right = x;
    }
    x += 8;
  }
  rows.sort((a, b) => a.client - b.client);
  for (const [at, row] of rows.entries()) for (const bar of row.bars) bar.row = at;
  const clients = rows.map(({ client }) => client);
  const gutter = 14 + Math.max(0, ...clients.map((each) => textWidth(members[each].name, 11)));
  return { bars, clients, proof, gutter, length: x };
}
