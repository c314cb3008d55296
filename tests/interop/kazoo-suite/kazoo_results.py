"""Reads and checks the results of kazoo's test suite, for tests/interop/kazoo-suite/run.

  modules SHARD OF                    the test modules of one shard
  deselect EXPECTED                   a pytest -k expression that selects only the tests that are expected to pass
  compare [--part] EXPECTED JUNIT...  exit 1 unless every test that passes on the reference passed
  record JUNIT...                     a list of expectations from the results of the reference

A list of expectations has one line per test: `passes|waits|fails|skips TEST [# reason]`.
"""

import importlib.resources
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from xml.etree import ElementTree

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from harness import Tally

# The seconds that each module took on the reference. An unlisted module counts as 0 and goes to the lightest shard.
COST = {
    "test_client": 36,
    "test_eventlet_handler": 28,
    "test_watchers": 24,
    "test_partitioner": 23,
    "test_gevent_handler": 15,
    "test_lock": 15,
    "test_selectors_select": 11,
    "test_connection": 10,
    "test_cache": 6,
    "test_lease": 6,
    "test_barrier": 5,
    "test_queue": 5,
    "test_party": 5,
}


def modules(shard: int, of: int) -> list[str]:
    files = [file.name for file in importlib.resources.files("kazoo.tests").iterdir()]
    names = [name.removesuffix(".py") for name in files if name.startswith("test_") and name.endswith(".py")]
    loads = [0] * of
    mine = []
    for name in sorted(names, key=lambda name: (-COST.get(name, 0), name)):
        lightest = loads.index(min(loads))
        loads[lightest] += COST.get(name, 0)
        if lightest == shard:
            mine.append("kazoo.tests." + name)
    return mine


def expectations(path: str) -> dict[str, str]:
    """The expectation for each test."""
    rows = {}
    for line in Path(path).read_text().splitlines():
        text = line.partition("#")[0]
        if text.strip():
            word, test = text.split()
            rows[test] = word
    return rows


def deselect(path: str) -> str:
    terms = []
    for test, word in expectations(path).items():
        if word != "passes":
            _, suite, name = test.replace("::", ".").split(".")
            terms.append(f"not ({suite} and {name})")
    return " and ".join(terms)


def results(paths: Iterable[str]) -> dict[str, str]:
    """The result of each test that ran: passed, failed or skipped."""
    seen: dict[str, str] = {}
    for path in paths:
        for case in ElementTree.parse(path).getroot().iter("testcase"):
            test = case.attrib["classname"].partition("kazoo.tests.")[2] + "::" + case.attrib["name"]
            if case.find("failure") is not None or case.find("error") is not None:
                seen[test] = "failed"
            elif case.find("skipped") is not None:
                seen.setdefault(test, "skipped")
            else:
                seen.setdefault(test, "passed")
    return seen


def compare(expected: str, junit: Sequence[str], *, is_part: bool) -> int:
    known = expectations(expected)
    want = [test for test, word in known.items() if word == "passes"]
    seen = results(junit)
    complaints = [
        *(f"{seen[test]}: {test} (passes on the reference)" for test in want if seen.get(test, "passed") != "passed"),
        *(f"did not run: {test}" for test in want if test not in seen and not is_part),
        *(f"not in the list: {test}" for test in sorted(seen.keys() - known.keys())),
    ]
    for complaint in complaints:
        print(complaint)
    tally = Tally(passed=sum(seen.get(test) == "passed" for test in want), failed=len(complaints))
    print(tally)
    return 1 if tally.failed or not tally.passed else 0


def record(junit: Sequence[str]) -> int:
    words = {"passed": "passes", "failed": "fails", "skipped": "skips"}
    for test, result in sorted(results(junit).items()):
        print(f"{words[result]:6} {test}")
    return 0


def main(arguments: Sequence[str]) -> int:
    match arguments:
        case ["modules", shard, of]:
            print("\n".join(modules(int(shard), int(of))))
            return 0
        case ["deselect", expected]:
            print(deselect(expected))
            return 0
        case ["compare", "--part", expected, *junit]:
            return compare(expected, junit, is_part=True)
        case ["compare", expected, *junit]:
            return compare(expected, junit, is_part=False)
        case ["record", *junit]:
            return record(junit)
        case _:
            sys.exit(f"kazoo_results.py: unknown command {' '.join(arguments)}\n{__doc__}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
