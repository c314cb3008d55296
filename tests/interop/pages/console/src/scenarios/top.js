// The clients and paths that use an ensemble most.

/** @import { Scenario } from "../browser.js" */
import assert from "node:assert/strict";
import { startConsole } from "../fixtures/console.js";
import { Ensemble } from "../fixtures/ensemble.js";
import { freePort } from "../fixtures/processes.js";
import { ALICE, createZnodes, MARKUP, startWorker } from "../fixtures/samples.js";

/** @type {Scenario} */
export async function top(fixture, visit) {
  const ensemble = await Ensemble.start(fixture);
  await createZnodes(await ensemble.connect());
  const worker = await startWorker(ensemble);
  const alice = await ensemble.connect(ALICE);
  await alice.create("/secrets/plan", "x".repeat(100_000));
  const intruder = await ensemble.connect(`${MARKUP}:password`);
  await intruder.watch("/app/motd", "getData");
  const silent = await Ensemble.start(fixture, { settings: [] });
  const servers = `${ensemble.hosts},127.0.0.1:${await freePort()}`;
  const operator = await visit((await startConsole(fixture, `--server=${servers}`)).url);
  await operator.open("top");

  await operator.sees(operator.main, "unreachable");
  await operator.field("Sort by").selectOption({ label: "Ephemerals" });
  const session = new RegExp(`^0x${worker.id} from 127`);
  await operator.seesRow("Sessions", { Session: session, Watches: "2", Ephemerals: "3" });
  await operator.seesRow("Addresses", { Address: "127.0.0.1", Watches: "3", Ephemerals: "3" });
  await operator.seesRow("Identities", { Identity: `digest:${MARKUP}`, Watches: "1" });
  await operator.seesRow("Subtrees", { Path: "/workers", Ephemerals: "3" });
  await operator.audit();

  await operator.field("Sort by").selectOption({ label: "Stored" });
  await operator.sees(operator.main, "Some paths are hidden");
  assert(!(await operator.column("Subtrees", "Path")).includes("/secrets/plan"));
  await operator.enterLogin("Digest", ALICE);
  await operator.confirm("Log in");
  await operator.seesRow("Subtrees", { Path: "/secrets/plan", Stored: "98 KiB" });

  await operator.field("Sort by").selectOption({ label: "Growth/s" });
  let isShown = false;
  const produce = async () => {
    for (let job = 0; !isShown; job++) await alice.create(`/secrets/job-${job}`, "data");
  };
  const writer = { "Path and session": /^\/secrets by 0x/, "Growth/s": /^[1-9]/ };
  const shown = operator.seesRow("Writers", writer).finally(() => {
    isShown = true;
  });
  await Promise.all([produce(), shown]);
  await operator.audit();

  const other = await visit((await startConsole(fixture, `--server=${silent.hosts}`)).url);
  await other.open("top");
  await other.sees(other.main, "add qtop to 4lw.commands.whitelist");
}
