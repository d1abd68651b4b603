// Measures queues, a rate limiter and a cache. Prints a line for each: its name, a tab, and its rate per second.

const assert = require("node:assert/strict");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const { address, range, run } = require("./scenario.cjs");

const JOBS = Number(process.env.JOBS);
const STORES = 3;
const IN_FLIGHT = 16;

async function measure(name, count, work) {
  const begun = performance.now();
  await work();
  console.log(`${name}\t${(1000 * count) / (performance.now() - begun)}`);
}

// Makes `count` calls, with IN_FLIGHT at a time on each client.
function spread(clients, count, call) {
  let next = 0;
  const loop = async (client) => {
    while (next < count) await call(client, next++);
  };
  return Promise.all(clients.flatMap((client) => range(IN_FLIGHT).map(() => loop(client))));
}

async function bullmq() {
  const queues = range(STORES).map((store) => new Queue("jobs", { connection: address(store) }));
  await Promise.all(queues.map((it) => it.waitUntilReady()));
  await measure("BullMQ: add a job", JOBS, () => spread(queues, JOBS, (it, number) => it.add("job", { number })));
  const options = (store) => ({ connection: address(store), concurrency: IN_FLIGHT, autorun: false });
  const workers = range(STORES).map((store) => new Worker("jobs", async (job) => job.data.number, options(store)));
  await Promise.all(workers.map((it) => it.waitUntilReady()));
  const done = new Set();
  const work = (resolve, reject) => {
    for (const worker of workers) {
      worker.on("completed", (_, number) => done.add(number).size === JOBS && resolve());
      worker.on("error", reject).run();
    }
  };
  await measure("BullMQ: run a job", JOBS, () => new Promise(work));
  assert.equal(await queues[0].getCompletedCount(), JOBS);
  await Promise.all([...workers, ...queues].map((it) => it.close()));
}

async function limiter() {
  const count = 4 * JOBS;
  const limiters = range(STORES).map(
    (store) => new RateLimiterRedis({ storeClient: new Redis(address(store)), points: count, duration: 600 }),
  );
  await measure("rate limiter: one key", count, () => spread(limiters, count, (it) => it.consume("all")));
  assert.equal((await limiters[0].get("all")).consumedPoints, count);
  await measure("rate limiter: many keys", count, () => spread(limiters, count, (it, number) => it.consume(number)));
}

// The commands of Sidekiq. The workers outnumber the producers, so they block.
async function list() {
  const connect = (number) => new Redis(address(number % STORES));
  const [producers, workers] = [STORES, 20].map((count) => range(count).map(connect));
  await Promise.all([...producers, ...workers].map((it) => it.ping()));
  const push = (client, number) => client.multi().sadd("queues", "default").lpush("queue:default", number).exec();
  const done = new Set();
  const work = async (worker) => {
    while (done.size < JOBS) done.add((await worker.brpop("queue:critical", "queue:default", 0))[1]);
  };
  await measure("MULTI, LPUSH and BRPOP", JOBS, () => Promise.all([spread(producers, JOBS, push), Promise.race(workers.map(work))]));
}

// In a cluster the two keys are in different regions.
async function cache() {
  const clients = range(STORES).map((store) => new Redis(address(store)));
  await clients[0].mset("apple", 1, "zebra", 2);
  const get = async (client) => assert.deepEqual(await client.mget("apple", "zebra"), ["1", "2"]);
  await measure("MGET of two popular keys", 4 * JOBS, () => spread(clients, 4 * JOBS, get));
}

run(async () => {
  await bullmq();
  await limiter();
  await list();
  await cache();
  return "measured";
});
