"""Tests keys, sessions and locks with python-consul and Node's `consul`, at agents that have an ensemble.

The script `clients` runs it together with its other checks.
"""

import contextlib
import pathlib
import subprocess
import sys
import threading
import time

from consul import Consul, ConsulException

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from fleet import ensemble
from harness import Tally, free_ports, running, wait_until

# Tries to acquire a lock that another client holds, reads and writes keys, and prints the results.
NODE = """
const Consul = require('consul');
const consul = new Consul({host: '127.0.0.1', port: Number(process.argv[1])});
(async () => {
  const {ID} = await consul.session.create({name: 'node', ttl: '10s', lockdelay: '0s'});
  const answers = [await consul.kv.set({key: 'job', value: 'node', acquire: ID})];
  answers.push(await consul.kv.set('from/node', 'größe'), (await consul.kv.get('from/node')).Value);
  answers.push(await consul.kv.keys('from/'), await consul.kv.get('nothing') === undefined);
  const set = {KV: {Verb: 'set', Key: 'from/two', Value: Buffer.from('2').toString('base64')}};
  const done = await consul.transaction.create([set, {KV: {Verb: 'get', Key: 'from/node'}}]);
  answers.push(done.Results.length, (await consul.session.renew(ID))[0].Name);
  answers.push(await consul.kv.del({key: 'from/', recurse: true}), (await consul.session.list()).length);
  await consul.session.destroy(ID);
  console.log(JSON.stringify(answers));
})().catch((error) => { console.log(String(error)); process.exit(1); });
"""
# The Node.js client converts Consul's `false` to an empty value.
ANSWERS = '[null,true,"größe",["from/node"],true,2,"node",true,2]'


def agents(work: pathlib.Path, stack: contextlib.ExitStack, quorate: str) -> list[int]:
    """Starts a server, and two agents that store their keys in it. Returns the agents' API ports."""
    server = ensemble(work, stack, quorate)
    ports = free_ports(6)
    for n, (gossip, api, names) in enumerate((ports[:3], ports[3:])):
        options = [f"--name=keeper-{n}", "--bind=127.0.0.1", f"--port={gossip}", f"--join=127.0.0.1:{ports[0]}"]
        options += [f"--http=127.0.0.1:{api}", f"--dns=127.0.0.1:{names}", f"--ensemble=127.0.0.1:{server}/apps/kv"]
        stack.enter_context(running(work / f"keeper-{n}.log", quorate, "agent", *options))
    return ports[1::3]


def answers(client: Consul) -> bool:
    """Whether an agent has connected to its ensemble."""
    try:
        return client.kv.get("ready")[1] is None
    except (OSError, ConsulException):
        return False


def try_keys(tally: Tally, here: Consul, there: Consul) -> None:
    """Writes at one agent, reads at the other."""
    for key, value in {"app/a": "1", "app/b/c": b"\x00\xff", "app/": None}.items():
        tally.same(f"{key} is written", True, here.kv.put(key, value, flags=7))
    index, found = there.kv.get("app/", recurse=True)
    values = [(entry["Key"], entry["Value"], entry["Flags"]) for entry in found]
    tally.same("all are found", [("app/", None, 7), ("app/a", b"1", 7), ("app/b/c", b"\x00\xff", 7)], values)
    tally.same("names up to a slash", ["app/", "app/a", "app/b/"], there.kv.get("app/", keys=True, separator="/")[1])
    threading.Timer(0.3, here.kv.put, ("app/a", "2")).start()
    begin = time.monotonic()
    there.kv.get("app/", index=index, wait="20s", recurse=True)
    tally.same("a blocking query sees a change", True, 0.2 < time.monotonic() - begin < 10)
    old = found[1]["ModifyIndex"]
    tally.same("an old index writes nothing", False, there.kv.put("app/a", "3", cas=old))
    new = there.kv.get("app/a")[1]["ModifyIndex"]
    tally.same("the current index writes", True, there.kv.put("app/a", "3", cas=new))
    tally.same("a key is deleted", True, here.kv.delete("app/a"))
    tally.same("it no longer exists", None, there.kv.get("app/a")[1])
    read = here.txn.put([{"KV": {"Verb": "check-not-exists", "Key": "app/a"}}, {"KV": {"Verb": "get", "Key": "app/"}}])
    tally.same("a transaction reads", ["app/"], [result["KV"]["Key"] for result in read["Results"]])


def try_locks(tally: Tally, here: Consul, there: Consul) -> str:
    """Two sessions at two agents compete for one lock. Returns the session that holds it."""
    first = here.session.create(name="first", ttl=10, lock_delay=0)
    second = there.session.create(name="second", lock_delay=0)
    tally.same("a lock is acquired", True, here.kv.put("job", "first", acquire=first))
    tally.same("another session cannot acquire it", False, there.kv.put("job", "second", acquire=second))
    index, held = there.kv.get("job")
    tally.same("it has a holder", (first, 1), (held["Session"], held["LockIndex"]))
    tally.same("a session is renewed at another agent", "first", there.session.renew(first)["Name"])
    tally.same("both sessions exist", 2, len(here.session.list()[1]))
    threading.Timer(0.3, here.session.destroy, (first,)).start()
    index, held = there.kv.get("job", index=index, wait="20s")
    tally.same("a blocking query sees the release", None, held.get("Session"))
    tally.same("the waiting session acquires it", True, there.kv.put("job", "second", acquire=second))
    tally.same("the other session has ended", None, here.session.info(first)[1])
    try:
        here.kv.put("job", "first", acquire=first)
        tally.fail("an ended session acquired a lock")
    except ConsulException as error:
        tally.same("the error gives the reason", True, "invalid session" in str(error))
    return second


def run(tally: Tally, work: pathlib.Path, quorate: str, environment: dict[str, str]) -> None:
    """Starts servers and runs all checks."""
    with contextlib.ExitStack() as stack:
        api = agents(work, stack, quorate)
        here, there = Consul(port=api[0]), Consul(port=api[1])
        tally.same("both agents find the ensemble", True, wait_until(lambda: answers(here) and answers(there)))
        try_keys(tally, here, there)
        holder = try_locks(tally, here, there)
        command = ["node", "-e", NODE, str(api[0])]
        node = subprocess.run(command, check=False, capture_output=True, text=True, env=environment, timeout=60)
        tally.same("Node's client gets the same answers", ANSWERS, node.stdout.strip())
        tally.same("a lock is released", True, here.kv.put("job", "", release=holder))
