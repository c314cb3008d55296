// Reads scripts, and derives them from one another.
// A changed script never keeps the hash of the old run.

/** @import { Catalog, Playback, Script, SystemSummary } from "../types.js" */

/** By how much to extend a run of a system that has no sandbox. */
const EXTENSION = 10_000_000;

/**
 * The script with which a sandbox opens.
 * @param {Catalog} catalog
 * @param {SystemSummary} system
 * @returns {Script}
 */
export function sandboxScript({ version }, { id, commands, until }) {
  return { version, systems: [id], seed: "1", commands: [...commands], until, check: null };
}

/**
 * Splits a text such as `raft size=5`.
 * @param {Catalog} catalog
 * @param {string} text
 */
export function parseSystem(catalog, text) {
  const [id, ...words] = text.trim().split(/\s+/);
  const settings = new Map(words.map((word) => /** @type {[string, string]} */ (word.split("="))));
  return { summary: catalog.systems.find((system) => system.id === id), settings };
}

/**
 * Joins a system with those of the settings that it has, each limited to its range.
 * @param {SystemSummary} system
 * @param {Map<string, string>} settings
 */
export function formatSystem(system, settings) {
  const words = system.settings
    .filter(({ name }) => settings.has(name))
    .map(
      ({ name, min, max }) => `${name}=${Math.min(max, Math.max(min, Number(settings.get(name))))}`,
    );
  return [system.id, ...words].join(" ");
}

/**
 * The names of the systems; if these are equal, with the settings in which the systems differ.
 * @param {Catalog} catalog
 * @param {Playback} playback
 */
export function titlesOf(catalog, { recordings, script }) {
  const titles = recordings.map(({ title }) => title);
  if (titles[0] !== titles[1]) return titles;
  const [left, right] = script.systems.map((text) => {
    const { summary, settings } = parseSystem(catalog, text);
    return (summary?.settings ?? []).map(
      (each) => `${each.name}=${settings.get(each.name) ?? each.default}`,
    );
  });
  const differences = [left, right].map((words) =>
    words.filter((_, at) => left[at] !== right[at]).join(", "),
  );
  return titles.map((title, side) => `${title}, ${differences[side] || ["left", "right"][side]}`);
}

/** @param {string} command */
export const commandTime = (command) => Number.parseInt(command, 10);

/**
 * Replaces everything after the cursor with one command.
 * @param {Catalog} catalog
 * @param {Script} script
 * @param {number} cursor
 * @param {string} command
 * @returns {Script}
 */
export function branch(catalog, script, cursor, command) {
  const kept = script.commands.filter((old) => commandTime(old) <= cursor);
  const until = Math.max(script.until, horizon(catalog, script, cursor));
  return { ...script, commands: [...kept, `${cursor + 1} ${command}`], until, check: null };
}

/**
 * @param {Catalog} catalog
 * @param {Script} script
 * @returns {Script}
 */
export function extend(catalog, script) {
  return { ...script, until: horizon(catalog, script, script.until), check: null };
}

/**
 * @param {Catalog} catalog
 * @param {Script} script
 * @param {number} from
 */
function horizon(catalog, script, from) {
  const extension = parseSystem(catalog, script.systems[0]).summary?.until ?? EXTENSION;
  return Math.min(catalog.untilMax, from + extension);
}
