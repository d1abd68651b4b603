"""Garage's K2V API on three nodes with three synced copies, beside a leaderless cluster at `quorum`.

    RUNS=3 SECONDS_EACH=3 CLIENTS="1 16 64" python3 kv/server/bench/garage.py      # or: make bench-garage

It needs `garage` with the feature k2v, and `wrk`. Requests are signed beforehand, so that the client costs little;
Garage still has to check the signatures, which tinykv does not. Prints medians."""

import concurrent.futures
import contextlib
import hashlib
import hmac
import json
import os
import pathlib
import re
import secrets
import shutil
import socket
import statistics
import subprocess
import tempfile
import time

RUNS, SECONDS = int(os.environ.get("RUNS", "3")), os.environ.get("SECONDS_EACH", "3")
CLIENTS, PORT = os.environ.get("CLIENTS", "1 16 64").split(), int(os.environ.get("PORT", "23900"))
TINYKV = os.environ.get("BIN", "target/release") + "/tinykv"
KEYS, VALUE, HOST = 1000, "x" * 256, f"127.0.0.1:{PORT + 10}"
KEY_ID, SECRET = "GK" + secrets.token_hex(12), secrets.token_hex(32)


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def spawn(*command):
    child = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
    stack.callback(child.terminate)
    return child


def garage(line, node=0):
    """Runs a command of Garage's CLI, as soon as the nodes are ready for it."""
    for _ in range(50):
        with contextlib.suppress(subprocess.CalledProcessError):
            return run("garage", "-c", work / f"{node}.toml", *line.split()).strip()
        time.sleep(0.2)
    raise SystemExit(f"garage {line} fails")


def start_garage():
    for node in range(3):
        (work / f"{node}.toml").write_text(f"""
            metadata_dir = "{work}/meta{node}"
            data_dir = "{work}/data{node}"
            replication_factor = 3
            metadata_fsync = true
            rpc_bind_addr = "127.0.0.1:{PORT + node}"
            rpc_public_addr = "127.0.0.1:{PORT + node}"
            rpc_secret = "{SECRET}"
            s3_api.s3_region = "garage"
            k2v_api.api_bind_addr = "127.0.0.1:{PORT + 10 + node}"
        """)
        spawn("env", "RUST_LOG=error", "garage", "-c", work / f"{node}.toml", "server")
        address = garage("node id -q", node)
        if node:
            garage(f"node connect {address}")
        garage(f"layout assign -z zone{node} -c 1G {address[:16]}")
    garage("layout apply --version 1")
    garage("bucket create bench")
    garage(f"key import --yes {KEY_ID} {SECRET}")
    garage(f"bucket allow --read --write bench --key {KEY_ID}")


def signed(method, number, body):
    """Returns an HTTP request with AWS's signature version 4."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope, path, digest = f"{now[:8]}/garage/k2v/aws4_request", f"/bench/{number}", "UNSIGNED-PAYLOAD"
    names = "host;x-amz-content-sha256;x-amz-date"
    headers = [f"{name}:{value}" for name, value in zip(names.split(";"), [HOST, digest, now])]
    canonical = hashlib.sha256("\n".join([method, path, "sort_key=a", *headers, "", names, digest]).encode())
    key = f"AWS4{SECRET}".encode()
    for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{canonical.hexdigest()}"]:
        key = hmac.digest(key, part.encode(), "sha256")
    login = f"authorization: AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope},SignedHeaders={names},Signature={key.hex()}"
    return "\r\n".join([f"{method} {path}?sort_key=a HTTP/1.1", *headers, login, f"content-length: {len(body)}", "", body])


def send(request):
    with socket.create_connection(HOST.split(":")) as connection:
        connection.sendall(request.encode())
        response = connection.recv(4096)
        assert response.startswith(b"HTTP/1.1 2"), response


def theirs(requests, clients):
    (work / "load.lua").write_text(f"""
        local all, at = {{ {", ".join(map(json.dumps, requests))} }}, 0
        function request() at = at % #all + 1; return all[at] end
        function done(sum, latency) print(sum.errors.status, sum.requests / sum.duration * 1e6, latency:percentile(99)) end
    """)
    *_, errors, rate, p99 = run("wrk", "-t1", "-c", clients, "-d", SECONDS, "-s", work / "load.lua", f"http://{HOST}").split()
    assert errors == "0", f"Garage has refused {errors} requests"
    return float(rate), float(p99)


def ours(op, clients):
    flags = f"--level quorum --fill --keys {KEYS} --mix {op} --connections {clients} --duration {SECONDS}s"
    report = json.dumps(json.loads(run(TINYKV, "--json", "--addr", native, "bench", *flags.split()))["all"])
    return [float(re.search(rf'"{name}": ([\d.]+)', report)[1]) for name in ["per_second", "p99"]]


if not (shutil.which("garage") and shutil.which("wrk")):
    raise SystemExit("install garage and wrk")
with contextlib.ExitStack() as stack:
    work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    start_garage()
    lines = spawn(TINYKV, "cluster", "start", "--mode", "leaderless", "--path", work / "tinykv").stdout
    native = next(line for line in lines if line.startswith("ready")).split()[1].removeprefix("native=")
    # A put without a causality token adds a sibling, so puts go to many keys, and gets come first.
    loads = {"get": [signed("GET", n, "") for n in range(KEYS)], "set": [signed("PUT", n, VALUE) for n in range(30 * KEYS)]}
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(send, loads["set"][:KEYS]))
    print("op  clients  tinykv/s     p99us  garage/s     p99us  ratio")
    for op, requests in loads.items():
        for clients in CLIENTS:
            runs = [(*ours(op, clients), *theirs(requests, clients)) for _ in range(RUNS)]
            medians = [statistics.median(column) for column in zip(*runs)]
            print(f"{op} {clients:>7}", *(f"{it:9.0f}" for it in medians), f"{medians[0] / medians[2]:6.2f}", flush=True)
