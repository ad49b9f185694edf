#!/usr/bin/env python3
"""Scores `quorate insight` on the AWS series of the Numenta Anomaly Benchmark (NAB).

docs/reference/insight.md has the method.

usage: scripts/backtest.py PROGRAM DATA WINDOWS

DATA is the benchmark's folder with realAWSCloudwatch/, and WINDOWS its combined_windows.json.
"""

import bisect
import csv
import itertools
import json
import math
import subprocess
import sys
from datetime import datetime
from pathlib import Path
from statistics import fmean
from typing import Any

HORIZON, DAY, LEAST_HISTORY = 48, 24, 120
FALSE_POSITIVE = 0.11


def insight(program: str, words: list[str], table: str) -> Any:
    command = [program, "insight", *words, "--csv", "-", "--output", "json"]
    return json.loads(subprocess.run(command, input=table, text=True, stdout=subprocess.PIPE, check=True).stdout)


def time_of(text: str) -> datetime:
    return datetime.fromisoformat(text[:19])


def sigmoid(position: float) -> float:
    return -1.0 if position > 3 else 2 / (1 + math.exp(5 * position)) - 1


def raw_score(rows: int, found: list[int], windows: list[tuple[int, int]]) -> float:
    """In the standard profile, by the numbers of rows."""
    found = [row for row in found if row >= min(math.floor(0.15 * rows), 750)]
    score = 0.0
    for start, end in windows:
        first = next((row for row in found if start <= row <= end), None)
        score += -1 if first is None else sigmoid((first - end - 1) / (end - start + 1)) / sigmoid(-1)
    for row in found:
        start, end = max((window for window in windows if window[0] <= row), default=(0, 0))
        if row > end:
            score += FALSE_POSITIVE * (sigmoid((row - end) / (end - start)) if end else -1)
    return score


def forecast_errors(program: str, hours: list[tuple[datetime, float]]) -> tuple[float, float, float] | None:
    """The MASE of the forecast and of seasonal naive, and the coverage; None for too short a series."""
    values, results = [value for _, value in hours], []
    for origin in range(len(values) - HORIZON, LEAST_HISTORY - 1, -DAY):
        table = "".join(f"{time},{value!r}\n" for time, value in hours[:origin])
        points = insight(program, ["forecast", "--horizon", str(HORIZON)], table)["points"]
        scale = fmean(abs(values[at] - values[at - DAY]) for at in range(DAY, origin))
        pairs = list(zip(values[origin : origin + HORIZON], points, strict=True))
        error = fmean(abs(actual - point["value"]) for actual, point in pairs)
        naive = fmean(abs(actual - values[origin - DAY + at % DAY]) for at, (actual, _) in enumerate(pairs))
        covered = fmean(point["low"] <= actual <= point["high"] for actual, point in pairs)
        results.append((error / scale, naive / scale, covered))
    return means(results) if results else None


def means(results: list[tuple[float, float, float]]) -> tuple[float, float, float]:
    error, naive, covered = (fmean(column) for column in zip(*results, strict=True))
    return error, naive, covered


def main(program: str, data: Path, labels: Path) -> None:
    all_windows = json.loads(labels.read_text())
    score, count, errors = 0.0, 0, []
    for file in sorted(data.glob("realAWSCloudwatch/*.csv")):
        text = file.read_text()
        rows = [(time_of(time), float(value)) for time, value in list(csv.reader(text.splitlines()))[1:]]
        times = [time for time, _ in rows]
        labelled = all_windows[f"{file.parent.name}/{file.name}"]
        windows = [
            (bisect.bisect_left(times, time_of(start)), bisect.bisect_left(times, time_of(end)))
            for start, end in labelled
        ]
        anomalies = insight(program, ["anomalies"], text)["anomalies"]
        found = [bisect.bisect_left(times, time_of(anomaly["time"])) for anomaly in anomalies]
        score, count = score + raw_score(len(rows), found, windows), count + len(windows)
        by_hour = itertools.groupby(rows, lambda row: row[0].replace(minute=0, second=0))
        if result := forecast_errors(program, [(hour, fmean(value for _, value in group)) for hour, group in by_hour]):
            errors.append(result)
    if not errors:
        sys.exit(f"{data} has no series in realAWSCloudwatch/")
    error, naive, covered = means(errors)
    print(f"anomalies: {100 * (score + count) / (2 * count):.1f} in the standard profile, {count} windows")
    print(f"forecast: MASE {error:.2f}, seasonal naive {naive:.2f}: {1 - error / naive:.1%} less, {len(errors)} series")
    print(f"intervals: {covered:.1%} covered")


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
