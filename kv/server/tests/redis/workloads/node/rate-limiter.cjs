// rate-limiter-flexible: limiters on different stores share their points.

const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
const { address, range, run, waitUntil } = require("./scenario.cjs");

// A refusal is a RateLimiterRes; anything else is an error of the store.
const admits = (limiter, key) =>
  limiter.consume(key).then(
    () => true,
    (reason) => (reason instanceof RateLimiterRes ? false : Promise.reject(reason)),
  );

run(async () => {
  const limiters = range(3).map(
    (store) => new RateLimiterRedis({ storeClient: new Redis(address(store)), keyPrefix: "limit", points: 25, duration: 600 }),
  );
  const admitted = await Promise.all(range(100).map((number) => admits(limiters[number % 3], "ada")));
  assert.equal(admitted.filter(Boolean).length, 25);
  assert.equal((await limiters[1].get("ada")).consumedPoints, 100);
  assert.equal((await limiters[0].penalty("bob", 5)).remainingPoints, 20);
  assert.equal((await limiters[1].reward("bob", 2)).remainingPoints, 22);
  assert.equal(await limiters[2].delete("ada"), true);
  assert.equal(await admits(limiters[0], "ada"), true);
  await limiters[0].block("carol", 2);
  assert.equal(await admits(limiters[1], "carol"), false);
  await waitUntil("a block ends", () => admits(limiters[2], "carol"), 10);
  return "admitted 25 of 100 concurrent requests";
});
