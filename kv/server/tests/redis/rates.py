"""Compares the rates of queues, a rate limiter and a cache with those on one redis-server, at equal durability.

Three connections, in a cluster each to another store, keep 16 calls in flight. A cluster has two regions, and only the MGET
needs both. The servers take turns, each on new data. Above 1.00 this server is ahead.
"""

import argparse
import os
import statistics
import subprocess

import packages
import targets
from programs import launcher
from samples import record


def measure(options: argparse.Namespace) -> dict[str, float]:
    """Returns the rate of each workload on a new server."""
    command, variables = launcher(packages.WORKLOADS / "node/rates.cjs")
    with targets.start(options, splits=["z"]) as server:
        variables |= {"PORTS": ",".join(str(server.port(number)) for number in range(3)), "JOBS": str(options.jobs)}
        result = subprocess.run(command, env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=False)
    if result.returncode:
        raise targets.Failure(f"the workload failed:\n{result.stdout}")
    lines = (line.partition("\t") for line in result.stdout.splitlines())
    return {name: float(rate) for name, _, rate in lines if rate}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=5000, help="jobs in a run; four times as many other calls")
    parser.add_argument("--runs", type=int, default=3, help="default: 3")
    parser.add_argument("--stores", type=int, default=1, help="a standalone store (1, the default), or a cluster of N")
    parser.add_argument("--sync", choices=["never", "always"], default="always", help="default: always")
    parser.set_defaults(port=None, redis=False)
    ours = parser.parse_args()
    theirs = argparse.Namespace(**vars(ours) | {"redis": True})
    runs = [(measure(ours), measure(theirs)) for _ in range(ours.runs)]
    print(f"{'':26}{'tinykv/s':>10}{'redis/s':>10}{'ratio':>7}")
    for name in runs[0][0]:
        own, other = (statistics.median(run[side][name] for run in runs) for side in (0, 1))
        ratio = statistics.median(one[name] / two[name] for one, two in runs)
        print(f"{name:26}{own:10.0f}{other:10.0f}{ratio:7.2f}")
        for number, (one, two) in enumerate(runs):
            record(f"stores: {ours.stores}", name, "ops-per-second", {"tinykv": one[name], "redis": two[name]}, number)
    return 0


if __name__ == "__main__":
    targets.run_main(main)
