// Starts the demo, and waits for a signal.

import { requireUsage } from "../../src/script.js";
import { startDemo } from "./fixtures/console.js";
import { Fixture } from "./fixtures/processes.js";
import { ALICE } from "./fixtures/samples.js";

const [binary, ...rest] = process.argv.slice(2);
requireUsage(binary && rest.length === 0, "console/demo QUORATE");

const fixture = new Fixture(binary);
const { url, ensemble, agents, tx } = await startDemo(fixture);
for (const { id, address, process } of ensemble.servers)
  console.log(`server ${id}: ${address}, pid ${process.child.pid}`);
console.log(`agents: ${agents.urls.join(" ")}; the first also serves /ui/`);
console.log(`transaction server: ${tx.url}`);
console.log(`digest login for /secrets: ${ALICE}`);
console.log(`logs: ${fixture.directory}`);
console.log(`The console is at ${url}`);
