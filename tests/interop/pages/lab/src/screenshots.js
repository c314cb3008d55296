// Saves a picture of the first screen, of each chapter's end and of each sandbox.

import { join } from "node:path";
import { parseArgs } from "node:util";
import { requireUsage } from "../../src/script.js";
import { withLab } from "./harness.js";
import { formatLink, PHONE, Reader, TABLET } from "./reader.js";

const { values, positionals } = parseArgs({
  options: { dark: { type: "boolean" }, phone: { type: "boolean" }, tablet: { type: "boolean" } },
  allowPositionals: true,
});
const [binary, directory, ...names] = positionals;
requireUsage(
  directory,
  "lab/screenshots QUORATE DIRECTORY [--dark] [--tablet | --phone] [NAME...]",
);

await withLab(binary, async (lab) => {
  const reader = await Reader.start(lab, {
    colorScheme: values.dark ? "dark" : "light",
    reducedMotion: "reduce",
    ...(values.tablet && { viewport: TABLET }),
    ...(values.phone && { viewport: PHONE }),
  });
  /**
   * @param {string} name
   * @param {string} fragment
   * @param {import("../../../../../crates/simulation/lab/pages/types.js").Chapter} [chapter]
   */
  const save = async (name, fragment, chapter) => {
    if (names.length > 0 && !names.some((part) => name.includes(part))) return;
    await reader.open(fragment);
    const path = join(directory, `${name}.png`);
    await reader.page.screenshot({ path, fullPage: true });
    console.log(path);
    // On a phone the page scrolls, so not all highlights are on the screen at once.
    if (chapter && !values.phone) {
      await reader
        .checkHighlights(chapter)
        .catch(({ actual }) => reader.problems.push(`${name}: ${actual}`));
    }
  };
  await save("home", "");
  for (const { id } of lab.catalog.lessons) {
    const { chapters, script } = await lab.play({ lesson: id });
    for (const [at, chapter] of chapters.entries()) {
      const link = formatLink({ lesson: id, check: script.check }, chapter.end);
      await save(`lesson-${id}-${at + 1}`, link, chapter);
    }
  }
  for (const { id, until } of lab.catalog.systems) {
    await save(`sandbox-${id}`, formatLink({ run: reader.sandbox(id) }, until));
  }
  for (const problem of reader.problems) console.error(problem);
  process.exitCode = reader.problems.length > 0 ? 1 : 0;
});
