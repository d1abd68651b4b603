"""Celery: adds jobs until the file `stop` exists, and then demands that each acknowledged one is completed."""

import contextlib
import itertools
import pathlib
import time

from celery_app import record, worker
from scenario import expect, wait_until

ADD_INTERVAL_SECONDS = 0.02


def completed() -> list[int]:
    return [int(line) for line in pathlib.Path("completed").read_text().split("\n")[:-1]]


def main() -> None:
    acknowledged: set[int] = set()
    refused, restarts = 0, 0
    with contextlib.ExitStack() as stack:
        workers = {store: stack.enter_context(worker(store)) for store in (1, 2)}

        def supervise() -> None:
            """Celery exits on an error reply, and counts on being restarted."""
            nonlocal restarts
            for store, child in workers.items():
                if child.poll() is not None:
                    workers[store] = stack.enter_context(worker(store))
                    restarts += 1

        def is_drained() -> bool:
            supervise()
            return acknowledged <= set(completed())

        for number in itertools.takewhile(lambda _: not pathlib.Path("stop").exists(), itertools.count()):
            try:
                record.delay(number)
                acknowledged.add(number)
            except Exception as error:  # noqa: BLE001 - any error means that the job was not acknowledged.
                print(f"job {number} was refused: {error!r}")
                refused += 1
            supervise()
            time.sleep(ADD_INTERVAL_SECONDS)
        # A worker looks for abandoned jobs every 100 seconds.
        with contextlib.suppress(AssertionError):
            wait_until("all jobs are completed", is_drained, 240)
    done = completed()
    expect("acknowledged jobs that were lost", sorted(acknowledged - set(done)), [])
    print(
        f"ok: all {len(acknowledged)} acknowledged jobs completed, {len(done) - len(set(done))} repeated;"
        f" {refused} adds refused, {restarts} restarts of workers"
    )


if __name__ == "__main__":
    main()
