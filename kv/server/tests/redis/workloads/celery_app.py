"""The Celery application of both the producer and the workers. STORE chooses the broker."""

import contextlib
import os
import subprocess
from typing import Any

import scenario
from celery import Celery  # type: ignore[import-not-found, import-untyped, unused-ignore]

BROKER = scenario.url(int(os.environ.get("STORE", "0")))
app = Celery("jobs", broker=BROKER, backend=BROKER)
app.conf.update(task_acks_late=True, broker_transport_options={"visibility_timeout": 10})


def _add(left: int, right: int) -> int:
    return left + right


def _total(numbers: list[int]) -> int:
    return sum(numbers)


def _flaky(task: Any) -> int:
    if task.request.retries < 2:
        raise task.retry(countdown=0.1)
    return int(task.request.retries)


def _broken() -> None:
    raise ValueError("broken on purpose")


def _record(number: int) -> None:
    with open("completed", "a") as file:
        file.write(f"{number}\n")


add = app.task(_add, name="add")
total = app.task(_total, name="total")
flaky = app.task(_flaky, name="flaky", bind=True)
broken = app.task(_broken, name="broken")
record = app.task(_record, name="record", ignore_result=True)


def worker(store: int) -> "contextlib.AbstractContextManager[subprocess.Popen[bytes]]":
    flags = ["--concurrency=2", f"--hostname=store{store}@test", "--loglevel=warning"]
    return scenario.worker(store, "celery", "--quiet", "--app=celery_app", "worker", *flags)
