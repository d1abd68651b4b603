// socket.io's Redis adapter: two servers on different stores broadcast to, list and acknowledge each other's clients.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { createAdapter } = require("@socket.io/redis-adapter");
const Redis = require("ioredis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { address, range, run, waitUntil } = require("./scenario.cjs");

async function serverWithClient(store) {
  const listener = http.createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const subscriber = new Redis(address(store));
  const server = new Server(listener, { adapter: createAdapter(new Redis(address(store)), subscriber) });
  server.on("connection", (socket) => socket.join(`room${store}`));
  server.on("which", (reply) => reply(store));
  // Its reply follows those of the subscriptions.
  await subscriber.ping();
  const client = io(`http://127.0.0.1:${listener.address().port}`, { transports: ["websocket"] });
  const received = [];
  client.on("news", (item) => received.push(item));
  client.on("question", (reply) => reply(store));
  await once(client, "connect");
  return { server, client, received };
}

run(async () => {
  const [first, second] = [await serverWithClient(0), await serverWithClient(1)];
  const ids = async (scope) => (await scope.fetchSockets()).map((socket) => socket.id).sort();

  assert.deepEqual(await ids(first.server), [first.client.id, second.client.id].sort());
  assert.deepEqual(await ids(second.server.in("room0")), [first.client.id]);

  const binary = Buffer.from([0, 255, 13, 10]);
  for (const number of range(100)) first.server.emit("news", number);
  first.server.to("room1").emit("news", binary);
  await waitUntil("the broadcasts arrive", () => second.received.length >= 101);
  assert.deepEqual(second.received, [...range(100), binary]);

  assert.deepEqual((await second.server.timeout(10000).emitWithAck("question")).sort(), [0, 1]);
  assert.deepEqual(first.received, range(100));
  assert.deepEqual(await first.server.serverSideEmitWithAck("which"), [1]);
  first.server.in("room1").disconnectSockets();
  await waitUntil("the other server's client is disconnected", () => second.client.disconnected);
  return "100 broadcasts in order, rooms, acknowledgements and fetchSockets across two servers";
});
