// The producer ("add") and the worker ("work") of a BullMQ queue that outgrows the memory. Both run until they are
// killed. The queue has BullMQ's default options, so it keeps completed jobs and about 10,000 events.
const { createHash } = require("node:crypto");
const { setTimeout: pause } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const options = require("./connect.js")();
const jobBytes = Number(process.env.JOB_BYTES);
const batchSize = 100;
const report = (error) => console.log(`error ${error.message}`);

// Returns pseudo-random text that depends only on the job's number.
function payload(number) {
  const hash = createHash("shake256", { outputLength: jobBytes }).update(String(number));
  return hash.digest("base64").slice(0, jobBytes);
}

// Prints the number of acknowledged jobs after each batch. A failed batch is repeated, and the job IDs prevent duplicates.
async function add() {
  const queue = new Queue("backlog", options).on("error", report);
  for (let added = 0; ; ) {
    const numbers = Array.from({ length: batchSize }, (_, i) => added + i);
    const jobs = numbers.map((number) => ({ name: "check", data: { number, payload: payload(number) }, opts: { jobId: `n${number}` } }));
    try {
      await queue.addBulk(jobs);
      added += batchSize;
      console.log(`added ${added}`);
    } catch (error) {
      report(error);
      await pause(100);
    }
  }
}

// Prints the number of each job, and whether its payload is intact.
function work() {
  const check = async ({ data }) => console.log(`${data.payload === payload(data.number) ? "ran" : "damaged"} ${data.number}`);
  new Worker("backlog", check, { ...options, concurrency: 50 }).on("error", report);
}

({ add, work })[process.argv[2]]();
