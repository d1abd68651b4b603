// redlock: mutual exclusion over two resources among clients of different stores, extension and expiry.

const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { default: Redlock, ExecutionError } = require("redlock");
const { address, range, run } = require("./scenario.cjs");

run(async () => {
  const clients = range(4).map((store) => new Redis(address(store)));
  const lockers = clients.map((client) => new Redlock([client], { retryCount: 2000, retryDelay: 20, retryJitter: 20 }));

  const held = await lockers[0].acquire(["lock:b"], 30000);
  await assert.rejects(lockers[1].acquire(["lock:a", "lock:b"], 30000, { retryCount: 0 }), ExecutionError);
  assert.equal(await clients[2].exists("lock:a"), 0);
  const extended = await held.extend(90000);
  assert.ok((await clients[2].pttl("lock:b")) > 30000);
  await extended.release();

  await lockers[0].acquire(["lock:a"], 500);
  await (await lockers[1].acquire(["lock:a"], 30000)).release();

  await Promise.all(
    clients.map(async (client, store) => {
      for (const _ of range(15)) {
        await lockers[store].using(["lock:a", "lock:b"], 30000, async () => {
          await client.set("total", Number(await client.get("total")) + 1);
        });
      }
    }),
  );
  assert.equal(await clients[0].get("total"), "60");
  return "60 of 60 increments under a lock of two resources";
});
