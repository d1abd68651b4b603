"""Hands figures to the report of `make bench`, as `src/sample.rs` describes."""

import os


def record(question: str, variant: str, unit: str, figures: dict[str, float], round_number: int = 0) -> None:
    """Records one figure for each system; ours comes first."""
    with open(os.environ.get("BENCH_SAMPLES", os.devnull), "a", encoding="utf-8") as file:
        for system, figure in figures.items():
            print(question, variant, system, unit, figure, round_number, sep="\t", file=file)
