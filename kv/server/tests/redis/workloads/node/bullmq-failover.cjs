// BullMQ: adds jobs until the file `stop` exists, and then demands that each acknowledged one is completed.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Queue, Worker } = require("bullmq");
const { address, run, sleep, waitUntil } = require("./scenario.cjs");

const ADD_INTERVAL_MS = 40;

run(async () => {
  const log = (error) => console.error(error.message);
  const worked = [];
  const work = async (job) => {
    worked.push(job.data.number);
    fs.appendFileSync("completed", `${job.data.number}\n`);
  };
  // A job whose worker lost a reply stalls, and returns to the queue.
  const stalls = { lockDuration: 10000, stalledInterval: 2000, maxStalledCount: 100 };
  for (const store of [2, 3]) new Worker("jobs", work, { connection: address(store), concurrency: 2, ...stalls }).on("error", log);

  const queues = [0, 1].map((store) => new Queue("jobs", { connection: address(store) }).on("error", log));
  const acknowledged = [];
  let [next, refused] = [0, 0];
  await Promise.all(
    queues.map(async (queue) => {
      while (!fs.existsSync("stop")) {
        const number = next++;
        try {
          await queue.add("record", { number }, { attempts: 100 });
          acknowledged.push(number);
        } catch (error) {
          log(error);
          refused++;
        }
        await sleep(ADD_INTERVAL_MS);
      }
    }),
  );

  let missing = acknowledged;
  const isDrained = async () => {
    const ran = new Set(worked);
    const recorded = new Set((await queues[0].getCompleted(0, -1)).map((job) => job.data.number));
    missing = acknowledged.filter((number) => !ran.has(number) || !recorded.has(number));
    return missing.length === 0 || sleep(1000, false);
  };
  // The keys of a command whose store was killed stay locked until the other stores free them.
  const retryIfBusy = (error) => {
    if (!error.message.startsWith("BUSY")) throw error;
    console.error(`the check is repeated after ${error.message}`);
    return false;
  };
  await waitUntil("all jobs are completed", () => isDrained().catch(retryIfBusy), 180).catch((error) =>
    assert.fail(`${error.message}; acknowledged jobs that were not seen completed: ${missing}`),
  );
  const repeated = worked.length - new Set(worked).size;
  return `all ${acknowledged.length} acknowledged jobs completed, ${repeated} repeated; ${refused} adds refused`;
});
