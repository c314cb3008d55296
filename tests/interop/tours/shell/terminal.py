"""quorate shell on a terminal: prompt, editing, history, completion, colours, events while typing.

  CLI='target/debug/quorate shell' terminal.py HOST:PORT

Simulates a user on a pseudo-terminal: types, and waits for the expected output. Exits 0 only if all of it appeared.
"""

import os
import pty
import re
import select
import shlex
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from harness import Tally

CLI = shlex.split(os.environ.get("CLI", "target/debug/quorate shell"))
WAIT = 10
ROOT = f"/tour-terminal-{os.getpid()}-here"
UP, TAB, CTRL_C, CTRL_D = "\x1b[A", "\t", "\x03", "\x04"
ESCAPES = re.compile(r"\x1b\[[0-9;?]*[a-zA-Z]")


class Terminal:
    """The shell on a pseudo-terminal."""

    def __init__(self, hosts: str, home: Path, **environment: str) -> None:
        self.hosts, self.home = hosts, home
        self.pid, self.fd = pty.fork()
        if self.pid == 0:
            os.environ.pop("NO_COLOR", None)
            os.environ.update(HOME=str(home), TERM="xterm", **environment)
            os.execvp(CLI[0], [*CLI, "-server", hosts])
        # The output that has not been matched yet, and all output.
        self.raw = self.seen = ""

    def type(self, text: str) -> None:
        os.write(self.fd, text.encode())

    def wait_for(self, pattern: str) -> None:
        """Consumes the output up to the end of the pattern, ignoring escape sequences."""
        deadline = time.monotonic() + WAIT
        while True:
            plain = ESCAPES.sub("", self.raw)
            found = re.search(pattern, plain)
            if found:
                self.raw = plain[found.end() :]
                return
            ready, _, _ = select.select([self.fd], [], [], max(0, deadline - time.monotonic()))
            if not ready:
                raise AssertionError(f"waited for {pattern!r}, the screen has {plain!r}")
            if not self.read():
                raise AssertionError(f"ended before {pattern!r}, the screen has {plain!r}")

    def read(self) -> bool:
        """Returns False at the end of the output."""
        try:
            came = os.read(self.fd, 65536).decode(errors="replace")
        except OSError:
            return False
        self.raw += came
        self.seen += came
        return bool(came)

    def prompt(self) -> None:
        self.wait_for(r"\[zk: \S+\(CONNECTED\) \d+\] ")

    def ended(self) -> int:
        """The exit code."""
        while self.read():
            pass
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])


def once(hosts: str, *words: str) -> None:
    subprocess.run([*CLI, "-server", hosts, *words], check=True, capture_output=True, timeout=WAIT)


def connected(terminal: Terminal) -> None:
    """The first prompt may appear before the session is established. An empty line requests another prompt."""
    terminal.wait_for("Welcome to ZooKeeper!")
    terminal.wait_for(r"state:SyncConnected type:None")
    terminal.type("\r")
    terminal.prompt()


def a_line_is_run(terminal: Terminal) -> None:
    terminal.type(f"create {ROOT} 'two words'\r")
    terminal.wait_for(rf"Created {ROOT}\r")
    terminal.prompt()


def commands_and_paths_are_completed(terminal: Terminal) -> None:
    terminal.type("getAll" + TAB + ROOT[:-4] + TAB + "\r")
    terminal.wait_for(rf"getAllChildrenNumber {ROOT}")
    terminal.wait_for(r"\n0\r")
    terminal.prompt()
    once(terminal.hosts, "create", f"{ROOT}/alpha", "a")
    terminal.type(f"get {ROOT}/al" + TAB + "\r")
    terminal.wait_for(rf"get {ROOT}/alpha")
    terminal.wait_for(r"\na\r")
    terminal.prompt()


def the_history_comes_back(terminal: Terminal) -> None:
    terminal.type(UP + UP + "\r")
    terminal.wait_for(r"\n1\r")  # getAllChildrenNumber, one child later
    terminal.prompt()


def errors_are_red(terminal: Terminal) -> None:
    terminal.raw = ""
    terminal.type("get /none\r")
    deadline = time.monotonic() + WAIT
    while "\x1b[31mNode does not exist: /none\x1b[0m" not in terminal.raw:
        if not select.select([terminal.fd], [], [], max(0, deadline - time.monotonic()))[0]:
            raise AssertionError(f"not red: {terminal.raw!r}")
        terminal.read()
    terminal.prompt()


def flags_are_completed(terminal: Terminal) -> None:
    terminal.type("deleteall -" + TAB)
    terminal.wait_for("deleteall -b ")
    terminal.type(f"5 {ROOT}/alpha\r")
    terminal.prompt()
    terminal.type(f"get {ROOT}/alpha\r")
    terminal.wait_for(f"Node does not exist: {ROOT}/alpha")
    terminal.prompt()


def events_come_while_somebody_types(terminal: Terminal) -> None:
    terminal.type(f"addWatch {ROOT}\r")
    terminal.prompt()
    terminal.type(f"stat {ROOT}")
    once(terminal.hosts, "create", f"{ROOT}/beta")
    terminal.wait_for(rf"WatchedEvent state:SyncConnected type:NodeCreated path:{ROOT}/beta zxid: -?\d+")
    terminal.type("/beta\r")
    terminal.wait_for(r"numChildren = 0")
    terminal.prompt()


def an_interrupt_ends_the_line_or_the_command_alone(terminal: Terminal) -> None:
    terminal.type("delete /so" + CTRL_C)
    terminal.prompt()
    terminal.type(f"watch {ROOT}\r")
    terminal.wait_for(rf"watch {ROOT}\r")
    once(terminal.hosts, "set", ROOT, "x")
    terminal.wait_for(rf"NodeDataChanged {ROOT} 0x")
    terminal.type(CTRL_C)
    terminal.wait_for("interrupted")
    terminal.prompt()


def lines_that_arrive_together_are_all_run(terminal: Terminal) -> None:
    terminal.type(f"create {ROOT}/one\rcreate {ROOT}/two\r")
    terminal.wait_for(rf"Created {ROOT}/two\r")
    terminal.prompt()


def the_end_of_input_ends_the_shell(terminal: Terminal) -> None:
    terminal.type("addauth digest me:secret-word\r")
    terminal.prompt()
    terminal.type(f"deleteall {ROOT}\r")
    terminal.prompt()
    terminal.type(CTRL_D)
    code = terminal.ended()
    assert code == 0, f"exit code {code}"


def the_history_file_has_commands_without_secrets(terminal: Terminal) -> None:
    kept = (terminal.home / ".quorate_history").read_text()
    assert "getAllChildrenNumber" in kept and "secret-word" not in kept, f"the history file holds {kept!r}"


def another_run_has_the_history_and_no_colours_if_none_are_wanted(former: Terminal) -> None:
    terminal = Terminal(former.hosts, former.home, NO_COLOR="1")
    connected(terminal)
    terminal.type("get /none\r")
    terminal.wait_for("Node does not exist: /none")
    terminal.prompt()
    # The previous history entry is from the earlier run: the command after `addauth`.
    terminal.type(UP + UP + "\r")
    terminal.wait_for(rf"deleteall {ROOT}\r")
    terminal.wait_for(rf"Node does not exist: {ROOT}")
    terminal.type("quit\r")
    code = terminal.ended()
    assert code == 1, f"exit code {code}"
    assert not re.search(r"\x1b\[[0-9;]*m", terminal.seen), f"colours in {terminal.seen!r}"


CHECKS = (
    a_line_is_run,
    commands_and_paths_are_completed,
    the_history_comes_back,
    errors_are_red,
    flags_are_completed,
    events_come_while_somebody_types,
    an_interrupt_ends_the_line_or_the_command_alone,
    lines_that_arrive_together_are_all_run,
    the_end_of_input_ends_the_shell,
    the_history_file_has_commands_without_secrets,
    another_run_has_the_history_and_no_colours_if_none_are_wanted,
)


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        sys.exit("usage: terminal.py HOST:PORT")
    tally = Tally()
    with tempfile.TemporaryDirectory() as home:
        terminal = Terminal(arguments[0], Path(home))
        connected(terminal)
        for check in CHECKS:
            try:
                check(terminal)
                tally.passed += 1
            except AssertionError as error:
                tally.fail(f"{check.__name__}: {error}")
                break  # each check depends on the state that the previous one left
    print(tally)
    return 1 if tally.failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
