"""Alternating rounds, and the statistics and Markdown of their results."""

import dataclasses
import math
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from statistics import median

from systems import ROOT, Sample

# The pages that show measurements: the headline, the summaries for users, and the full tables.
PAGES = (ROOT / "README.md", ROOT / "docs/performance.md", ROOT / "docs/internals/measurements.md")
# The samples of all rounds, by row and then by system.
Results = dict[str, dict[str, list[Sample]]]


@dataclasses.dataclass(frozen=True)
class Plan:
    rounds: int
    seconds: float

    def alternate(self, row: str, systems: Sequence[str], measure: Callable[[str], Sample]) -> dict[str, list[Sample]]:
        """Measures each system once per round. The order rotates, so that drift affects all alike."""
        samples: dict[str, list[Sample]] = {system: [] for system in systems}
        for number in range(self.rounds):
            for at in range(len(systems)):
                system = systems[(number + at) % len(systems)]
                samples[system].append(measure(system))
                print(f"{row}, {system}: {samples[system][-1]}", file=sys.stderr, flush=True)
        return samples


def number(value: float) -> str:
    """Rounds to three significant digits, or two below 1. The machine's noise exceeds that."""
    if value == 0:
        return "0"
    decimals = (2 if value >= 1 else 1) - math.floor(math.log10(value))
    return f"{round(value, decimals):,.{max(decimals, 0)}f}"


def values(samples: Sequence[Sample], quantity: str) -> list[float]:
    return [sample[quantity] for sample in samples]


def ratios(samples: Sequence[Sample], others: Sequence[Sample], quantity: str) -> list[float]:
    """The ratio in each round."""
    return [own[quantity] / other[quantity] for own, other in zip(samples, others, strict=True)]


def middle(samples: Sequence[Sample], quantity: str) -> str:
    return number(median(values(samples, quantity)))


def spread(measured: Sequence[float]) -> str:
    return f"{number(median(measured))} ({number(min(measured))} to {number(max(measured))})"


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def insert(pages: Sequence[Path], blocks: Mapping[str, str]) -> None:
    """Puts each block between `<!-- measured: NAME -->` and `<!-- end -->`, in the pages that have these marks.

    If no page has a place for one of the blocks, no page is changed.
    """
    texts = {page: page.read_text() for page in pages}
    for name, block in blocks.items():
        mark = f"<!-- measured: {name} -->\n"
        marked = [page for page in pages if mark in texts[page]]
        if not marked:
            sys.exit(f"report: no page has a place for {name}")
        for page in marked:
            before, _, rest = texts[page].partition(mark)
            replaced, end, after = rest.partition("<!-- end -->")
            if not end or "<!-- measured:" in replaced:
                sys.exit(f"report: in {page}, the place for {name} has no end")
            texts[page] = f"{before}{mark}\n{block}\n\n{end}{after}"
    for page, text in texts.items():
        page.write_text(text)
