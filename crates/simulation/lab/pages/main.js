// The laboratory's page. It follows the link in the address bar, asks the laboratory for the run,
// and shows the first screen, the workbench, or why the link cannot be opened.

/** @import { Catalog, Playback, Script } from "./types.js" */
/** @import { Source } from "./run/link.js" */
/** @import { Opening } from "./run/player.js" */
import {
  Fragment,
  h,
  render,
  useLayoutEffect,
  useRef,
  useState,
  useWindowEvent,
} from "./kit/view.js";
import { fetchCatalog, fetchPlayback } from "./run/host.js";
import { formatLink, parseLink } from "./run/link.js";
import { Header } from "./views/header.js";
import { Home } from "./views/home.js";

/** @typedef {{ catalog: Catalog, source: Source, playback: Playback, opening: Opening }} Run */
/** @typedef {{ home: Run } | { run: Run } | { problem: string } | { loading: true }} Screen */

/** @type {Catalog | undefined} */
let knownCatalog;
/**
 * Most of the page's code is the workbench, and the first screen starts sooner without it.
 * @type {typeof import("./views/workbench.js").Workbench}
 */
let Workbench;

function App() {
  const [screen, setScreen] = useState(/** @type {Screen} */ ({ loading: true }));
  const [isBusy, setBusy] = useState(false);
  const [refusal, setRefusal] = useState("");
  const newest = useRef(0);

  /**
   * Applies the result of a request, unless a later request has replaced it.
   * @template T
   * @param {Promise<T>} request
   * @param {(result: T) => void} onResult
   * @param {(sentence: string) => void} onError
   */
  const settle = async (request, onResult, onError) => {
    const ticket = ++newest.current;
    setBusy(true);
    setRefusal("");
    const apply = await request.then(
      (result) => () => onResult(result),
      (error) => () => onError(error.message),
    );
    if (ticket !== newest.current) return;
    setBusy(false);
    apply();
  };
  const follow = () => settle(load(location.hash), setScreen, (problem) => setScreen({ problem }));
  useLayoutEffect(() => void follow(), []);
  useWindowEvent("hashchange", follow);

  if ("problem" in screen) return h(Problem, { sentence: screen.problem, onRetry: follow });
  if ("home" in screen) return h(Home, { run: screen.home, isBusy });
  if ("loading" in screen) {
    const text = h("p", { role: "status" }, "Running the simulation…");
    return h(
      Fragment,
      null,
      h(Header, { title: "Loading", isBusy }),
      h("main", { class: "notice" }, text),
    );
  }
  /**
   * Runs a changed script. A refused one leaves the run and the browser's history as they are.
   * @param {Script} script
   * @param {Opening} opening
   */
  const onChange = (script, opening) =>
    settle(
      fetchPlayback({ run: script }),
      (playback) => {
        const source = { run: playback.script };
        history.pushState(null, "", formatLink(source, opening.at));
        setScreen({ run: { ...screen.run, source, playback, opening } });
      },
      setRefusal,
    );
  return h(Workbench, {
    run: screen.run,
    isBusy,
    refusal,
    onChange,
    onDismiss: () => setRefusal(""),
  });
}

/**
 * @param {string} fragment
 * @returns {Promise<Screen>}
 */
async function load(fragment) {
  const link = parseLink(fragment);
  knownCatalog ??= await fetchCatalog();
  const catalog = knownCatalog;
  const asked = link?.source ?? { lesson: catalog.lessons[0].id };
  const request = "lesson" in asked ? { lesson: asked.lesson } : asked;
  const [playback] = await Promise.all([fetchPlayback(request), link && loadWorkbench()]);
  const { check } = playback.script;
  let at = link?.at ?? null;
  if ("lesson" in asked && at !== null && asked.check !== check) {
    playback.warnings.push(
      "This link was made with another version of Quorate, so the lesson opens at its start.",
    );
    at = null;
  }
  const source = "lesson" in asked ? { ...asked, check } : { run: playback.script };
  const run = { catalog, source, playback, opening: openingOf(playback, at) };
  return link ? { run } : { home: run };
}

async function loadWorkbench() {
  Workbench ??= (await import("./views/workbench.js")).Workbench;
}

/**
 * @param {Playback} playback
 * @param {number | null} at
 * @returns {Opening}
 */
function openingOf({ chapters, ready, recordings: [recording] }, at) {
  if (at !== null) return { at, plays: "no" };
  if (chapters.length > 0) return { at: 0, plays: "yes" };
  if (recording.controls.length > 0) return { at: ready, plays: "toLastEvent" };
  const violations = [
    ...recording.notes.filter(({ kind }) => kind === "violation"),
    ...recording.invariants.flatMap((each) => each.violation ?? []),
  ].map((violation) => violation.at);
  return { at: violations.length > 0 ? Math.min(...violations) : ready, plays: "no" };
}

/** @param {{ sentence: string, onRetry: () => void }} props */
function Problem({ sentence, onRetry }) {
  return h(
    Fragment,
    null,
    h(Header, { title: "This link cannot be opened", isBusy: false }),
    h(
      "main",
      { class: "notice" },
      h("p", { role: "alert" }, sentence),
      h(
        "div",
        { class: "row" },
        h("a", { class: "button primary", href: "#" }, "Go to the lessons"),
        h("button", { type: "button", onClick: onRetry }, "Try again"),
      ),
    ),
  );
}

document.body.replaceChildren();
render(h(App, null), document.body);
