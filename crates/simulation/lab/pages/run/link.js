// Links: the fragment of the URL names a lesson or holds a whole script, and the cursor's time.
// This file checks the form of a link; the laboratory checks its systems and commands.

/** @import { Script } from "../types.js" */

/**
 * A lesson's link has the hash of its run, to which the cursor's time refers, and says whether the
 * reader follows the path for beginners.
 * @typedef {{ lesson: string, check?: string | null, isOnPath?: boolean } | { run: Script }} Source
 */

const LENGTH_MAX = 60_000;
const SEED_MAX = 2n ** 64n - 1n;

/**
 * Returns `null` for the first screen, and throws a sentence for the reader if the link is invalid.
 * @param {string} fragment With or without `#`.
 * @returns {{ source: Source, at: number | null } | null}
 */
export function parseLink(fragment) {
  const text = fragment.replace(/^#/, "");
  if (text === "") return null;
  if (text.length > LENGTH_MAX) {
    throw new Error(
      `The link is too long: it has ${text.length} characters of at most ${LENGTH_MAX}.`,
    );
  }
  const query = new URLSearchParams(text);
  const at = query.has("at") ? wholeNumber(query, "at") : null;
  const lesson = query.get("lesson");
  if (lesson !== null) {
    return { source: { lesson, check: query.get("check"), isOnPath: query.has("path") }, at };
  }

  const [system, versus, seed] = ["system", "versus", "seed"].map((name) => query.get(name));
  if (!system) throw new Error("The link names neither a lesson nor a system.");
  const version = wholeNumber(query, "v");
  if (version >= 2 ** 32) throw new Error("The link's version is not known.");
  if (seed === null || !isSeed(seed)) {
    throw new Error(`The link's “seed” must be a whole number from 0 to ${SEED_MAX}.`);
  }
  const run = {
    version,
    systems: versus ? [system, versus] : [system],
    seed,
    commands: query.getAll("do"),
    until: wholeNumber(query, "until"),
    check: query.get("check"),
  };
  return { source: { run }, at };
}

/**
 * @param {Source} source
 * @param {number} [at]
 */
export function formatLink(source, at) {
  const query = new URLSearchParams();
  if ("lesson" in source) {
    query.set("lesson", source.lesson);
    if (source.isOnPath) query.set("path", "1");
    if (source.check && at !== undefined) query.set("check", source.check);
  } else {
    const { version, systems, seed, until, commands, check } = source.run;
    query.set("v", String(version));
    query.set("system", systems[0]);
    if (systems.length > 1) query.set("versus", systems[1]);
    query.set("seed", seed);
    query.set("until", String(until));
    for (const command of commands) query.append("do", command);
    if (check) query.set("check", check);
  }
  if (at !== undefined) query.set("at", String(at));
  return `#${query}`;
}

/** @param {string} text */
export const isSeed = (text) => /^\d{1,20}$/.test(text) && BigInt(text) <= SEED_MAX;

/**
 * @param {URLSearchParams} query
 * @param {string} name
 */
function wholeNumber(query, name) {
  const text = query.get(name);
  if (text === null) throw new Error(`The link is incomplete: “${name}” is missing.`);
  if (!/^\d{1,15}$/.test(text)) {
    throw new Error(`The link's “${name}” must be a whole number of at most 15 digits.`);
  }
  return Number(text);
}
