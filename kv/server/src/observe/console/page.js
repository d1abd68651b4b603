// The console: polls the server, and fills the page. Text enters the page only as text nodes.

import { clock, count, heatMap, lines, micros } from "./console/charts.js";

const POLL_MS = 2000, PATIENCE_MS = 5000, REGION_ROWS_MAX = 200;
const byId = id => document.getElementById(id);
const element = (name, content, className = "") => {
  const made = Object.assign(document.createElement(name), { className });
  made.append(...[content].flat());
  return made;
};
const bytes = number => {
  const unit = Math.min(4, Math.floor(Math.log2(number || 1) / 10));
  return `${count(number / 1024 ** unit)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
};
const table = (id, heads, rows, none) => {
  const line = name => cells => element("tr", cells.map(cell => element(name, cell)));
  byId(id).replaceChildren(...(rows.length ? [line("th")(heads), ...rows.map(line("td"))]
    : [element("tr", element("td", none, "quiet"))]));
};
const tiles = values => byId("tiles").replaceChildren(...Object.entries(values).map(([name, value]) =>
  element("div", [element("dt", name), element("dd", value)])));
const drawRates = lines("rates", { requests: "#3778c2", errors: "#d6452f" }, count);
const drawLatency = lines("latency", { p50: "#1f9268", p99: "#c27c0e", "p99.9": "#8a6bd1" }, micros);

async function get(path, signal = AbortSignal.timeout(PATIENCE_MS)) {
  // The origin leaves out a login in the address, which fetch refuses.
  const answer = await fetch(new URL(path, location.origin + location.pathname), { signal });
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

function showHealth({ verdict, summary, unavailable, at_risk }) {
  byId("health").className = verdict;
  byId("verdict").textContent = `${verdict[0].toUpperCase()}${verdict.slice(1)}: ${summary}`;
  byId("affected").textContent =
    [unavailable && `Keys unavailable: ${unavailable}`, at_risk && `Keys at risk: ${at_risk}`].filter(Boolean).join("\n");
}

function showActivity({ points, heat, events, slow, statements, backups }) {
  drawRates(points, point => [point.requests, point.errors]);
  drawLatency(points, point => point.latency_us);
  heatMap(heat, points);
  table("events", ["time", "source", "region", "event"],
    events.map(([source, it]) => [clock(it.time_ms), source, it.region ?? "", it.message]), "no events");
  table("slow", ["time", "source", "command", "took", "client"],
    slow.map(([source, it]) => [clock(it.time_ms), source, it.command, micros(it.duration_us), it.client]), "no request was slow");
  table("statements", ["statement", "count", "total", "mean", "longest"], statements.map(it => [element("code", it.text),
    count(it.count), micros(it.total_us), micros(it.total_us / it.count), micros(it.longest_us)]), "no SQL server reports any");
  table("backups", ["time", "folder", "number", "kind", "keys", "size"], backups.map(it => [new Date(it.time_ms).toLocaleString("sv"),
    element("code", it.folder), it.number, it.is_incremental ? "incremental" : "full", count(it.keys), bytes(it.bytes)]),
  "none since the servers started");
}

function showStore({ alarms, keys, memory, disk_bytes, connections }) {
  const verdict = alarms.some(it => it.kind === "unready") ? "unavailable" : alarms.length ? "degraded" : "healthy";
  showHealth({ verdict, summary: alarms.map(it => it.message).join("; ") || "this store has no alarms" });
  const limit = memory.limit_bytes ? ` of ${bytes(memory.limit_bytes)}, ${memory.policy}` : "";
  tiles({ Keys: count(keys), Data: bytes(memory.data_bytes) + limit, Memory: bytes(memory.resident_bytes),
    Disk: bytes(disk_bytes), Connections: count(connections) });
}

function storeRow({ store, status }) {
  const name = element(store.status_address ? "a" : "span", `store ${store.id}`);
  if (store.status_address) name.href = `${location.protocol}//${store.status_address}/`;
  const colour = { Up: "healthy", Offline: "degraded", Tombstone: "quiet" }[store.state_name] ?? "unavailable";
  return [name, element("span", store.state_name + (status.is_short ? ", short of space" : ""), colour), status.leader_count,
    status.region_count, bytes(status.region_size), bytes(status.available), store.address ?? "",
    store.labels.map(it => `${it.key}=${it.value}`).join(", ")];
}

function step(action) {
  const [name, what] = Object.entries(action)[0], store = (what.peer ?? what.to)?.store;
  return { lead: `store ${store} leads`, add: `store ${store} gets a copy`, promote: `store ${store} votes`,
    remove: `store ${store} drops its copy`, split: "split", merge: `merge with region ${what.source}` }[name];
}

function showCluster([{ stores }, { regions, is_all }, operators]) {
  const members = stores.filter(it => it.store.state_name !== "Tombstone");
  const sum = (list, value) => list.reduce((total, it) => total + value(it), 0), least = is_all ? "" : "over ";
  tiles({ "Stores up": `${members.filter(it => it.store.state_name === "Up").length} of ${members.length}`,
    Regions: least + count(regions.length), Data: least + bytes(sum(regions, it => it.approximate_size)),
    "Free on disks": bytes(sum(members, it => it.status.available)), Moves: count(operators.filter(it => !it.end).length) });
  table("stores", ["", "state", "leads", "replicas", "data", "free on disk", "address", "labels"], stores.map(storeRow),
    "no store has registered");
  const state = it => it.is_unavailable ? "unavailable" : it.is_at_risk ? "degraded" : "healthy";
  byId("map").replaceChildren(...regions.map(it => Object.assign(element("span", [], state(it)), { title: `region ${it.id}` })));
  const worstFirst = ["unavailable", "degraded", "healthy"].flatMap(kind => regions.filter(it => state(it) === kind));
  table("regions", ["id", "keys", "leader", "stores", "size"], worstFirst.slice(0, REGION_ROWS_MAX).map(it => [
    it.id, element("code", `${it.start_key} .. ${it.end_key}`),
    element("span", it.is_unavailable ? "none" : `store ${it.leader.store_id}`, state(it)),
    it.peers.map(peer => peer.store_id).join(", "), bytes(it.approximate_size)]), "no region is reported");
  table("moves", ["region", "reason", "steps", "state"], operators.slice(0, 30).map(it => [it.region_id, it.desc,
    it.steps.map(step).join(", "), it.cause ?? it.end ?? `step ${it.done + 1} of ${it.steps.length}`]), "nothing has moved");
}

async function refresh(signal) {
  const main = document.querySelector("main");
  try {
    const data = await get(`console/data/${byId("minutes").value}`, signal), status = await get("status");
    main.classList.toggle("of-cluster", Boolean(data.health));
    byId("about").textContent = `${data.health ? "cluster" : `store, ${status.mode}, ${status.engine}`}, version ${status.version}`;
    showActivity(data);
    if (data.health) {
      showHealth(data.health);
      showCluster(await Promise.all(["stores", "regions", "operators"].map(path => get(`pd/api/v1/${path}`))));
    } else {
      showStore(status);
    }
    main.classList.remove("stale");
  } catch (error) {
    showHealth({ verdict: "unknown", summary: `no answer from the server: ${error.message}` });
    main.classList.add("stale");
  }
}

byId("minutes").onchange = () => refresh();
// The first request has no time limit, since the browser may ask for a login.
for (let signal = null; ; signal = undefined) {
  await refresh(signal);
  await new Promise(resume => setTimeout(resume, POLL_MS));
}
