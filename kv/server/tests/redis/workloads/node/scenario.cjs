// The addresses, waits and exit status of the workloads in Node.

const { setTimeout: sleep } = require("node:timers/promises");

const address = (store) => ({ host: "127.0.0.1", port: Number(process.env.PORTS.split(",")[store]) });
const range = (length) => Array.from({ length }, (_, number) => number);

async function waitUntil(what, isDone, seconds = 60) {
  const deadline = Date.now() + 1000 * seconds;
  while (!(await isDone())) {
    if (Date.now() > deadline) throw new Error(`waited ${seconds} s in vain until ${what}`);
    await sleep(50);
  }
}

// Runs a workload that resolves to its summary, and exits despite open connections.
function run(workload) {
  process.exitCode = 1;
  workload().then(
    (summary) => {
      console.log(`ok: ${summary}`);
      process.exit(0);
    },
    (error) => {
      console.error(error);
      process.exit(1);
    },
  );
}

module.exports = { address, range, run, sleep, waitUntil };
