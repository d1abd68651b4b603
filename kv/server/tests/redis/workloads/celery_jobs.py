"""Celery: results, a chain, a chord, a countdown, retries, a failure and remote control, with two workers."""

import time

from celery import chord, group  # type: ignore[import-not-found, import-untyped, unused-ignore]
from celery_app import add, app, broken, flaky, total, worker
from scenario import expect, wait_until


def main() -> None:
    early = add.delay(1, 2)
    with worker(1), worker(2):
        wait_until("both workers answer a ping", lambda: len(app.control.ping(timeout=1)) == 2, 90)
        expect("a job from before the workers started", early.get(timeout=60), 3)
        doubles = group(add.s(number, number) for number in range(50))()
        expect("a group", doubles.get(timeout=60), list(range(0, 100, 2)))
        expect("a chain", (add.s(1, 1) | add.s(2) | add.s(3))().get(timeout=60), 7)
        expect("a chord", chord(add.s(number, 1) for number in range(10))(total.s()).get(timeout=60), 55)
        started = time.monotonic()
        expect("a countdown", add.apply_async((2, 2), countdown=1, priority=6).get(timeout=60), 4)
        expect("the countdown has passed", time.monotonic() - started >= 1, True)
        expect("retries", flaky.delay().get(timeout=60), 2)
        expect("a failure", type(broken.delay().get(timeout=60, propagate=False)), ValueError)
        client = app.backend.client
        wait_until("all jobs are acknowledged", lambda: not client.exists("celery", "unacked", "unacked_index"))
    print("ok: a group of 50, a chain, a chord, a countdown, retries and a failure")


if __name__ == "__main__":
    main()
