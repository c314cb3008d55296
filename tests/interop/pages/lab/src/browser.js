// Collects the browser tests: a sample by default, and with --all every lesson and every command.

import { requireUsage } from "../../src/script.js";
import { commandTests, everyCommand } from "./commands.js";
import { withLab } from "./harness.js";
import { linkTests } from "./links.js";
import { phoneTests } from "./phone.js";
import { lessonTest, playbackTests } from "./playback.js";
import { runTests } from "./reader.js";
import { viewTests } from "./views.js";

const [binary, option, ...rest] = process.argv.slice(2);
const isAll = option === "--all";
requireUsage(binary && (isAll || !option) && rest.length === 0, "lab/browser QUORATE [--all]");

await withLab(binary, async (lab) => {
  const { lessons, systems } = lab.catalog;
  const sample = lessons.filter((_, at) => at % Math.ceil(lessons.length / 3) === 0);
  await runTests(lab, [
    ...playbackTests,
    ...viewTests,
    ...phoneTests,
    ...commandTests,
    ...linkTests,
    ...(isAll ? lessons : sample).map((lesson, at) =>
      lessonTest(lesson, at % 2 ? "dark" : "light"),
    ),
    ...(isAll ? systems.map(everyCommand) : []),
  ]);
});
