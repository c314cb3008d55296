// Chooses the arguments of commands from their types, so that the page needs no list of verbs.

/** @import { RecordedProcess, ArgumentType, CommandDefinition, Recording } from "../types.js" */

/** The names that each system resolves when a command runs. */
export const ROLES = ["leader", "follower"];

/**
 * @param {ArgumentType} type
 * @param {RecordedProcess} member
 */
export function accepts(type, { kind }) {
  if (type === "member") return kind !== "external";
  if (type === "client") return kind === "client";
  return (type === "server" || type === "servers") && kind === "server";
}

/**
 * Proposes a word for each argument. The `preferred` members fill, in order, the first arguments
 * that accept them, and no member is proposed twice.
 * @param {CommandDefinition} control
 * @param {Recording} recording
 * @param {RecordedProcess[]} preferred
 * @param {string[]} [roles] Proposed for servers before any id, since ids differ in a comparison.
 */
export function defaultArguments(control, { members }, preferred, roles = []) {
  const unused = [...preferred];
  /** @type {string[]} */
  const words = [];
  for (const [, type] of control.arguments) {
    if (type === "milliseconds") words.push("2000");
    else if (type === "number") words.push("1");
    else if (type === "path") words.push("/tasks");
    else if (unused.length > 0 && accepts(type, unused[0])) words.push(unused.splice(0, 1)[0].id);
    else {
      const ids = members.filter((member) => accepts(type, member)).map(({ id }) => id);
      const choices = type === "client" ? ids : [...roles, ...ids];
      words.push(choices.find((word) => !words.includes(word)) ?? choices[0] ?? "");
    }
  }
  return words;
}

/**
 * The commands that concern exactly these members: one member, or the two ends of a message.
 * @param {Recording} recording
 * @param {RecordedProcess[]} members
 */
export function quickCommands(recording, members) {
  return recording.controls
    .filter((control, order) => {
      // Only the first commands, such as write and read, are worth a guess at their other
      // arguments.
      const others =
        control.arguments.filter(([, type]) => type !== "milliseconds").length - members.length;
      if (others > 0 && order >= 2) return false;
      const types = control.arguments
        .map(([, type]) => type)
        .filter((type) => members.some((member) => accepts(type, member)));
      return (
        types.length === members.length && types.every((type, at) => accepts(type, members[at]))
      );
    })
    .map((control) => ({
      control,
      text: [control.verb, ...defaultArguments(control, recording, members)].join(" "),
    }));
}

/**
 * Expands the ranges in a list such as `1-3,7`.
 * @param {string} text
 */
export function expandRanges(text) {
  return text.replace(/\s+/g, "").replace(/\b(\d{1,3})-(\d{1,3})\b/g, (range, first, last) => {
    const length = Number(last) - Number(first) + 1;
    return length > 0 ? Array.from({ length }, (_, at) => Number(first) + at).join(",") : range;
  });
}
