"""Flask-Limiter: with each strategy, two applications on different stores share one limit."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from flask import Flask, request  # type: ignore[import-not-found, import-untyped, unused-ignore]
from flask_limiter import Limiter  # type: ignore[import-not-found, import-untyped, unused-ignore]
from scenario import expect, url, wait_until


def application(strategy: str, store: int) -> tuple[Any, Any]:
    app = Flask(__name__)
    limiter = Limiter(lambda: request.args["user"], app=app, storage_uri=url(store), strategy=strategy)

    def daily() -> str:
        return "ok"

    def brief() -> str:
        return "ok"

    app.add_url_rule("/daily", view_func=limiter.limit("10 per day")(daily))
    app.add_url_rule("/brief", view_func=limiter.limit("1 per 2 seconds")(brief))
    return app, limiter


def check(strategy: str) -> None:
    apps = [application(strategy, store) for store in (0, 1)]

    def status(number: int, path: str = "daily", user: str = "ada") -> int:
        return int(apps[number % 2][0].test_client().get(f"/{path}?user={strategy}-{user}").status_code)

    with ThreadPoolExecutor(4) as pool:
        expect(strategy, sorted(pool.map(status, range(30))), [200] * 10 + [429] * 20)
    expect(f"{strategy}, another user", status(0, user="bob"), 200)
    wait_until(f"{strategy} refuses", lambda: status(0, "brief") == 429, 10)
    wait_until(f"the window of {strategy} moves on", lambda: status(1, "brief") == 200, 10)
    apps[0][1].reset()
    expect(f"{strategy}, after a reset", status(1), 200)


if __name__ == "__main__":
    for name in ("fixed-window", "moving-window", "sliding-window-counter"):
        check(name)
    print("ok: each of 3 strategies admitted 10 of 30 requests")
