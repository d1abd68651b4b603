"""RQ: results, a dependency, a scheduled job, a retry and a failure, with two workers."""

import datetime
import pathlib

from redis import Redis
from rq import Queue, Retry, Worker  # type: ignore[import-not-found, import-untyped, unused-ignore]
from scenario import expect, url, wait_until, worker


def fail_once() -> str:
    if not pathlib.Path("tried").exists():
        pathlib.Path("tried").touch()
        raise ValueError("the first attempt fails on purpose")
    return "second attempt"


def main() -> None:
    connection = Redis.from_url(url(0))
    queue = Queue(connection=connection)
    sums = [queue.enqueue("operator.add", number, number) for number in range(20)]
    dependent = queue.enqueue("operator.neg", 1, depends_on=sums[-1])
    expect("a dependent job", dependent.get_status(), "deferred")
    scheduled = queue.enqueue_in(datetime.timedelta(seconds=2), "operator.neg", 2)
    retried = queue.enqueue("rq_jobs.fail_once", retry=Retry(max=1))
    broken = queue.enqueue("operator.truediv", 1, 0)
    expect("the length of the queue", len(queue), 22)
    command = ["rq.cli", "worker", "--with-scheduler", "--url"]
    with worker(1, *command, url(1)), worker(2, *command, url(2)):
        jobs = [*sums, dependent, scheduled, retried]
        wait_until("the jobs finish", lambda: all(job.get_status() == "finished" for job in jobs), 120)
        expect("results", [job.return_value() for job in jobs], [*range(0, 40, 2), -1, -2, "second attempt"])
        wait_until("a job fails", lambda: queue.failed_job_registry.get_job_ids() == [broken.id])
        expect("its traceback", "ZeroDivisionError" in getattr(broken.latest_result(), "exc_string", ""), True)
        wait_until("both workers are registered", lambda: Worker.count(connection=connection) == 2)
        late = queue.enqueue("operator.neg", 3)
        expect("a blocking read of a result", getattr(late.latest_result(timeout=60), "return_value", None), -3)
    expect("finished jobs", queue.finished_job_registry.count, 24)
    print("ok: 24 jobs finished, with a dependency, a schedule and a retry; 1 failed as it should")


if __name__ == "__main__":
    main()
