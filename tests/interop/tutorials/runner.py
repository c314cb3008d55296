"""Runs the commands of the manual's pages and checks their output: run QUORATE [--tasks | PAGE...]

The `sh` blocks of a page run unchanged, in one bash that starts in an empty directory. Each block must succeed, and
must print (on stdout and stderr together) the `text` block that follows it, or nothing if none follows. In a `text`
block, `...` matches any text within one line, and a line with only `...` matches any number of lines. The last command
of a block that opens with `sh exit-4` must have that exit code.

Without arguments it runs the tutorials, after whose last block no background job and no file may remain.

`--tasks` runs each page that has the line `<!-- Transcript -->`, or `<!-- Transcript on the practice ensemble -->`,
which first runs the setup of docs/operating/practice.md. Blocks inside an HTML comment run too, so such a page can
cause its fault unseen. It may also have blocks in other languages, which do not run.

Each page runs as an unprivileged user, in a network namespace that has only loopback, and in a PID namespace whose
processes end with the page. Needs root for that. Exits 0 only if all checks pass.
"""

import dataclasses
import os
import pathlib
import pwd
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from harness import Tally, running

ROOT = pathlib.Path(__file__).resolve().parents[3]
CACHE = pathlib.Path(os.environ.get("QUORATE_CACHE", pathlib.Path.home() / ".cache/quorate"))
PRACTICE = ROOT / "docs/operating/practice.md"
TASK_MARK = re.compile(r"^<!-- Transcript( on the practice ensemble)? -->$", re.MULTILINE)
USER = pwd.getpwnam("nobody")
PATH = "/usr/bin:/bin"
# A page would wait until its time limit for a tool that is missing in a loop's condition.
TOOLS = ("curl", "dig", "java", "jq", "nc", "psql", "python3")
# Settings of zkServer.sh that reduce the CPU time of a start.
FAST_JVM = ("JMXDISABLE=true", "SERVER_JVMFLAGS=-XX:+UseSerialGC -XX:TieredStopAtLevel=1")
WILDCARD = "..."
# Seconds that one page may take on a busy machine.
PAGE_MAX = 120
# The exit code of `timeout` when the time is up.
TIMED_OUT = 124
# The pages show the output of a release build, but tests also run them with an unoptimized one.
BUILD_WARNING = re.compile(r"^.*this binary is not optimized.*\n", re.MULTILINE)
# Lines to print from the end of each log after a failure.
LOG_LINES = 15

# The kernel kills all processes of a PID namespace when its first process exits. That process is `timeout`, which in
# turn is killed if this program dies. It stays root, because a change of user would clear its parent-death signal.
# The JVM and PostgreSQL keep files in /tmp and /dev/shm, so both are private; the page's directory is mounted at /mnt.
ISOLATED = (
    *("setpriv", "--pdeathsig", "KILL"),
    *("unshare", "--net", "--ipc", "--pid", "--mount-proc", "--fork", "--kill-child"),
    *("sh", "-ec"),
    """ip link set lo up
    mount --bind "$0" /mnt
    mount -t tmpfs tmpfs /tmp
    mount -t tmpfs tmpfs /dev/shm
    exec "$@"
    """,
)
INSIDE = pathlib.Path("/mnt")


@dataclasses.dataclass
class Block:
    """A block of commands, the line of the page on which it starts, and its expected output."""

    line: int
    commands: str
    exit_code: int
    expected: str = ""

    def accepts(self, output: str) -> bool:
        pattern = "".join(
            r"(?:.*\n)*?" if line == WILDCARD else ".*".join(map(re.escape, line.split(WILDCARD))) + r"\n"
            for line in trimmed(self.expected).splitlines()
        )
        return re.fullmatch(pattern, "".join(f"{line}\n" for line in trimmed(output).splitlines())) is not None

    def script(self) -> str:
        if self.exit_code == 0:
            return self.commands
        return f"code=0; {{\n{self.commands}}} || code=$?; [ $code = {self.exit_code} ] || exit $((code ? code : 99))\n"


def trimmed(text: str) -> str:
    """Removes trailing white space from each line and from the text, because a page cannot show it."""
    return "\n".join(line.rstrip() for line in text.rstrip().splitlines())


def is_task(page: pathlib.Path) -> bool:
    return TASK_MARK.search(page.read_text()) is not None


def blocks_of(page: pathlib.Path) -> list[Block]:
    """Parses a page. A tutorial has no other kind of code block, so that no block escapes the check."""
    text = page.read_text()
    mark = TASK_MARK.search(text)
    blocks: list[Block] = []
    for fence in re.finditer(r"^( *```.*?)\n(.*?)^ *```$", text, re.MULTILINE | re.DOTALL):
        line = text.count("\n", 0, fence.start()) + 1
        if opening := re.fullmatch(r"```sh(?: exit-(\d+))?", fence[1]):
            blocks.append(Block(line, fence[2], int(opening[1] or 0)))
        elif fence[1] == "```text" and blocks and not blocks[-1].expected:
            blocks[-1].expected = fence[2]
        elif not mark or re.match(r" *```(sh|text|$)", fence[1]):
            sys.exit(f"run: {page}:{line}: expected an sh block or its text block, without indentation")
    if not blocks:
        sys.exit(f"run: {page} has no sh block")
    return [blocks_of(PRACTICE)[0], *blocks] if mark and mark[1] else blocks


def install(quorate: pathlib.Path, scratch: pathlib.Path) -> None:
    """Copies the binary and the Python packages, which the unprivileged user may be unable to read in place."""
    psycopg = next(CACHE.glob("drivers/lib/*/site-packages/psycopg"), None)
    if psycopg is None:
        sys.exit(f"run: no psycopg in {CACHE}/drivers: run .ci/install")
    unused = shutil.ignore_patterns("pip", "setuptools", "pkg_resources")
    shutil.copytree(psycopg.parent, scratch / "python", ignore=unused)
    kazoo = max(CACHE.glob("kazoo-suite/*/lib/*/site-packages/kazoo"), default=None)
    if kazoo is None:
        sys.exit(f"run: no kazoo in {CACHE}/kazoo-suite: run .ci/install")
    shutil.copytree(kazoo, scratch / "python/kazoo", dirs_exist_ok=True)
    shutil.copytree(ROOT / "python/quorate", scratch / "python/quorate")
    (scratch / "bin").mkdir()
    shutil.copy(quorate, scratch / "bin/quorate")
    subprocess.run(["chmod", "-R", "a+rX", scratch], check=True)


def execute(blocks: list[Block], scratch: pathlib.Path, name: str) -> int:
    """Runs the blocks in `scratch/name/work`, and returns the exit code. Block N writes to `scratch/name/N`."""
    home, inside = scratch / name, INSIDE / name
    for directory in (home, home / "work"):
        directory.mkdir()
        os.chown(directory, USER.pw_uid, USER.pw_gid)
    steps = "".join(f"exec >{inside}/{n} 2>&1\n{block.script()}" for n, block in enumerate(blocks))
    (home / "script").write_text(f"{steps}jobs -r >{inside}/jobs\n")
    (home / "script").chmod(0o644)
    command = (
        *(*ISOLATED, scratch, "timeout", "--foreground", "--kill-after=5", str(PAGE_MAX)),
        *("setpriv", f"--reuid={USER.pw_uid}", f"--regid={USER.pw_gid}", "--clear-groups"),
        *("env", "-i", "-C", inside / "work", f"HOME={inside}", f"USER={USER.pw_name}", "LANG=C.UTF-8"),
        *(f"PATH={INSIDE}/bin:{PATH}", f"PYTHONPATH={INSIDE}/python", *FAST_JVM),
        *("bash", "-e", "-o", "pipefail", "-O", "inherit_errexit", inside / "script"),
    )
    with running(home / "start.log", *command) as process:
        try:
            return process.wait()
        finally:
            process.kill()  # `unshare` ignores SIGTERM


def compare(tally: Tally, page: pathlib.Path, blocks: list[Block], home: pathlib.Path, code: int) -> None:
    """Checks the output of each block that ran, and the cleanup."""
    outputs = [home / str(n) for n in range(len(blocks)) if (home / str(n)).exists()]
    if not outputs:
        tally.fail(f"{page.name}: bash did not start")
    for block, file in zip(blocks, outputs, strict=False):
        place = f"{page.name}:{block.line}"
        output = BUILD_WARNING.sub("", file.read_text(errors="replace"))
        if code != 0 and file == outputs[-1]:
            reason = f"not finished after {PAGE_MAX} s" if code == TIMED_OUT else f"exit code {code}"
            tally.fail(f"{place}: {reason} in\n{indented(block.commands)}\n  output:\n{indented(output)}")
        elif block.accepts(output):
            tally.passed += 1
        else:
            tally.fail(f"{place}: the page shows\n{indented(block.expected)}\n  but the output is\n{indented(output)}")
    if code == 0 and not is_task(page):
        tally.same(f"{page.name}: jobs after the cleanup", "", (home / "jobs").read_text())
        tally.same(f"{page.name}: files after the cleanup", [], sorted(file.name for file in (home / "work").iterdir()))


def print_logs(home: pathlib.Path) -> None:
    for log in sorted(home.rglob("*.log")):
        if lines := log.read_text(errors="replace").splitlines()[-LOG_LINES:]:
            print(f"  end of {log.relative_to(home)}:", indented("\n".join(lines)), sep="\n")


def indented(text: str) -> str:
    return textwrap.indent(trimmed(text) or "(nothing)", "    ")


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit("usage: tests/interop/tutorials/run QUORATE [--tasks | PAGE...]")
    if os.geteuid() != 0:
        sys.exit("run: needs root, for namespaces")
    if missing := [tool for tool in TOOLS if not shutil.which(tool, path=PATH)]:
        sys.exit(f"run: no {', '.join(missing)}: run .ci/install")
    if sys.argv[2:] == ["--tasks"]:
        pages = [page for page in sorted(ROOT.glob("docs/**/*.md")) if is_task(page)]
    else:
        tutorials = [page for page in sorted(ROOT.glob("docs/getting-started/*.md")) if "```sh" in page.read_text()]
        pages = [pathlib.Path(page) for page in sys.argv[2:]] or [*tutorials, PRACTICE]
    if not pages:
        sys.exit("run: there is no such page")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("run: terminated"))  # so that the directory is removed
    tally = Tally()
    with tempfile.TemporaryDirectory(prefix="quorate-tutorials-", ignore_cleanup_errors=True) as directory:
        scratch = pathlib.Path(directory)
        install(pathlib.Path(sys.argv[1]), scratch)
        for number, page in enumerate(pages):
            blocks, name, failed, begun = blocks_of(page), f"page-{number}", tally.failed, time.monotonic()
            code = execute(blocks, scratch, name)
            compare(tally, page, blocks, scratch / name, code)
            if tally.failed > failed:
                print_logs(scratch / name)
            print(f"{page.name}: {time.monotonic() - begun:.1f} s", flush=True)
    print(tally)
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main())
