// BullMQ: priorities, results, delays, retries, a failure, a flow and events, each role on another store.

const assert = require("node:assert/strict");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const { address, range, run } = require("./scenario.cjs");

const order = [];

async function work(job) {
  switch (job.name) {
    case "ranked":
      return order.push(job.opts.priority);
    case "delayed":
      return Date.now() - job.timestamp;
    case "flaky":
      if (job.attemptsMade < 2) throw new Error("fails on purpose");
      return job.attemptsMade;
    case "broken":
      throw new Error("broken on purpose");
    case "parent":
      return Object.values(await job.getChildrenValues()).sort();
    default:
      await job.updateProgress(50);
      return 2 * job.data.number;
  }
}

run(async () => {
  const queue = new Queue("jobs", { connection: address(0) });
  const events = new QueueEvents("jobs", { connection: address(3), lastEventId: "0" });
  await events.waitUntilReady();
  events.setMaxListeners(0);
  queue.setMaxListeners(0);
  const result = (job) => job.waitUntilFinished(events, 90000);
  const errors = [];
  const startWorker = (store, concurrency) =>
    new Worker("jobs", work, { connection: address(store), concurrency }).on("error", (error) => {
      console.error(error);
      errors.push(error.message);
    });

  const ranked = await queue.addBulk([5, 1, 4, 2, 3].map((priority) => ({ name: "ranked", data: {}, opts: { priority } })));
  const workers = [startWorker(1, 1)];
  await Promise.all(ranked.map(result));
  assert.deepEqual(order, [1, 2, 3, 4, 5]);

  workers.push(startWorker(2, 4));
  const doubles = await Promise.all(range(50).map((number) => queue.add("double", { number })));
  assert.deepEqual(await Promise.all(doubles.map(result)), range(50).map((number) => 2 * number));
  assert.equal((await queue.getJob(doubles[0].id)).progress, 50);
  assert.ok((await result(await queue.add("delayed", {}, { delay: 1000 }))) >= 1000);
  assert.equal(await result(await queue.add("flaky", {}, { attempts: 3, backoff: { type: "fixed", delay: 100 } })), 2);
  await assert.rejects(result(await queue.add("broken", {})), /broken on purpose/);

  const children = [1, 2].map((number) => ({ name: "double", queueName: "jobs", data: { number } }));
  const flow = await new FlowProducer({ connection: address(4) }).add({ name: "parent", queueName: "jobs", children });
  assert.deepEqual(await result(flow.job), [2, 4]);

  const counts = await queue.getJobCounts("completed", "failed", "active", "delayed", "prioritized");
  assert.deepEqual(counts, { completed: 60, failed: 1, active: 0, delayed: 0, prioritized: 0 });
  assert.deepEqual(errors, []);
  await Promise.all(workers.map((worker) => worker.close()));
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0);
  return "60 jobs completed, with priorities, a delay, retries and a flow; 1 failed as it should";
});
