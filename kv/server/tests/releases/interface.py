"""Lists what scripts and dashboards can rely on: commands, flags, keys, routes, metrics, and fields of JSON and INFO.

Run as a program, it prints the list. At a release, merge that into `testdata/interface.txt`.
"""

import json
import re
import subprocess
from collections.abc import Iterator
from http.client import HTTPConnection

from servers import BIN, PEER, SQL_STATUS, STATUS, Servers, address, port, redis_client, wait_until

PROGRAMS = ["tinykv", "tinykv-server", "tinyscheduler-server", "tinysql-server"]
PD_PAGES = ["cluster", "config", "health", "leader", "members", "operators", "regions", "status", "stores", "version"]
PAGES = ["", "config", "events", "health", "live", "members", "metrics", "operators", "ready", "regions", "status"]
ROUTES = [f"/{page}" for page in [*PAGES, "stores"]] + [f"/pd/api/v1/{page}" for page in PD_PAGES]

# Commands whose JSON is listed, in an order in which each has something to show.
OF_KEYS = """set k v; get k; raw put t v --ttl 1h; raw get k; raw ttl t; raw scan; raw batch-get k;
    raw cas k w --expect v; raw cas k w --expect v; raw batch-del t; rm k;
    bench --fill --keys 10 --requests 100 --connections 1"""
OF_REGIONS = """admin stores; admin regions; admin region 1; admin raft-log 1; admin locate k; admin events;
    admin check-consistency"""
OF_SCHEDULER = """txn put k v; txn get k; txn scan --prefix k; txn versions k; admin status; admin members;
    admin config; admin timestamp; backup --path b; verify --path b; verify --path b --compare;
    restore --path b --overwrite"""


def command_line(*words: str) -> Iterator[str]:
    """Yields the flags and subcommands of a command, by its help."""
    name = " ".join(words)
    text = subprocess.check_output([BIN / words[0], *words[1:], "--help"], text=True)
    for title, body in re.findall(r"^(\S.*):\n((?:(?: .*)?\n)*)", text, re.MULTILINE):
        if title == "Commands":
            for command in set(re.findall(r"^  ([a-z]\S*)", body, re.MULTILINE)) - {"help"}:
                yield f"command {name} {command}"
                yield from command_line(*words, command)
        else:
            for names in re.findall(r"^ {2,6}((?:-\w, )?--[\w-]+)", body, re.MULTILINE):
                yield from (f"flag {name} {flag}" for flag in names.split(", "))


def json_fields(path: str, value: object) -> Iterator[str]:
    if isinstance(value, list):
        for element in value:
            yield from json_fields(f"{path}[]", element)
    if isinstance(value, dict):
        for key, inner in value.items():
            field = f"{path}.N" if key.isdigit() else f"{path}.{key}"
            yield field
            yield from json_fields(field, inner)


def page(status_port: int, route: str) -> str | None:
    link = HTTPConnection("127.0.0.1", status_port, timeout=60)
    link.request("GET", route)
    with link.getresponse() as response:
        text = response.read().decode()
    link.close()
    return text if response.status == 200 else None


def pages(role: str, status_port: int) -> Iterator[str]:
    for route in ROUTES:
        text = page(status_port, route)
        if text is None:
            continue
        yield f"route {role} {route}"
        if text.startswith(("{", "[")):
            yield from json_fields(f"json {role} {route} ", json.loads(text))
        yield from (f"metric {role} {it}" for it in re.findall(r"^# TYPE (.*)", text, re.MULTILINE))


def commands(servers: Servers, role: str, script: str) -> Iterator[str]:
    for command in (part.strip() for part in script.split(";")):
        for line in servers.attempt("--json", *command.split()).stdout.splitlines():
            if line.startswith(("{", "[")):
                yield from json_fields(f"json {role} tinykv {command} ", json.loads(line))


def store(servers: Servers, role: str, ready_line: str, script: str) -> Iterator[str]:
    """Yields all that the running store 1 shows."""
    yield from (f"ready {role} {word.split('=')[0]}" for word in ready_line.split() if "=" in word)
    yield from commands(servers, role, script)
    with redis_client() as client:
        client.set("r", 1)
        client.get("r")
        client.set_response_callback("INFO", lambda text, **_: text)
        info = str(client.execute_command("INFO", "everything"), "utf-8")
    yield from (f"info {role} {field}" for field in re.findall(r"^(\w+):", info, re.MULTILINE))
    yield from pages(role, port(1, STATUS))


def interface() -> Iterator[str]:
    for program in PROGRAMS:
        yield from command_line(program)
    config = subprocess.check_output([BIN / "tinykv-server", "--print-config"], text=True)
    yield from (f"key tinykv-server {key}" for key in re.findall(r"^#? ?([a-z-]+) = ", config, re.MULTILINE))
    with Servers() as servers:
        servers.store(1)
        yield from store(servers, "alone", servers.ready(), OF_KEYS)
        servers.kill()
        (servers.folder / "data/store1").rename(servers.folder / "alone")
        yield from commands(servers, "alone", "check --path alone; salvage --path alone --out rescued")
    with Servers() as servers:
        yield from store(servers, "fixed", servers.fixed_cluster(1), f"set k v; {OF_REGIONS}")
        servers.kill()
        (servers.folder / "data/store1").rename(servers.folder / "fixed")
        yield from commands(servers, "fixed", "wal verify --path fixed/wal; wal verify fixed/wal")
    with Servers() as servers:
        ready_line = servers.scheduled_cluster(1)
        servers.sql_server()
        wait_until("the region is reported", lambda: '"leader"' in (page(port(0, STATUS), "/pd/api/v1/regions") or ""))
        yield from store(servers, "scheduled", ready_line, f"{OF_SCHEDULER}; {OF_REGIONS}")
        yield from pages("scheduler", port(0, STATUS))
        yield from pages("sql", port(0, SQL_STATUS))
    with Servers() as servers:
        servers.store(1, "--mode=leaderless", f"--peer-addr={address(1, PEER)}")
        yield from store(servers, "leaderless", servers.ready(), "ring put k v; ring get k; ring status")


if __name__ == "__main__":
    print(*sorted(set(interface())), sep="\n")
