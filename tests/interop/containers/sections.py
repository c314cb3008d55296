"""Compares Quorate with ZooKeeper 3.9.5 in containers of the same size, and fails if ZooKeeper does better."""

import argparse
import subprocess
import sys
from pathlib import Path

sys.path.extend(
    str(Path(__file__).resolve().parents[1] / name) for name in ("support", "faulty-clients", "../../benches/report")
)
import capacity
import catch_up
import disk_use
from container import ZOOKEEPER
from ensemble import ENGINES
from harness import Tally
from rounds import PAGES, insert

SECTIONS = {"capacity": capacity.compare, "catch-up": catch_up.compare, "disk": disk_use.compare}


def main() -> None:
    parser = argparse.ArgumentParser("check", description=__doc__)
    parser.add_argument("quorate", help="the binary")
    parser.add_argument("section", choices=SECTIONS)
    parser.add_argument("--only", default="", metavar="TEXT", help="only the rows that contain this text")
    parser.add_argument("--systems", default=",".join([ZOOKEEPER, *ENGINES]), metavar="NAME,...")
    parser.add_argument("--publish", action="store_true", help="put the table into the documentation")
    arguments, tally = parser.parse_args(), Tally()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    table = SECTIONS[arguments.section](arguments.quorate, arguments.only, arguments.systems.split(","), tally)
    print(f"\n{table}\n\n{tally}")
    if arguments.publish:
        insert(PAGES, {arguments.section: table})
    sys.exit(1 if tally.failed else 0)


if __name__ == "__main__":
    main()
