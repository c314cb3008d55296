"""A tour of zkCli.sh, Debian's build of ZooKeeper's shell: runs commands against a server and checks the output.
With CLI='quorate zkCli.sh' in the environment it tests that shell instead, which must print the same output.

  tour.py HOST:PORT [3.8|3.9]            checks the file `session` in this directory, then commands given as arguments
  tour.py --transcript HOST:PORT         prints the actual session, for comparison with another server's
  tour.py --record HOST:PORT             rewrites `session` with the output from this reference server

The session is one interactive run. In the file, a line `> command` is typed, and the lines below it are the expected
output, in order, with stdout and stderr combined. `! TYPE PATH` waits for that watch event. `> 3.9 command` and `> 3.8
command` are typed only if the second argument names that release (3.9 by default).

Values that vary between runs are masked: zxids and session ids as <hex>, dates as <date>. Lists are sorted.
/tour is replaced by a path that is unique to this run.
"""

import difflib
import os
import queue
import re
import shlex
import subprocess
import sys
import threading
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from harness import Tally

CLI = shlex.split(os.environ.get("CLI", "/usr/share/zookeeper/bin/zkCli.sh"))
SESSION = Path(__file__).with_name("session")
WAIT = 10
# The path has a fixed length, because some error messages give a position in the whole path.
ROOT = f"/tour-cli-{os.getpid() % 100000:05}"

# Typed after each command. The client answers it locally, which marks the end of that command's output.
MARK = "printwatches"
MARK_ANSWER = re.compile(r"printwatches is (on|off)$")
EVENT = re.compile(r"WatchedEvent state:(\w+) type:(\w+) path:(\S+)")
MASKS = (
    (re.compile(r"0x(?!0\b)[0-9a-f]+"), "<hex>"),
    (re.compile(r"(?<=time = ).*"), "<date>"),
    (re.compile(r"(?<=ZooKeeper CLI version: ).*"), "<version>"),
    (re.compile(re.escape(ROOT) + r"\b"), "/tour"),
)


class Step(NamedTuple):
    """A line to type or an event to wait for, and the resulting output."""

    line: str
    printed: list[str]


class Play(NamedTuple):
    """The output of a session, its unexpected events, and the exit code."""

    went: list[Step]
    unheard: list[str]
    code: int


def masked(line: str) -> str:
    for pattern, instead in MASKS:
        line = pattern.sub(instead, line)
    # Some lists are in hash table order.
    return "[" + ", ".join(sorted(line[1:-1].split(", "))) + "]" if re.fullmatch(r"\[.*\]", line) else line


def is_chatter(line: str) -> bool:
    """Whether the client itself produced a line: logging, the banner, or the command list after an error."""
    return line.startswith(("SLF4J:", "Connecting to", "Welcome to", "JLine support", "ZooKeeper -server", "\t"))


class Shell:
    """One interactive run. Returns each command's output separately from the watch events."""

    def __init__(self, hosts: str) -> None:
        command = [*CLI, "-server", hosts]
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, text=True, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT)
        self.lines: queue.Queue[str | None] = queue.Queue()
        self.events: queue.Queue[str] = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            line = line.rstrip()
            event = EVENT.search(line)
            if event:
                _, kind, path = event.groups()
                # Session state events arrive at any time, so ignore them. A command that depends on one fails without
                # it.
                if kind != "None":
                    self.events.put(f"{kind} {masked(path)}")
            elif not is_chatter(line) and line not in ("", "WATCHER::"):
                self.lines.put(line)
        self.lines.put(None)

    def type(self, text: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(text)
        self.process.stdin.flush()

    def run(self, command: str) -> list[str]:
        self.type(command.replace("/tour", ROOT) + "\n" + MARK + "\n")
        marks = 1 + (command == MARK)
        printed: list[str] = []
        while True:
            try:
                line = self.lines.get(timeout=WAIT)
            except queue.Empty:
                return [*printed, "(no more output)"]
            if line is None:
                return [*printed, "(the shell ended)"]
            if MARK_ANSWER.match(line):
                marks -= 1
                if marks == 0:
                    return printed
            printed.append(masked(line))

    def event(self) -> str:
        try:
            return self.events.get(timeout=WAIT)
        except queue.Empty:
            return "(no event)"

    def quit(self) -> int:
        """The exit code."""
        self.type("quit\n")
        assert self.process.stdin
        self.process.stdin.close()
        return self.process.wait(WAIT)


def steps(text: str, release: str) -> list[Step]:
    """The steps of a session file for this release; comments are dropped."""
    found: list[Step] = []
    skipping = False
    for line in text.splitlines():
        only = re.match(r"> (3\.\d) (.*)", line)
        if only:
            skipping = only[1] != release
            line = "> " + only[2]
        elif line.startswith((">", "!")):
            skipping = False
        if skipping or line.startswith("#") or not line:
            continue
        if line.startswith((">", "!")):
            found.append(Step(line, []))
        else:
            found[-1].printed.append(line)
    return found


def play(hosts: str, wanted: list[Step]) -> Play:
    shell = Shell(hosts)
    went = []
    for line, _ in wanted:
        if line.startswith("!"):
            went.append(Step("! " + shell.event(), []))
        else:
            printed = shell.run(line[2:].replace("HOST:PORT", hosts))
            if line == "> whoami":  # a heading, then a set in hash table order
                printed[1:] = sorted(printed[1:])
            went.append(Step(line, printed))
    code = shell.quit()
    unheard = []
    while not shell.events.empty():
        unheard.append(shell.events.get())
    return Play(went, unheard, code)


def text_of(steps: list[Step]) -> str:
    return "".join("".join(line + "\n" for line in (step.line, *step.printed)) for step in steps)


# Debian's zkCli.sh is from 3.8, whose usage line has two fewer flags.
OURS = {"> get": ["get [-s] [-w] [-b] [-x] path"]}


# Commands given as arguments: the command, the exit code, stdout, and a line of stderr.
ONCE = (
    ("create /tour x", 0, "", "Created /tour"),
    ("create /tour x", 1, "", "Node already exists: /tour"),
    ("get /tour", 0, "x", ""),
    ("ls /tour", 0, "[]", ""),
    ("get /tour/none", 1, "", "Node does not exist: /tour/none"),
    ("set -v 5 /tour y", 1, "", "version No is not valid : /tour"),
    ("nosuch", 127, "", "Command not found: Command not found nosuch"),
    ("getAcl", 1, "", "getAcl [-s] path"),
    ("create -s /tour/seq x", 0, "", "Created /tour/seq0000000000"),
    ("getAllChildrenNumber /tour", 0, "1", ""),
    ("-timeout 9000 -r get /tour", 0, "x", ""),
    ("-waitforconnection get /tour", 0, "x", ""),
    # With a chroot, both input and output paths are relative to it.
    ("-server HOST:PORT/tour ls /", 0, "[seq0000000000]", ""),
    ("-server HOST:PORT/tour create /in y", 0, "", "Created /in"),
    ("-server HOST:PORT/tour get /none", 1, "", "Node does not exist: /none"),
    ("-server HOST:PORT/tour/in get /", 0, "y", ""),
    ("deleteall /tour", 0, "", ""),
    ("ls /tour", 1, "", "Node does not exist: /tour"),
)

# Piped input, and the expected exit code, which is that of the last command.
PIPED = (
    ("ls /none", 1),
    ("ls /none\nls /", 0),
    ("ls /\nls /none\nquit", 1),
    ("nosuch\n\n", 127),
    ("ls /none\nprintwatches\nquit", 0),
)


def once(hosts: str, command: str) -> tuple[int, str, str]:
    """The exit code, stdout and stderr of a command given as arguments."""
    words = [word.replace("/tour", ROOT).replace("HOST:PORT", hosts) for word in command.split()]
    done = run(hosts, *words)

    def kept(text: str) -> str:
        lines = [masked(line) for line in text.splitlines() if not (is_chatter(line) or EVENT.search(line))]
        return "\n".join(line for line in lines if line not in ("", "WATCHER::"))

    return done.returncode, kept(done.stdout), kept(done.stderr)


def run(hosts: str, *words: str, typed: str | None = None) -> subprocess.CompletedProcess[str]:
    command = [*CLI, "-server", hosts, *words]
    return subprocess.run(command, input=typed, text=True, capture_output=True, timeout=WAIT, check=False)


def check(hosts: str, release: str) -> int:
    tally = Tally()
    for command, *expected in ONCE:
        tally.same(f"{CLI[0]} {command}", expected, list(once(hosts, command)))
    for lines, code in PIPED:
        tally.same(f"exit code of {CLI[0]} < {lines!r}", code, run(hosts, typed=lines + "\n").returncode)
    wanted = steps(SESSION.read_text(), release)
    if "CLI" in os.environ:
        wanted = [Step(line, OURS.get(line, printed)) for line, printed in wanted]
    played = play(hosts, wanted)
    for want, got in zip(wanted, played.went, strict=True):
        if want == got:
            tally.passed += 1
            continue
        tally.fail(want.line)
        sides = (text_of([want]).splitlines(), text_of([got]).splitlines())
        for line in difflib.unified_diff(*sides, "want", "got", lineterm="", n=9):
            print("     " + line)
    if played.unheard or played.code != 0:
        tally.fail(f"at the end: exit code {played.code}, unexpected events: {played.unheard}")
    print(tally)
    return 1 if tally.failed else 0


def record(hosts: str) -> int:
    """Keeps comments, blank lines and steps for another release; replaces the rest."""
    text = SESSION.read_text()
    went = iter(play(hosts, steps(text, "3.9")).went)
    out: list[str] = []
    other = False
    for line in text.splitlines():
        typed = line.startswith((">", "!"))
        if typed:
            other = line.startswith("> 3.8 ")
        if typed and not other:
            got, printed = next(went)
            out += [line if line.startswith(">") else got, *printed]
        elif typed or other or line.startswith("#") or not line:
            out.append(line)
    SESSION.write_text("\n".join(out) + "\n")
    return 0


def transcript(hosts: str) -> int:
    went, unheard, code = play(hosts, steps(SESSION.read_text(), "3.9"))
    print(text_of(went) + f"unexpected events: {unheard}\nexit code: {code}")
    return 0


def main(arguments: list[str]) -> int:
    match arguments:
        case ["--record", hosts]:
            return record(hosts)
        case ["--transcript", hosts]:
            return transcript(hosts)
        case [hosts] if not hosts.startswith("-"):
            return check(hosts, "3.9")
        case [hosts, release] if not hosts.startswith("-"):
            return check(hosts, release)
        case _:
            sys.exit("usage: tour.py HOST:PORT [3.8|3.9] | --transcript HOST:PORT | --record HOST:PORT")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
